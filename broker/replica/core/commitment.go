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

// DivergedFrom returns the offset from which a log must be set aside if a repair copy takes the place of its truncation. The leader epochs of the two logs
// match below shared. lateEpochStart belongs to the copy (see deletion.State).
func DivergedFrom(shared, highWatermark, lateEpochStart kafka.Offset) kafka.Offset {
	switch {
	case lateEpochStart < max(shared, 1):
		return shared
	case shared < highWatermark: // Committed records may have forked, and compaction may have hidden an earlier start of the fork.
		return 0
	default: // The epochs can match beyond the divergence, so only the committed records are known to be shared.
		return highWatermark
	}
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
