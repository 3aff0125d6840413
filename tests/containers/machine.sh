#!/usr/bin/env bash
# Runs in the new namespaces of a machine: machine.sh NAME FOLDER COMMAND...
# It covers all that containerd, a kubelet or Docker would change on the real one, and then starts
# containerd and the command.
set -euo pipefail
name=$1 folder=$2
shift 2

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
mount --make-rshared /

containerd --config "$folder/containerd.toml" >/var/log/containerd.log 2>&1 &
until [ -S /run/containerd/containerd.sock ]; do
  kill -0 $!
  sleep 0.1
done
exec "$@"
