# Settings and functions that the cluster's scripts share. D is the cluster's directory.
# shellcheck shell=bash disable=SC2034 # The other scripts use the variables.

SCRIPTS=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# Processes in the cluster have another home directory, and inherit KVORUM_TOOLS.
TOOLS=${KVORUM_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}}
CNI=$TOOLS/kvorum-containerd/usr/lib/cni
for directory in containerd/{bin,usr/bin,usr/sbin} {coredns,kubernetes,minio}/bin; do PATH=$TOOLS/kvorum-$directory:$PATH; done
PATH=$PATH:/usr/sbin

NODES='1 2 3'
CONTROLLERS='cpu cpuacct cpuset memory devices freezer blkio pids'

# The addresses are in a range that is reserved for tests. The hub is $NET.1, applications are $NET.2, and node N is $NET.1N. network_linux.go repeats them.
NET=198.18.0 SERVICES=198.18.128 BALANCERS=198.18.129 PODS=198.19

fail() { echo "$*" >&2; exit 2; }

# await SECONDS WHAT COMMAND... repeats a command until it succeeds.
await() {
  local end=$((SECONDS + $1))
  until "${@:3}" > /dev/null 2>&1; do
    ((SECONDS < end)) || fail "timed out after $1s waiting for $2"
    sleep 0.5
  done
}

# own_cgroup CONTROLLER prints the directory of this process's cgroup.
own_cgroup() { echo "/sys/fs/cgroup/$1$(sed -n "s/^[0-9]*:$1://p" /proc/self/cgroup)"; }

# enter_cgroup NAME moves this shell into a child of its cgroups.
enter_cgroup() {
  local name own file
  for name in $CONTROLLERS; do
    own=$(own_cgroup "$name")
    mkdir -p "$own/$1"
    [[ $name != cpuset ]] || for file in cpuset.cpus cpuset.mems; do cat "$own/$file" > "$own/$1/$file"; done
    echo "$BASHPID" > "$own/$1/cgroup.procs"
  done
}

# private_kernel_views shows only this namespace's cgroups, and makes every sysctl read-only except those of its network.
private_kernel_views() {
  local name
  umount -R /sys
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for name in $CONTROLLERS; do
    mkdir "/sys/fs/cgroup/$name"
    mount -t cgroup -o "$name" cgroup "/sys/fs/cgroup/$name"
  done
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  mount -t tmpfs tmpfs /run
}

# route_services N sends the hub's traffic for load balancers, and the applications' traffic for cluster IPs, to kube-proxy on node N.
route_services() {
  ip route replace "$BALANCERS.0/24" via "$NET.1$1"
  ip route replace "$SERVICES.0/24" via "$NET.1$1" table 100
}

# inside_cluster fails unless this shell is in the cluster's namespaces. The internal scripts would otherwise change the machine's mounts and network.
inside_cluster() {
  tr '\0' ' ' < /proc/1/cmdline | grep -qF -e "/hub.sh $D " -e "/node.sh $D init " || fail "${0##*/} is internal: run $SCRIPTS/cluster instead"
}
