// Package kafka defines the value types that all other packages share: offsets, epochs, node IDs and Kafka's 128-bit IDs. It imports no other kvorum
// package, so any package may import it.
//
//kvorum:pure
package kafka

import "strconv"

// Offset is the position of one record in a log, counted from 0. As the end of
// a range it is exclusive (one past the last record); -1 means "none".
type Offset int64

// NoOffset is the offset that stands for "unknown" or "none" on the wire.
const NoOffset Offset = -1

// LeaderEpoch numbers the leaders of one log: of a partition, or of the
// metadata log, where it is the KRaft (controller) epoch. -1 means "none".
type LeaderEpoch int32

// NoEpoch is the epoch that stands for "unknown" or "none" on the wire.
const NoEpoch LeaderEpoch = -1

// PartitionEpoch counts the committed changes of one partition's state
// (Kafka's "partition epoch", formerly the zkVersion).
type PartitionEpoch int32

// BrokerEpoch identifies one registration of a broker. It is the metadata offset at which the registration was processed (Apache Kafka's
// QuorumController.registerBroker). -1 means "not registered" or "do not check".
type BrokerEpoch int64

// NoBrokerEpoch stands for an unknown broker epoch.
const NoBrokerEpoch BrokerEpoch = -1

// BrokerID is the node.id of a broker. Where a leader is expected, -1 means
// "no leader".
type BrokerID int32

// Int32s converts broker IDs to the form used in Kafka messages. It never returns nil.
func Int32s(brokers []BrokerID) []int32 {
	out := make([]int32, len(brokers))
	for i, b := range brokers {
		out[i] = int32(b)
	}
	return out
}

// NoLeader is the leader of a partition that has none.
const NoLeader BrokerID = -1

// NodeID is the node.id of a controller. Controllers and brokers share one ID space. -1 means "unknown".
type NodeID int32

// NoNode is the ID that stands for "unknown node" on the wire.
const NoNode NodeID = -1

// PartitionID numbers the partitions of one topic from 0.
type PartitionID int32

// ProducerID identifies one producer session. The controllers allocate producer IDs in blocks.
type ProducerID int64

// Guard is a verification token that allows a producer to start a transaction in a partition's log (storage.Producers.Guard). The caller presents it when
// appending the transaction's first batch. 0 means no token, and the log then skips the check.
type Guard int64

// OpenTransaction is the Guard of a producer whose transaction is open in the partition.
const OpenTransaction Guard = -1

// EpochOffset is a position in a log: an exclusive offset and the epoch of the last record before it. It identifies snapshots and divergence points.
type EpochOffset struct {
	Offset Offset
	Epoch  LeaderEpoch
}

// Later reports whether a log that ends at a is ahead of a log that ends at b: it has a higher epoch, or the same epoch and a higher offset.
// Timestamps play no part.
func Later(a, b EpochOffset) bool {
	return a.Epoch > b.Epoch || a.Epoch == b.Epoch && a.Offset > b.Offset
}

// EpochStart is the offset of the first record of a leader epoch. The epoch ends where the next epoch starts, or at the log end offset.
type EpochStart struct {
	Epoch LeaderEpoch
	Start Offset
}

// ProducerReset is the point at which a partition's replicas forget its producers, because the earlier batches have the producer IDs of another cluster. It
// is the start of LeaderEpoch, which is at Offset unless the log has lost records since. The zero value means no reset. The JSON names are stored.
type ProducerReset struct {
	Offset      Offset      `json:"offset"`
	LeaderEpoch LeaderEpoch `json:"leader_epoch"`
}

// ClusterResource is the only name of the CLUSTER resource in ACLs (Resource.CLUSTER_NAME).
const ClusterResource = "kafka-cluster"

// TopicPartition identifies one partition by topic name, as clients and log directories do ("orders-3").
type TopicPartition struct {
	Topic     string
	Partition PartitionID
}

// String returns the partition's directory name, topic-partition.
func (p TopicPartition) String() string {
	return p.Topic + "-" + strconv.Itoa(int(p.Partition))
}
