# debian.sh ROOT OLDER.deb NEWER.deb: installs, uses, upgrades, removes and purges the package in the Debian system at ROOT.
# The test runs this script in new namespaces.
set -euo pipefail
root=$1 older=$2 newer=$3

ip link set lo up
mount -t proc proc "$root/proc"
cp "$older" "$root/tmp/older.deb"
cp "$newer" "$root/tmp/newer.deb"

on_machine() { env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive chroot "$root" "$@"; }

# expect_output EXPECTED COMMAND...: fails unless the command prints exactly EXPECTED.
expect_output() {
  local want=$1 got
  shift
  got=$("$@") || { echo "$* failed with output: $got" >&2; return 1; }
  [[ $got == "$want" ]] || { printf '%s printed:\n%s\nwant:\n%s\n' "$*" "$got" "$want" >&2; return 1; }
}

# start: runs the unit's command as systemd would, as far as a chroot allows.
start() {
  local command variables
  command=$(sed -n 's/^ExecStart=//p' "$root/lib/systemd/system/kvorum.service")
  variables=$(grep -v '^#' "$root/etc/default/kvorum")
  # shellcheck disable=SC2086
  env -i PATH="$PATH" $variables chroot --userspec=kvorum:kvorum "$root" $command 2> "$root/tmp/kvorum.log" &
  node=$!
  for _ in {1..150}; do
    health=$(on_machine kvorum cluster health 2>&1) && return
    kill -0 $node 2> /dev/null || break
    sleep 0.2
  done
  echo "the service did not become healthy: $health" >&2
  cat "$root/tmp/kvorum.log" >&2
  return 1
}

stop() { kill -TERM $node && wait $node; }

echo "== install"
on_machine dpkg -i /tmp/older.deb < /dev/null
on_machine kvorum version
[[ ! -e $root/var/lib/kvorum/data ]] # Storage is not formatted until the first start.

echo "== use"
start
on_machine kvorum topic create orders
echo first | on_machine kvorum topic produce orders
expect_output first on_machine kvorum topic consume orders -o :end -f '%v\n'
stop

echo "== upgrade"
sed -i 's/^log.retention.hours=.*/log.retention.hours=24/' "$root/etc/kvorum/server.properties"
cp "$root/etc/default/kvorum" "$root/tmp/environment"
# apt upgrades only to a higher version, and the packages from before 0.9.0 have versions that start with "0.0.0~".
dpkg --compare-versions "$(dpkg-deb --field "$older" Version)" lt "$(dpkg-deb --field "$newer" Version)"
on_machine dpkg --force-confold -i /tmp/newer.deb < /dev/null
on_machine kvorum version
grep -qx log.retention.hours=24 "$root/etc/kvorum/server.properties"
grep -q 'This line is new' "$root/etc/kvorum/server.properties.dpkg-dist"
cmp "$root/etc/default/kvorum" "$root/tmp/environment"
pages=$(grep -o 'docs/[a-z/-]*\.md' "$root/usr/share/doc/kvorum/monitoring/alerts.yml")
for page in $pages; do [[ -s $root/usr/share/doc/kvorum/$page ]]; done
start
echo second | on_machine kvorum topic produce orders
expect_output $'first\nsecond' on_machine kvorum topic consume orders -o :end -f '%v\n'
stop

echo "== remove"
on_machine dpkg -r kvorum
[[ ! -e $root/usr/bin/kvorum && -e $root/etc/kvorum/server.properties && -e $root/var/lib/kvorum/data/orders-0 ]]

echo "== purge"
on_machine dpkg -P kvorum | tee "$root/tmp/purge"
grep -q 'data in /var/lib/kvorum and the user kvorum were kept' "$root/tmp/purge"
[[ ! -e $root/etc/kvorum/server.properties && ! -e $root/etc/default/kvorum && -e $root/var/lib/kvorum/data/orders-0 ]]
