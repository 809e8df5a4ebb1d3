package core

import (
	"slices"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

// A replica that no range repair can fix is repaired with a copy of its leader's log, which is built alongside the local log and replaces it when complete.
// The invariant at every moment is that the log this broker exposes lacks no record that may have been committed because this replica had it. The
// controllers may elect the replica, from the ISR or the ELR (KIP-966), without checking its current state.

// RepairMethod is the method by which a corrupt replica is repaired.
type RepairMethod uint8

const (
	// NoRepair means that there is nothing to repair, or no leader to repair from.
	NoRepair RepairMethod = iota
	// CopyAsConsumer means that the corrupt log keeps following its leader and stays in sync. The copy fetches the committed records as a consumer, so that the
	// leader does not mistake the copy's end for the replica's. The records after that are taken from the corrupt log itself (TailFits).
	//
	// The copy then has every record of the log that has not diverged. Anything that relied on the log can therefore rely on the copy, whether the replica is
	// in the ISR, in the ELR or in neither.
	//
	// A stale log appends nothing, so it stays out of sync until the copy has replaced it.
	CopyAsConsumer
	// CopyAsReplica means that the log cannot be opened, so it cannot follow. The copy fetches as the replica (see RepairProgress).
	CopyAsReplica
)

// RepairState is the known state of a replica that may need repair.
type RepairState struct {
	// Unconfirmed is true if no live quorum has confirmed the image since the broker started. The image may then name a leader that was deposed long
	// ago.
	Unconfirmed bool
	// Self is this broker. Leader is the partition's leader, or kafka.NoLeader.
	Self, Leader kafka.BrokerID
	// Closed is true if the log cannot be opened.
	Closed bool
	// Corrupt is true if the log has such corruption, and From is an offset at or before the first affected record. Records at or above HighWatermark need no
	// repair, because they are not known to be committed and may still be truncated.
	Corrupt             bool
	From, HighWatermark kafka.Offset
	// TruncationPending is true if the corruption prevents a truncation, so that the high watermark cannot advance.
	TruncationPending bool
	// CopyExists is true if a repair copy exists, which shows that a repair was needed.
	CopyExists bool
	// LacksPrefix is true if the earliest records were only in remote storage when the topic stopped being tiered.
	LacksPrefix bool
	// MissesPrefix is true if another replica retains records below the log start offset. Stale is true if the log may have missed a purge.
	MissesPrefix, Stale bool
}

// OnlyLacksPrefix reports whether the missing prefix is the only defect of the replica.
func (a RepairState) OnlyLacksPrefix() bool { return a.LacksPrefix && !a.Corrupt }

// Method returns the repair method to use.
func (a RepairState) Method() RepairMethod {
	switch {
	case a.Unconfirmed, a.Leader < 0, a.Leader == a.Self:
		return NoRepair
	case a.Closed:
		return CopyAsReplica
	case a.CopyExists, a.Corrupt && (a.From < a.HighWatermark || a.TruncationPending), a.LacksPrefix, a.MissesPrefix, a.Stale:
		return CopyAsConsumer
	default:
		return NoRepair
	}
}

// CorruptLeader describes a leader whose range repair has failed.
type CorruptLeader struct {
	// NeedsCopy is true if the log must be replaced.
	NeedsCopy bool
	// Stalled is true if the corruption blocks an in-sync follower, so that nothing can be committed.
	Stalled bool
	// LacksSnapshot is true if the restore of the producer snapshot from the bucket has failed. The records are intact, so the replica stays in the ISR.
	LacksSnapshot bool
	// Resigned is true if a recent resignation has not led to a repair. Corrupt replicas would otherwise pass the leadership back and forth.
	Resigned    bool
	ISR, MinISR int
}

// Resignation is the way in which a corrupt leader gives up its leadership.
type Resignation uint8

const (
	// KeepLeading means that the leader stays.
	KeepLeading Resignation = iota
	// LeaveISR also keeps the replica from being elected again before it has been repaired.
	LeaveISR
	// HandOver leaves the ISR unchanged.
	HandOver
	// HandOverOrLeaveISR falls back to LeaveISR if the controller does not support handovers, or finds no healthy successor.
	HandOverOrLeaveISR
)

// Resignation returns what the leader must do.
func (c CorruptLeader) Resignation() Resignation {
	switch {
	case c.ISR <= 1, !c.Stalled && (!c.NeedsCopy && !c.LacksSnapshot || c.Resigned):
		return KeepLeading
	case c.ISR > c.MinISR && (c.NeedsCopy || c.Stalled):
		return LeaveISR
	case c.Stalled:
		return HandOverOrLeaveISR
	}
	return HandOver
}

// AwaitsPrefixHolder reports whether a replica that has resigned at a log start offset must remain ineligible for elections, although its leader cannot supply
// the prefix. Two such replicas would otherwise pass the leadership back and forth, and never to the in-sync replica that has the records. resignedAt is 0 if
// the replica has not resigned.
func AwaitsPrefixHolder(self kafka.BrokerID, resignedAt kafka.Offset, s deletion.State, isr []kafka.BrokerID) bool {
	others := len(isr)
	if slices.Contains(isr, self) {
		others--
	}
	return resignedAt > 0 && s.Start >= resignedAt && s.InDoubt() && others > 1
}

// TailFits reports whether the records that a log has beyond the end of a copy continue that copy. own is the epoch of the log's last record before
// that end. Two logs that have the same epoch at an offset are identical up to that offset (KIP-101).
func TailFits(copied Position, own kafka.LeaderEpoch) bool {
	return own != kafka.NoEpoch && own == copied.LastEpoch
}

// RepairProgress decides when a copy that is fetched in place of a log may be exposed as the replica's log. It is valid for one leader epoch.
//
// The content of the old log is unknown, and the leader may still rely on it, because a broker can restart before its absence is noticed. The copy
// therefore first fetches as the replica. From then on, the leader treats the copy's end as the replica's end, and no longer advances the high
// watermark based on the old log. Everything committed by then is below the leader's log end offset at any later time, so a copy that reaches that
// offset has all of it.
//
// A record that is committed later is either committed through this replica's fetches, and is then in the copy, or is committed without this replica,
// by an ISR that excludes it and has at least min.insync.replicas members. In the second case the ELR is empty. The copy may therefore replace the
// log whether the replica is in the ISR, in the ELR or in neither. A deposed leader does not change this, because its successor commits nothing based
// on a replica that has not fetched from it.
type RepairProgress struct {
	fetched, endKnown bool
	leaderEnd         kafka.Offset
}

// Fetched records that the leader has responded to a replica fetch from the end of the copy.
func (m *RepairProgress) Fetched() { m.fetched = true }

// LeaderEnd records the leader's log end offset. The offset is meaningless if it was requested before Fetched was called.
func (m *RepairProgress) LeaderEnd(end kafka.Offset) {
	if m.fetched {
		m.endKnown, m.leaderEnd = true, end
	}
}

// NeedsLeaderEnd reports whether the leader's log end offset should be requested now.
func (m *RepairProgress) NeedsLeaderEnd() bool { return m.fetched && !m.endKnown }

// Complete reports whether a copy with the given log end offset may be exposed.
func (m *RepairProgress) Complete(end kafka.Offset) bool { return m.endKnown && end >= m.leaderEnd }
