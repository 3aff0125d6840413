#!/usr/bin/env bash
# The command of a machine that is a node: node.sh FOLDER ADDRESS IMAGE...
set -euo pipefail
folder=$1 address=$2
shift 2

echo 1 >/proc/sys/net/ipv4/ip_forward
if [[ $address == *:* ]]; then echo 1 >/proc/sys/net/ipv6/conf/all/forwarding; fi
for image; do ctr --namespace k8s.io images import "$image"; done
exec kubelet --config "$folder/kubelet.json" --kubeconfig "$KUBECONFIG" --node-ip "$address" \
  --housekeeping-interval 60s
