package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Commitment is what a replica knows about records that it is about to discard. It decides whether the records
// are set aside first (docs/operate/set-aside-records.md).
type Commitment uint8

const (
	// Uncommitted records are deleted. This is the routine truncation after a leader change.
	Uncommitted Commitment = iota
	// PossiblyCommitted records are set aside for a limited time, without an alarm. They are above the replica's
	// high watermark, but that high watermark may be stale.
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

// handover is a follower's evidence that a leader change was clean. It is held only in memory, so a restarted
// follower has none.
type handover struct {
	// leader is the leader of the follower's epoch, and inSync is whether the follower is in that epoch's ISR.
	leader kafka.BrokerID
	inSync bool
	// source is the last leader that accepted a fetch at the follower's log end, or kafka.NoLeader.
	source kafka.BrokerID
	// led is the epoch that this replica led, with its start offset, if it has not followed another leader since.
	// Otherwise its epoch is kafka.NoEpoch.
	led kafka.EpochOffset
}

var noHandover = handover{leader: kafka.NoLeader, source: kafka.NoLeader, led: kafka.EpochOffset{Epoch: kafka.NoEpoch}}

// Resigned tells a new follower that this replica was the leader until now.
func (f *Follower) Resigned(former *Leader) {
	f.handover.source, f.handover.led = former.self, kafka.EpochOffset{Epoch: former.epoch, Offset: former.epochStart}
}

// Observe records the leader of an epoch and whether the follower is in the ISR, according to the image. If Observe is never called, the follower
// sets aside everything that it truncates.
func (f *Follower) Observe(epoch kafka.LeaderEpoch, leader kafka.BrokerID, inSync bool) {
	if epoch == f.epoch {
		f.handover.leader, f.handover.inSync = leader, inSync
	}
}

// commitment classifies the records that a truncation to an offset removes.
func (f *Follower) commitment(to kafka.Offset, at Position) Commitment {
	h := f.handover
	switch {
	case to >= at.End:
		return Uncommitted
	case to < at.HighWatermark:
		// No evidence of a clean handover outweighs the high watermark.
	case h.led.Epoch != kafka.NoEpoch && h.led.Epoch+1 == f.epoch && to >= h.led.Offset:
		// This replica appended the records as leader and did not acknowledge them. Its direct successor lacks them, so only a later leader that never
		// followed the successor can commit them, and that leader does not count on this replica.
		return Uncommitted
	case h.inSync && h.source != kafka.NoLeader && h.source != h.leader:
		// Another broker was elected and this follower stayed in the ISR, so the election was clean and the new leader
		// has every committed record. A leader that lacks records which it sent itself has lost them.
		return Uncommitted
	}
	return CommitmentFrom(to, at.HighWatermark)
}
