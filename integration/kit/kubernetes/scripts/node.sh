#!/usr/bin/env bash
# node.sh DIR ACTION ARGUMENT... boots, stops and enters the nodes. It runs in the hub. Each node has its own namespaces and cgroup, and its disk is DIR/nodeN.
set -euo pipefail
# shellcheck source=integration/kit/kubernetes/scripts/lib.sh
source "$(dirname "$0")/lib.sh"
D=${1:-}
inside_cluster

# init_pid N prints the hub's ID for process 1 of a node.
init_pid() { pgrep -xf "bash $SCRIPTS/node.sh $D init $1" | head -n 1 | grep . || fail "node$1 is powered off"; }

on-node() {
  local pid
  pid=$(init_pid "$1")
  nsenter -t "$pid" -n -m -p -u -C "${@:2}"
}

# pod-network IP COMMAND... runs on a node, and runs a command in the network namespace of the pod with that address.
pod-network() {
  local file
  for file in /run/netns/*; do
    [[ $(nsenter --net="$file" ip -o address) != *" $1/"* ]] || exec nsenter --net="$file" "${@:2}"
  done
  fail "no pod on $HOSTNAME has the address $1"
}

# import ARCHIVE... loads images on all nodes, and deletes the archives.
import() {
  local archive n jobs job
  for archive; do
    jobs=()
    for n in $NODES; do
      on-node "$n" ctr -n k8s.io images import "$archive" > /dev/null &
      jobs+=($!)
    done
    for job in "${jobs[@]}"; do wait "$job"; done
    rm "$archive"
  done
}

# The link goes down first, so that peers receive no TCP reset. Unlike in a real power loss, the page cache survives.
power-off() {
  local pid n
  pid=$(init_pid "$1")
  ip link set "node$1" down
  kill -KILL "$pid"
  await 120 "the processes of node$1 to exit" test ! -e "/proc/$pid"
  for n in $NODES; do
    if (init_pid "$n") &> /dev/null; then route_services "$n" && break; fi
  done
}

power-on() {
  ! (init_pid "$1") &> /dev/null || fail "node$1 is already running"
  ip link delete "node$1" 2> /dev/null || true
  ip netns delete "node$1" 2> /dev/null || true
  ip netns add "node$1"
  ip link add "node$1" type veth peer name eth0 address "02:00:00:00:00:0$1" netns "node$1"
  ip link set "node$1" master lan up
  setsid -f nsenter -t 1 -C "$0" "$D" boot "$1" < /dev/null >> "$D/log/node$1" 2>&1
  await 120 "node$1 to boot" eval "(on-node $1 test -S /run/containerd/containerd.sock)"
}

boot() {
  local name
  for name in $CONTROLLERS; do echo $$ > "/sys/fs/cgroup/$name/cgroup.procs"; done
  enter_cgroup "node$1"
  cd /
  exec nsenter --net="/run/netns/node$1" unshare --mount --pid --fork --mount-proc --uts --ipc --cgroup "$0" "$D" init "$1"
}

mounts() {
  local setting file
  private_kernel_views
  mkdir -p "$disk"/{var/lib,var/log,var/tmp,cni,sysctl}
  ln -sfn /run "$disk/var/run"
  mount --bind "$disk/var" /var
  # The kubelet insists on these machine-wide values. It gets plain files, so that the machine keeps its own values.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_max{keys=1000000,bytes=25000000}; do
    file=$disk/sysctl/${setting//[\/=]/_}
    echo "${setting#*=}" > "$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
  mount --bind /dev/null /dev/kmsg
  mount --make-rshared /
}

network() {
  local other
  hostname "node$n"
  ip link set lo up
  ip address add "$NET.1$n/24" dev eth0
  ip link set eth0 up
  echo 1 > /proc/sys/net/ipv4/ip_forward
  ip route add "$SERVICES.0/24" dev eth0
  nft "table ip pods { chain out { type nat hook postrouting priority 110; ip saddr $PODS.0.0/16 ip daddr $NET.1 masquerade; }; }"
  for other in $NODES; do [[ $other == "$n" ]] || ip route add "$PODS.$other.0/24" via "$NET.1$other"; done
}

configure() {
  cat > "$disk/cni/10-pods.conflist" << EOF
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "ranges": [[{"subnet": "$PODS.$n.0/24"}]]}}]}
EOF
  cat > "$disk/containerd.toml" << EOF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.aufs",
  "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$CNI", conf_dir = "$disk/cni"}
EOF
  cat > "$disk/kubelet.yaml" << EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
address: $NET.1$n
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$SERVICES.10]
clusterDomain: cluster.local
resolvConf: ""
cgroupDriver: cgroupfs
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
makeIPTablesUtilChains: false
volumePluginDir: /var/lib/kubelet/volumeplugins
evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%"}
imageGCHighThresholdPercent: 100
EOF
  cat > "$disk/proxy.yaml" << EOF
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clusterCIDR: $PODS.0.0/16
oomScoreAdj: 0
clientConnection: {kubeconfig: $D/pki/admin.conf}
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
EOF
}

# init N is process 1 of a node.
init() {
  local n=$1 disk=$D/node$1 zones=(- a b c)
  mounts
  network
  configure
  containerd -c "$disk/containerd.toml" >> "$D/log/containerd$n" 2>&1 &
  await 120 containerd test -S /run/containerd/containerd.sock
  kubelet --config "$disk/kubelet.yaml" --kubeconfig "$D/pki/node$n.conf" --node-ip "$NET.1$n" \
    --node-labels "topology.kubernetes.io/zone=${zones[n]}" >> "$D/log/kubelet$n" 2>&1 &
  kube-proxy --config "$disk/proxy.yaml" >> "$D/log/proxy$n" 2>&1 &
  sleep infinity &
  wait $!
}

"${@:2}"
