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

// Discard describes the records from an offset to the end of a log, which are about to be discarded. The zero value has nothing to set aside.
type Discard struct {
	From       kafka.Offset
	Commitment Commitment
}

// Union returns the records of both discards. The stronger commitment applies to all of them, so that no committed record expires with the others.
func (d Discard) Union(other Discard) Discard {
	switch {
	case other.Commitment == Uncommitted:
		return d
	case d.Commitment == Uncommitted:
		return other
	}
	return Discard{From: min(d.From, other.From), Commitment: max(d.Commitment, other.Commitment)}
}
