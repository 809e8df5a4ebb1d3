# image.sh ROOT USER ENVIRONMENT COMMAND VARIABLES: the image whose file system is in ROOT runs as one container with
# VARIABLES, and as three that become a cluster. The test runs this in namespaces of its own, where each has an address.
set -euo pipefail
root=$1 user=$2 environment=$3 command=$4 variables=$5

# What an engine adds to an image.
ip link set lo up
mkdir -p "$root/proc" "$root/dev"
mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
echo "127.0.0.1 localhost $(hostname)" > "$root/etc/hosts"

enter=$(command -v chroot)
settings=()
# shellcheck disable=SC2086
container() { env -i $environment "${settings[@]}" "$enter" --userspec="$user" "$root" "$@"; }
# start runs the image's command in the background; exec, so that a signal reaches the node and no shell.
# shellcheck disable=SC2086
start() { exec env -i $environment "${settings[@]}" "$enter" --userspec="$user" "$root" $command; }
kvorum() { container /usr/bin/kvorum "$@"; }

# eventually COMMAND...: until it works; nodes take a moment to serve.
eventually() {
  local said
  for _ in {1..150}; do
    said=$("$@" 2>&1) && { echo "$said"; return; }
    sleep 0.2
  done
  echo "$said" >&2
  tail -n 20 "$root"/../?.log >&2
  return 1
}

stop() { kill $(jobs -p) && wait; }

echo "== one container that is told nothing"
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

echo "== dev, for others than this address"
command="/usr/bin/kvorum dev --ephemeral --listen 0.0.0.0 --advertise 127.0.0.2" start 2> "$root/../0.log" &
eventually kvorum topic create orders -b 127.0.0.2:9092
echo hello | kvorum topic produce orders -b 127.0.0.2:9092
[[ $(kvorum topic consume orders -b 127.0.0.2:9092 -o :end -f '%v\n') == hello ]]
grep -q 'everyone who reaches port 9092' "$root/../0.log"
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
