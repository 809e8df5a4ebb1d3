# image.sh ROOT USER ENVIRONMENT COMMAND VARIABLES: runs the image whose file system is in ROOT as one container with
# VARIABLES, and as a cluster of three. The test runs this script in new namespaces, where each container has a loopback address.
set -euo pipefail
root=$1 user=$2 environment=$3 command=$4 variables=$5

# Set up what a container engine would provide.
ip link set lo up
mkdir -p "$root/proc" "$root/dev"
mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
echo "127.0.0.1 localhost $(hostname)" > "$root/etc/hosts"

enter=$(command -v chroot)
settings=()
# shellcheck disable=SC2086
container() { env -i $environment "${settings[@]}" "$enter" --userspec="$user" "$root" "$@"; }
# start runs the image's command in the background. It uses exec so that signals reach the node instead of a shell.
# shellcheck disable=SC2086
start() { exec env -i $environment "${settings[@]}" "$enter" --userspec="$user" "$root" $command; }
kvorum() { container /usr/bin/kvorum "$@"; }

# eventually COMMAND...: retries until the command succeeds, because nodes take a moment to start.
eventually() {
  local output
  for _ in {1..150}; do
    output=$("$@" 2>&1) && { echo "$output"; return; }
    sleep 0.2
  done
  echo "$output" >&2
  tail -n 20 "$root"/../?.log >&2
  return 1
}

stop() { kill $(jobs -p) && wait; }

echo "== one container without configuration"
start 2> "$root/../0.log" &
eventually kvorum topic create greetings
echo hello | kvorum topic produce greetings
stop

echo "== one container, as documented, on the same volume"
# shellcheck disable=SC2206
settings=($variables)
start 2> "$root/../0.log" &
settings=()
eventually kvorum topic create orders
echo hello | kvorum topic produce orders
[[ $(kvorum topic consume orders -o :end -f '%v\n') == hello ]]
[[ $(kvorum topic consume greetings -o :end -f '%v\n') == hello ]]
stop

echo "== dev, reachable from other addresses"
command="/usr/bin/kvorum dev --ephemeral --listen 0.0.0.0 --advertise 127.0.0.2" start 2> "$root/../0.log" &
eventually kvorum topic create orders -b 127.0.0.2:9092
echo hello | kvorum topic produce orders -b 127.0.0.2:9092
[[ $(kvorum topic consume orders -b 127.0.0.2:9092 -o :end -f '%v\n') == hello ]]
grep -q 'Any client that can reach port 9092' "$root/../0.log"
stop

echo "== three containers"
for n in 1 2 3; do
  settings=(
    KAFKA_NODE_ID=$n
    KAFKA_PROCESS_ROLES=broker,controller
    KAFKA_LISTENERS=PLAINTEXT://127.0.0.$n:9092,CONTROLLER://127.0.0.$n:9093
    KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@127.0.0.1:9093,2@127.0.0.2:9093,3@127.0.0.3:9093
    KAFKA_KVORUM_RAFT_LISTENER=127.0.0.$n:9094
    KAFKA_KVORUM_RAFT_VOTERS=1@127.0.0.1:9094,2@127.0.0.2:9094,3@127.0.0.3:9094
    KAFKA_LOG_DIRS=/tmp/data-$n
    KAFKA_MIN_INSYNC_REPLICAS=2
  )
  start 2> "$root/../$n.log" &
done
settings=()
eventually kvorum topic create orders --partitions 6 --replicas 3
echo hello | kvorum topic produce orders -b 127.0.0.2:9092
[[ $(kvorum topic consume orders -b 127.0.0.3:9092 -o :end -f '%v\n') == hello ]]
[[ $(eventually kvorum cluster health | tee /dev/stderr) == "healthy: 6 partitions, brokers 1,2,3" ]]
stop
