package statelog

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// SetPartitions sets the topic's partition count, which is 0 until the topic exists.
func (r *Runtime) SetPartitions(n int32) { r.partitions.Store(n) }

// PartitionOf returns the partition for a coordinator key, such as a group ID. It returns COORDINATOR_NOT_AVAILABLE until the topic exists.
func (r *Runtime) PartitionOf(id string) (kafka.PartitionID, error) {
	n := r.partitions.Load()
	if n <= 0 {
		return -1, errcode.New(errcode.CoordinatorNotAvailable, "topic %s does not exist yet", r.Topic)
	}
	return PartitionOf(id, n), nil
}

// PartitionOf returns the partition of a coordinator's topic that owns a group ID or transactional ID. It is the absolute value of Java's
// String.hashCode modulo the partition count, using Utils.abs, which maps the minimum int to 0. It panics if the partition count is 0.
func PartitionOf(id string, partitions int32) kafka.PartitionID {
	h := kafka.HashCode(id)
	if h < 0 {
		h = max(0, -h) // negating the minimum int overflows
	}
	return kafka.PartitionID(h % partitions)
}
