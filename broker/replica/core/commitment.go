package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Commitment is what a replica knows about records that it is about to discard. It decides whether the records
// are set aside first (docs/operate/set-aside-records.md).
type Commitment uint8

const (
	// Uncommitted means that no copy is needed, because no record of the partition is discarded.
	Uncommitted Commitment = iota
	// PossiblyCommitted records are set aside for a limited time, without an alarm. They are above the replica's
	// high watermark, but that high watermark may be stale. This is the routine truncation after a leader change.
	PossiblyCommitted
	// Committed records are set aside until an operator deletes them. Discarding them means that the partition has
	// lost acknowledged records.
	Committed
)

// CommitmentFrom classifies the records from an offset on if the high watermark is the only evidence.
// A high watermark is a lower bound: it proves that records were committed, but never that they were not.
func CommitmentFrom(offset, highWatermark kafka.Offset) Commitment {
	switch {
	case planted.Is(planted.DeleteTruncated):
		return Uncommitted
	case offset < highWatermark:
		return Committed
	default:
		return PossiblyCommitted
	}
}

// Divergence compares a log that cannot be truncated with the repair copy that replaces it.
type Divergence struct {
	// Shared is the offset below which the leader epochs of the two logs match. TruncateTo is the first truncation that the leader has required.
	Shared, TruncateTo kafka.Offset
	// HighWatermark belongs to the log, and LateEpochStart to the copy (see deletion.State).
	HighWatermark, LateEpochStart kafka.Offset
}

// Tail returns the offset from which the log must be set aside, and the classification of those records.
func (d Divergence) Tail() (kafka.Offset, Commitment) {
	if d.LateEpochStart < max(d.Shared, 1) {
		return d.Shared, CommitmentFrom(d.Shared, d.HighWatermark)
	}
	// Compaction has removed the start of an epoch, so Shared can be too high or too low. As for any follower, only the high watermark then shows what
	// is shared, and only the leader's response shows that committed records have diverged.
	return min(d.Shared, d.HighWatermark), CommitmentFrom(d.TruncateTo, d.HighWatermark)
}

// commitment classifies the records that a follower's truncation to an offset removes.
//
// A clean election does not prove them uncommitted. The follower's image and the leader's response may both be outdated, and a later leader that never
// followed this leader can have the records and commit them without this replica.
func commitment(to kafka.Offset, at Position) Commitment {
	if to >= at.End {
		return Uncommitted
	}
	return CommitmentFrom(to, at.HighWatermark)
}
