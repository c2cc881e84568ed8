#!/bin/bash
# lab.sh COMMAND...: runs COMMAND in private network, PID, mount and cgroup namespaces, where it can start container
# engines. The machine's network and firewall are untouched, and every container ends with COMMAND. Requires root.
# COMMAND gets a scratch directory in CONTAINER_LAB.
set -euo pipefail
. "$(dirname "$0")/cgroups.sh"

if [ -z "${CONTAINER_LAB:-}" ]; then
  CONTAINER_LAB=$(mktemp -d /tmp/undermoon-lab-XXXX)
  export CONTAINER_LAB
  (
    enter_cgroups "${CONTAINER_LAB##*/}"
    exec unshare --net --mount --pid --cgroup --fork --kill-child --mount-proc "$0" "$@"
  ) &
  clean_up() {
    kill -9 $! 2>/dev/null && sleep 2
    remove_cgroups "${CONTAINER_LAB##*/}"
    rm -rf "$CONTAINER_LAB"
  }
  trap clean_up EXIT
  wait $!
  exit
fi

mount -t tmpfs run /run
mount_cgroups
ip link set lo up
# Nothing listens there, so lookups of unknown names fail at once.
echo 'nameserver 127.0.0.1' >"$CONTAINER_LAB/resolv.conf"
# With systemd-resolved, the file is a link into /run.
[ -e /etc/resolv.conf ] || install -D /dev/null "$(readlink -m /etc/resolv.conf)"
mount --bind "$CONTAINER_LAB/resolv.conf" /etc/resolv.conf
# The public name of a cluster on Kubernetes.
{ cat /etc/hosts; echo '127.0.0.1 redis.undermoon.test'; } >"$CONTAINER_LAB/hosts"
mount --bind "$CONTAINER_LAB/hosts" /etc/hosts
# This shell stays process 1, which must reap the engines' orphans.
"$@"
exit
