package balancerstate

import (
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/statetable"
)

// Kafka's replication throttle configs. Topic configs list the throttled replicas, and broker configs hold the rate that they share.
const (
	LeaderReplicas   = "leader.replication.throttled.replicas"
	FollowerReplicas = "follower.replication.throttled.replicas"
	LeaderRate       = "leader.replication.throttled.rate"
	FollowerRate     = "follower.replication.throttled.rate"
)

// Operators use the same configs, so the balancer marks its values with prefixes that do not change the numbers. The reassignment commands mark their
// list entries with one to three zeros, and their rates with one zero. They treat a rate with a plus sign as another tool's.
const (
	replicaMark = "0000"
	rateMark    = "+0"
)

// ThrottledReplica returns the balancer's entry for a replica in a list of throttled replicas.
func ThrottledReplica(partition kafka.PartitionID, broker kafka.BrokerID) string {
	return replicaMark + strconv.Itoa(int(partition)) + ":" + statetable.FormatBroker(broker)
}

// OwnsThrottledReplica reports whether the balancer wrote an entry of a list of throttled replicas.
func OwnsThrottledReplica(entry string) bool {
	partition, _, _ := strings.Cut(strings.TrimSpace(entry), ":")
	return len(partition) > len(replicaMark) && strings.HasPrefix(partition, replicaMark) // "0000" is partition 0 with three zeros
}

// Rate returns the balancer's value for a throttle rate.
func Rate(bytesPerSecond int64) string { return rateMark + strconv.FormatInt(bytesPerSecond, 10) }

// OwnsRate reports whether the balancer wrote a throttle rate.
func OwnsRate(value string) bool { return strings.HasPrefix(value, rateMark) }
