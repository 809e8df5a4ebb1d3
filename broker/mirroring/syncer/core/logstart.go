package core

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// Floors holds, for each partition, the lowest offset that a mirrored group has in either cluster.
type Floors map[kafka.TopicPartition]kafka.Offset

// Add includes the offsets of a group. A share group without a start offset may need all records of its partition.
func (f Floors) Add(offsets Offsets) {
	for tp, o := range offsets {
		f[tp] = f.Limit(tp, max(0, o.Offset))
	}
}

// Limit lowers an offset so that it passes no group.
func (f Floors) Limit(tp kafka.TopicPartition, offset kafka.Offset) kafka.Offset {
	if floor, ok := f[tp]; ok {
		return min(offset, floor)
	}
	return offset
}

// NextLogStart decides how far a leader advances its log start offset. It relies only on a log start offset that the leader has itself received from a
// source whose log continues the local log. In any other state, the local log may hold the only copy of its records.
func NextLogStart(allowed mirror.LogStart, s mirror.PartitionStatus) (to kafka.Offset, advance bool) {
	to = min(allowed.Offset, s.SourceStartOffset, s.HighWatermark)
	return to, s.State == mirror.StateMirroring && s.LeaderEpoch == allowed.LeaderEpoch && to > s.StartOffset
}
