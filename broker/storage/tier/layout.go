package tier

import "kvorum/internal/kafka"

// Layout describes a replica's log for the decisions of tiered storage.
type Layout struct {
	// Start is the log start offset, which may be below the first local segment. End is the log end offset.
	Start, LastStable, End kafka.Offset
	// ProvenStart is the offset below which the deletion of the records is known to be legitimate. It is at most Start. The proof does not cover the
	// records of leader epochs after ProvenEpoch, which an unclean election can put at the same offsets.
	ProvenStart kafka.Offset
	ProvenEpoch kafka.LeaderEpoch
	// Settled is an offset below which no replica has records, although no deletion may have called for that. It is at most Start.
	Settled kafka.Offset
	// Epochs lists the leader epochs from Start on, in ascending order.
	Epochs []kafka.EpochStart
	// Segments lists the local segments in ascending order. The last one is the active segment, so the list is never empty.
	Segments []LocalSegment
}

// LocalStart returns the first offset that the replica can read from its own disk.
func (l Layout) LocalStart() kafka.Offset { return max(l.Start, l.Segments[0].Base) }

// LocalSegment describes a segment on a replica's disk.
type LocalSegment struct {
	Base kafka.Offset
	Size int64
	// MaxTimestampMs is negative if the records have no timestamps. ArrivalMs is a time by which they had reached the cluster.
	MaxTimestampMs, ArrivalMs int64
}

// LastWrittenMs returns the time by which retention judges the segment.
func (s LocalSegment) LastWrittenMs() int64 { return max(s.MaxTimestampMs, s.ArrivalMs) }

// LargestTimestampMs returns the time by which a search judges the segment (LogSegment.largestTimestamp in Apache Kafka).
func (s LocalSegment) LargestTimestampMs() int64 {
	if s.MaxTimestampMs < 0 {
		return s.ArrivalMs
	}
	return s.MaxTimestampMs
}
