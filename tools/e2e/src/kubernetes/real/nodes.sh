#!/bin/bash
# Runs Kubernetes nodes on this machine. Each node has containerd, kubelet, kube-proxy and CoreDNS in separate Linux
# namespaces. Run it inside containers/lab.sh, whose end also ends the nodes.
#
#   nodes.sh up N           start node N; returns when it is ready
#   nodes.sh crash N        kill node N, as in a power failure; "up" restarts it with its disk intact
#   nodes.sh exec N CMD...  run a command inside node N
#
# KUBECONFIG must point to an API server on loopback whose advertised address is 10.245.0.1. KUBEBUILDER_ASSETS has the
# binaries, and NODES_DIR stores the node disks. A new node imports the images in NODE_IMAGES, or else only podman's
# localhost/pause. Pods have addresses in 10.244.N.0/24, services in 10.96.0.0/16.
set -euo pipefail
: "${KUBECONFIG:?}" "${KUBEBUILDER_ASSETS:?}" "${NODES_DIR:?}"
BIN=$KUBEBUILDER_ASSETS SELF=$(realpath "$0")
. "$(dirname "$SELF")/../../containers/cgroups.sh"
PORT=$(grep -om 1 '127.0.0.1:[0-9]*' "$KUBECONFIG" | cut -d : -f 2)
API_IP=10.245.0.1 # advertised by the API server; connect() forwards it to the machine's loopback

node() { # set the variables for node $1
  NODE=node$1 RUN=$NODES_DIR/node$1 LINK=kube-node$1 PODS=10.244.$1.0/24 HOST_IP=10.245.$1.1 NODE_IP=10.245.$1.2
}

up() {
  node "${1:-1}"
  crash "${1:-1}"
  mkdir -p "$RUN"/{etc/cni,var/lib/kubelet,var/log,var/tmp}
  ln -sfn /run "$RUN/var/run"
  configure

  (
    enter_cgroups "$LINK"
    exec setsid unshare --net --mount --pid --cgroup --uts --ipc --fork --kill-child --mount-proc \
      "$SELF" inside "${1:-1}"
  ) >"$RUN/node.log" 2>&1 </dev/null &
  echo $! >"$RUN/pid"
  wait_for first_process
  connect "$(first_process)"

  wait_for nsenter -a -t "$(first_process)" test -S /run/containerd/containerd.sock
  if [ ! -e "$RUN/imported" ]; then
    if [ "${NODE_IMAGES:-}" ]; then cat "$NODE_IMAGES"; else podman save localhost/pause; fi |
      nsenter -a -t "$(first_process)" ctr -n k8s.io images import - >/dev/null
    touch "$RUN/imported"
  fi
  volumes | kubectl apply --server-side -f - >/dev/null
  kubectl wait --for=create --timeout=60s "node/$NODE" >/dev/null
  kubectl wait --for=condition=Ready --timeout=60s "node/$NODE"
}

