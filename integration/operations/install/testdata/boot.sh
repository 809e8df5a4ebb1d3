# boot.sh IMAGE DIR [OPTION...] boots the Debian system in IMAGE with systemd-nspawn, and powers it off on SIGTERM. The machine's writes go to DIR, and the
# PID of systemd-nspawn goes to DIR/pid. The test runs this script in a new mount namespace.
set -euo pipefail
image=$1 dir=$2
shift 2

mkdir "$dir"/{root,upper,work}
mount -t overlay overlay -o "lowerdir=$image,upperdir=$dir/upper,workdir=$dir/work" "$dir/root"

# The host may not run systemd, so the script provides the version 2 control group that the machine needs.
[[ $(stat --file-system --format %T /sys/fs/cgroup) == cgroup2fs ]] || mount -t cgroup2 cgroup2 /sys/fs/cgroup
cgroup=$(mktemp -d "/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/kvorum-XXXXXX")
chmod 755 "$cgroup"
trap 'find "$cgroup" -depth -type d -delete' EXIT
trap : TERM # systemd-nspawn receives the signal too, and the script waits for it.
(
  echo $BASHPID > "$dir/pid"
  echo $BASHPID > "$cgroup/cgroup.procs"
  exec setpriv --pdeathsig TERM systemd-nspawn --boot --directory "$dir/root" --machine "${cgroup##*/}" \
    --register=no --keep-unit --link-journal=no --resolv-conf=off "$@"
)
