package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// This file defines what a replica reports to its readers. None of it may move a consumer backward. An offset that was returned or read up to is
// never out of range later, and a reported end offset is never lower than one that was reported earlier.

// CheckEpoch compares the leader epoch in a request, or kafka.NoEpoch if it has none, with the replica's current epoch
// (Partition.checkCurrentLeaderEpoch in Apache Kafka, KIP-320). A leader that has been deposed without knowing it must not serve a reader that knows
// the new leader, because it may lack records that the reader has seen there.
func CheckEpoch(current, requested kafka.LeaderEpoch) errcode.Code {
	switch {
	case requested == kafka.NoEpoch || requested == current || planted.Is(planted.IgnoreLeaderEpoch):
		return errcode.None
	case requested < current:
		return errcode.FencedLeaderEpoch
	default:
		return errcode.UnknownLeaderEpoch
	}
}

// InLog reports whether a fetch offset is within a log that spans start to end. If it is not, the reader gets OFFSET_OUT_OF_RANGE and a consumer
// resets its offset. The offset may be above the high watermark, because a leader that has just been elected, or has restarted in the same epoch,
// does not know the true high watermark yet.
func InLog(offset, start, end, highWatermark kafka.Offset) bool {
	if planted.Is(planted.RangeByHighWatermark) {
		end = highWatermark
	}
	return start <= offset && offset <= end
}

// EndKnown reports whether a leader with this high watermark may return the partition's end offset to clients. Until the high watermark reaches the
// start of the leader epoch, an offset that was returned earlier may be above it, so the leader returns OFFSET_NOT_AVAILABLE (KIP-207). A last stable
// offset below the epoch start does not count, because it can stay there for as long as a transaction is open.
func EndKnown(epochStart, highWatermark kafka.Offset) bool {
	return highWatermark >= epochStart || planted.Is(planted.ReportStaleHighWatermark)
}

// ReadableTo returns the offset up to which a consumer may read. Records above the high watermark may still be truncated (the ConsistentRead
// invariant).
func ReadableTo(highWatermark, end kafka.Offset) kafka.Offset {
	if planted.Is(planted.ReadUncommittedTail) {
		return end
	}
	return highWatermark
}

// RemoteRead is a read of records that are only in remote storage.
type RemoteRead struct {
	// The read starts with the batch that contains Offset, and returns only batches that start below UpTo.
	Offset, UpTo kafka.Offset
	// MaxBytes limits the size of the result. If MinOne is true, the first batch is returned even if it is larger.
	MaxBytes int
	MinOne   bool
	// Committed selects read_committed. Peek means that the caller discards the result and repeats the read.
	Committed, Peek bool
	// Download receives the state of the read.
	Download *Download
	// Wake is called when a read that had to wait for a download may make progress. It must not block.
	Wake func()
}