configure() {
  sed "s/127.0.0.1/$API_IP/" "$KUBECONFIG" >"$RUN/etc/kubeconfig"
  touch "$RUN/etc/resolv.conf"
  cat >"$RUN/etc/containerd.toml" <<EOF
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:latest"
  restrict_oom_score_adj = true # root in a sandbox may not lower it
  enable_unprivileged_ports = true # the default in newer containerd versions
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$RUN/etc/cni"
EOF
  cat >"$RUN/etc/cni/pods.conflist" <<EOF
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp",
  "ipam": {"type": "host-local", "ranges": [[{"subnet": "$PODS"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
EOF
  # A full disk must not make the kubelet evict pods or delete images, which it could not pull again.
  cat >"$RUN/etc/kubelet.yaml" <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDomain: cluster.local
clusterDNS: [$NODE_IP]
resolvConf: $RUN/etc/resolv.conf
evictionHard: {memory.available: 0%, nodefs.available: 0%, nodefs.inodesFree: 0%, imagefs.available: 0%}
imageGCHighThresholdPercent: 100
EOF
  cat >"$RUN/etc/Corefile" <<EOF
. {
  bind $NODE_IP
  errors
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $RUN/etc/kubeconfig
  }
}
EOF
}

connect() { # link the machine to the node whose first process is $1
  ip link add "$LINK" type veth peer name eth0 netns "$1"
  ip addr add "$HOST_IP/30" dev "$LINK"
  ip link set "$LINK" up
  ip route add "$PODS" via "$NODE_IP"
  # Once the link is gone, drop its traffic instead of routing it off this machine.
  ip route replace blackhole "$PODS" metric 1000
  ip route append 10.96.0.0/16 via "$NODE_IP"
  echo 1 >"/proc/sys/net/ipv4/conf/$LINK/forwarding" # to the other nodes
  echo 1 >"/proc/sys/net/ipv4/conf/$LINK/route_localnet"
  nft -f - <<EOF
table ip $LINK {
  chain prerouting {
    type nat hook prerouting priority dstnat
    iifname "$LINK" ip daddr $API_IP tcp dport $PORT dnat to 127.0.0.1:$PORT
  }
}
EOF
}

inside() { # runs as the node's init process
  node "$1"
  # All state of the daemons lands in $RUN.
  mount --bind "$RUN/var" /var
  mount -t tmpfs run /run
  mount_cgroups
  # The kubelet sets these for the whole machine, unless they already have the expected values.
  local setting file
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=/run/$(basename "${setting%=*}")
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done

  hostname "$NODE"
  ip link set lo up
  wait_for ip link set eth0 up
  ip addr add "$NODE_IP/30" dev eth0
  # Other nodes, their pods, and services; nothing else, so that no packet leaves the machine.
  ip route add 10.244.0.0/15 via "$HOST_IP"
  ip route add 10.96.0.0/16 via "$HOST_IP"
  echo 1 >/proc/sys/net/ipv4/ip_forward

  containerd --config "$RUN/etc/containerd.toml" >"$RUN/containerd.log" 2>&1 &
  wait_for test -S /run/containerd/containerd.sock
  "$BIN/kubelet" --config "$RUN/etc/kubelet.yaml" --kubeconfig "$RUN/etc/kubeconfig" --hostname-override "$NODE" \
    --node-ip "$NODE_IP" >"$RUN/kubelet.log" 2>&1 &
  "$BIN/kube-proxy" --kubeconfig "$RUN/etc/kubeconfig" --hostname-override "$NODE" --proxy-mode nftables \
    --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 >"$RUN/kube-proxy.log" 2>&1 &
  "$BIN/coredns" -conf "$RUN/etc/Corefile" >"$RUN/coredns.log" 2>&1 &
  wait
}

volumes() { # thirty volumes on the node's disk for claims of the default class; each can be claimed once
  cat <<EOF
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
EOF
  local i
  for i in {0..29}; do
    mkdir -p "$RUN/var/lib/volumes/$i"
    cat <<EOF
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $NODE-$i}
spec:
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  local: {path: /var/lib/volumes/$i}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$NODE]}]}]}
EOF
  done
}

crash() {
  local pid
  node "$1"
  if pid=$(first_process 2>/dev/null); then # the kernel kills the rest of the PID namespace
    kill -9 "$pid"
    while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
  fi
  nft delete table ip "$LINK" 2>/dev/null || true
  ip link del "$LINK" 2>/dev/null || true
  remove_cgroups "$LINK"
}

first_process() { pgrep -P "$(cat "$RUN/pid")" -f " inside "; }

kubectl() { "$BIN/kubectl" --kubeconfig "$KUBECONFIG" "$@"; }

wait_for() { # wait_for COMMAND...: retry until it succeeds
  local i
  for ((i = 0; i < 600; i++)); do
    ! "$@" >/dev/null 2>&1 || return 0
    sleep 0.1
  done
  echo "Gave up waiting for: $*" >&2
  tail -n 5 "$RUN"/*.log >&2
  exit 1
}

case ${1:-} in
  up | crash | inside) "$@" ;;
  exec)
    node "$2"
    exec nsenter -a -t "$(first_process)" "${@:3}"
    ;;
  *) sed -n '2,11s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
