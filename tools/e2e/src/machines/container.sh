#!/bin/bash
# Runs systemd in a container, in the caller's network namespace. Unlike a container engine, this keeps the container
# among the caller's descendants, so it ends with the lab. Requires root and cgroup v2, alone or next to v1.
#
#   container.sh boot ROOT CGROUP NAME   boot the file system ROOT in the cgroup directory CGROUP, until systemd exits
#   container.sh exec PID COMMAND...     run a command in the container whose systemd has this process ID
set -euo pipefail

# The clock, the kernel's modules and the devices belong to the host.
CONFINE=(setpriv --bounding-set -sys_time,-sys_boot,-sys_module,-sys_rawio,-syslog,-wake_alarm,-audit_control,-audit_read
  env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin)

case $1 in
boot)
  mkdir -p "$3"
  find "$3" -mindepth 1 -type d -delete
  # With cgroup v2, a cgroup that delegates controllers accepts no processes.
  sed -E 's/\w+/-&/g' "$3/cgroup.subtree_control" >"$3/cgroup.subtree_control"
  exec unshare --mount --pid --uts --ipc --fork --kill-child "$0" init "${@:2}"
  ;;
init)
  echo 0 >"$3/cgroup.procs"
  cd "$2"
  echo "$4" >etc/hostname
  mount -t proc proc proc
  # Read-only, so that neither systemd nor undermoon changes the host's kernel settings.
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro sysfs sys
  mount -t tmpfs -o mode=755 tmpfs run
  mount -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty} dev
  mkdir dev/pts
  mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  pivot_root . mnt
  export PATH=/usr/sbin:/usr/bin
  umount --lazy /mnt
  mount --make-rshared /
  exec unshare --cgroup "${CONFINE[@]}" container=other \
    sh -c 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec /lib/systemd/systemd'
  ;;
exec)
  exec nsenter --target "$2" --mount --pid --uts --ipc --net --cgroup "${CONFINE[@]}" HOME=/root "${@:3}"
  ;;
esac
