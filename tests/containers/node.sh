#!/usr/bin/env bash
# Runs in the new namespaces of a node: node.sh NAME FOLDER ADDRESS IMAGE...
# It covers all that containerd and the kubelet would change on the machine, and then starts them.
set -euo pipefail
name=$1 folder=$2 address=$3
shift 3

hostname "$name"
mount -t tmpfs tmpfs /run
mount --bind "$folder/lib" /var/lib
mount --bind "$folder/log" /var/log

# Mounted anew, these show the node's own network devices and cgroups.
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
cut -d: -f2 /proc/self/cgroup | while read -r controllers; do
  point=/sys/fs/cgroup/${controllers#name=}
  case $controllers in
    "") mkdir "${point}unified" && mount -t cgroup2 cgroup2 "${point}unified" ;;
    name=*) mkdir "$point" && mount -t cgroup -o "none,$controllers" cgroup "$point" ;;
    *) mkdir "$point" && mount -t cgroup -o "$controllers" cgroup "$point" ;;
  esac
done

# No namespace has its own copy of these. The kubelet demands some values, and gets plain files.
for part in vm kernel fs; do mount --bind -o ro "/proc/sys/$part" "/proc/sys/$part"; done
while read -r setting value; do
  echo "$value" >"/run/${setting##*/}"
  mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
done <<SETTINGS
vm/overcommit_memory 1
vm/panic_on_oom 0
kernel/panic 10
kernel/panic_on_oops 1
kernel/keys/root_maxkeys 1000000
kernel/keys/root_maxbytes 25000000
SETTINGS
echo 1 >/proc/sys/net/ipv4/ip_forward
mount --make-rshared /

containerd --config "$folder/containerd.toml" >/var/log/containerd.log 2>&1 &
until [ -S /run/containerd/containerd.sock ]; do
  kill -0 $!
  sleep 0.1
done
for image; do ctr --namespace k8s.io images import "$image"; done
exec kubelet --config "$folder/kubelet.json" --kubeconfig "$KUBECONFIG" --node-ip "$address" \
  --housekeeping-interval 60s
