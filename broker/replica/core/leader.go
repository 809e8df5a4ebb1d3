package core

import (
	"slices"

	"kvorum/internal/invariant"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Leader holds the state and makes the decisions of a partition's leader across consecutive leader epochs (the leader side of Apache Kafka's
// Partition). It follows Apache Kafka's rules, and always applies the strict min ISR rule of KIP-966:
//
//   - The high watermark never decreases. It does not advance while the ISR in the image is smaller than the effective min.insync.replicas.
//   - The high watermark waits for every member of the maximal ISR, which is the ISR in the image plus the members of any proposal that the image has
//     not decided yet.
//   - The high watermark also waits for followers that are caught up and about to join the ISR.
//   - The high watermark waits for the leader's own flush, if flush.messages requires one.
//
// A Leader is not safe for concurrent use.
type Leader struct {
	self     kafka.BrokerID
	lagMaxMs int64
	slowMs   int64
	rack     string

	epoch          kafka.LeaderEpoch
	epochStart     kafka.Offset
	partitionEpoch kafka.PartitionEpoch
	replicas       int
	skipEnd        kafka.Offset     // see AllowSkip
	adding         int              // replicas being added by a reassignment
	isr            []kafka.BrokerID // from the image
	minISR         int              // effective value: at most the number of replicas

	end, highWatermark kafka.Offset
	flushed            kafka.Offset // see Flushed
	followers          []follower

	proposal *Proposal // sent to the controller but not decided in the image; nil if none
	sample   latencySample
	// tailUnknown is true while a follower may have records of this epoch that the leader has lost. See Writable.
	tailUnknown bool
}

// LeaderOptions holds the initial state of a Leader.
type LeaderOptions struct {
	Self kafka.BrokerID
	// LagMaxMs is replica.lag.time.max.ms.
	LagMaxMs int64
	// SlowFollowerMs is kvorum.replica.slow.follower.ms. If it is 0, slow followers stay in the ISR.
	SlowFollowerMs int64
	// State is the partition's state in the image. Its leader must be Self.
	State State
	// End is the log end offset, at which the leader epoch of State starts. No flush may be due.
	End kafka.Offset
	// HighWatermark is the log's high watermark, which may be far behind.
	HighWatermark kafka.Offset
	// Proposed is an ISR expansion that an earlier process of this broker proposed in the same leader epoch and that State does not decide, or nil. Its
	// members may be in the ISR by now, so the high watermark waits for them, and the leader proposes it again to learn the outcome.
	Proposed *Proposal
	NowMs    int64
}

// State is the state of one partition in an image.
type State struct {
	LeaderEpoch    kafka.LeaderEpoch
	PartitionEpoch kafka.PartitionEpoch
	// Replicas lists all replicas, including the leader.
	Replicas []Replica
	ISR      []kafka.BrokerID
	// Adding is the number of replicas that a reassignment in progress is adding.
	Adding int
	// MinISR is the topic's configured min.insync.replicas.
	MinISR int
	// Interim is true if a previous process of this broker may have led in this epoch, and may have lost records that it had not flushed yet.
	Interim bool
}

// Replica is one replica with its broker's registration state.
type Replica struct {
	ID kafka.BrokerID
	// Epoch is the broker epoch, or kafka.NoBrokerEpoch if the broker is not registered.
	Epoch kafka.BrokerEpoch
	// Active is true if the broker is neither fenced nor shutting down.
	Active bool
	// FastFailover is true if the broker may be removed from the ISR before LagMaxMs has passed.
	FastFailover bool
	// Rack is broker.rack, or empty.
	Rack string
}

// Proposal is an ISR change that the leader requests from the controller (AlterPartition).
type Proposal struct {
	LeaderEpoch    kafka.LeaderEpoch
	PartitionEpoch kafka.PartitionEpoch // the partition epoch on which the change is based
	ISR            []Member
	// Old is the size of the ISR before the change.
	Old int
}

// Member is a member of a proposed ISR, with its broker epoch as known to the leader (KIP-903).
type Member struct {
	ID    kafka.BrokerID
	Epoch kafka.BrokerEpoch
}

// Has reports whether a broker is in the proposed ISR.
func (p *Proposal) Has(id kafka.BrokerID) bool {
	return slices.ContainsFunc(p.ISR, func(m Member) bool { return m.ID == id })
}

// Expands reports whether the proposal expands the ISR. Such a proposal must be durable before it is sent. See LeaderOptions.Proposed.
func (p *Proposal) Expands() bool { return len(p.ISR) > p.Old }

// DecidedBy reports whether an image with these epochs decides the proposal, which is then either in the image or can no longer be applied.
func (p *Proposal) DecidedBy(leader kafka.LeaderEpoch, partition kafka.PartitionEpoch) bool {
	return leader > p.LeaderEpoch || partition > p.PartitionEpoch
}

// NewLeader starts a leader epoch. It also returns the effects to carry out immediately.
func NewLeader(o LeaderOptions) (*Leader, Effects) {
	l := &Leader{
		self: o.Self, lagMaxMs: o.LagMaxMs, slowMs: o.SlowFollowerMs,
		epoch: o.State.LeaderEpoch, epochStart: o.End, partitionEpoch: o.State.PartitionEpoch,
		end: o.End, flushed: o.End, highWatermark: o.HighWatermark, tailUnknown: o.State.Interim,
	}
	invariant.Check(o.HighWatermark <= o.End, "high watermark %d is greater than log end offset %d", o.HighWatermark, o.End)
	l.applyState(o.State)
	if o.Proposed != nil && !o.Proposed.DecidedBy(l.epoch, l.partitionEpoch) && !planted.Is(planted.ForgetJournal) {
		l.proposal = o.Proposed
	}
	for i := range l.followers {
		l.followers[i].resetForEpoch(l.inISR(l.followers[i].id), o.NowMs)
	}
	return l, Effects{HighWatermarkMoved: l.advance(o.NowMs), Propose: l.proposal}
}

// applyState copies s into the leader. Followers that remain replicas keep their fetch state.
func (l *Leader) applyState(s State) {
	l.isr = append(l.isr[:0:0], s.ISR...)
	l.replicas, l.adding = len(s.Replicas), s.Adding
	l.minISR = max(1, min(s.MinISR, l.replicas))
	old := l.followers
	l.followers = make([]follower, 0, max(0, len(s.Replicas)-1))
	for _, r := range s.Replicas {
		if r.ID == l.self {
			l.rack = r.Rack
			continue
		}
		f := newFollower(r.ID)
		if i := slices.IndexFunc(old, func(f follower) bool { return f.id == r.ID }); i >= 0 {
			f = old[i]
		}
		if f.registered != r.Epoch || !f.active || !r.Active {
			f.health = followerHealth{} // a broker that was fenced or restarted rejoins as soon as it has caught up
		}
		f.registered, f.active, f.fastFailover, f.rack = r.Epoch, r.Active, r.FastFailover, r.Rack
		l.followers = append(l.followers, f)
	}
}

// Epoch returns the leader epoch.
func (l *Leader) Epoch() kafka.LeaderEpoch { return l.epoch }

// EpochStart returns the log end offset at which the leader epoch started.
func (l *Leader) EpochStart() kafka.Offset { return l.epochStart }

// HighWatermark returns the offset below which every record is committed.
func (l *Leader) HighWatermark() kafka.Offset { return l.highWatermark }

// End returns the log end offset.
func (l *Leader) End() kafka.Offset { return l.end }

// ISR returns the ISR in the image. The caller must not modify it.
func (l *Leader) ISR() []kafka.BrokerID { return l.isr }

// EffectiveMinISR returns min.insync.replicas, capped at the number of replicas.
func (l *Leader) EffectiveMinISR() int { return l.minISR }

// UnderMinISR reports whether the ISR is smaller than the effective min.insync.replicas. If so, acks=all writes must be rejected and the high
// watermark does not advance.
func (l *Leader) UnderMinISR() bool { return len(l.isr) < l.minISR }

// AtMinISR reports whether one more failure would put the partition below min.insync.replicas.
func (l *Leader) AtMinISR() bool { return len(l.isr) == l.minISR }

// UnderReplicated reports whether the ISR is smaller than the number of replicas. It excludes the replicas that a reassignment is adding, because a
// reassignment is not a failure (Partition.isUnderReplicated in Apache Kafka).
func (l *Leader) UnderReplicated() bool { return len(l.isr) < l.replicas-l.adding }

// Idle reports whether a follower is in sync and has every record, and all records are committed. Until the next Appended or ImageChanged, another
// fetch at the same offset then changes nothing except the follower's last caught-up time.
func (l *Leader) Idle(id kafka.BrokerID) bool {
	f := l.follower(id)
	return f != nil && l.inISR(id) && f.end == l.end && l.highWatermark == l.end
}

// Converged reports whether every replica that a clean election can choose has exactly the leader's records. The high watermark does not show that, because a
// follower that has not fetched in this epoch may have further records of an earlier leader.
func (l *Leader) Converged() bool {
	return !l.UnderMinISR() && l.highWatermark == l.end &&
		!slices.ContainsFunc(l.followers, func(f follower) bool { return l.InMaximalISR(f.id) && f.end != l.end })
}

// InMaximalISR reports whether a broker is in the ISR or, for all this broker knows, may already have been added. The high watermark waits for such a
// broker.
func (l *Leader) InMaximalISR(id kafka.BrokerID) bool {
	return l.inISR(id) || (l.proposal != nil && l.proposal.Has(id) && !planted.Is(planted.ForgetProposedISR))
}

// Proposed returns the ISR change that the image has not decided yet, or nil if there is none.
func (l *Leader) Proposed() *Proposal { return l.proposal }

func (l *Leader) inISR(id kafka.BrokerID) bool { return slices.Contains(l.isr, id) }

// awaits reports whether the high watermark waits for a follower.
func (l *Leader) awaits(f *follower, nowMs int64) bool {
	return l.InMaximalISR(f.id) || f.eligible() && !l.heldDown(f, nowMs) && f.caughtUp(l.end, nowMs, min(l.lagMaxMs, f.rejoinLagMs()))
}

// AwaitsAfter reports whether the high watermark waits for a follower once its fetch has been recorded. Delaying that fetch would delay commits.
func (l *Leader) AwaitsAfter(e FollowerFetched) bool {
	f := l.follower(e.ID)
	if f == nil {
		return false
	}
	after := *f
	after.fetch(e, l.end)
	return l.awaits(&after, e.NowMs)
}

// advance moves the high watermark as far as the rules allow.
func (l *Leader) advance(nowMs int64) bool {
	if l.UnderMinISR() && !planted.Is(planted.CommitUnderMinISR) {
		return false
	}
	to := min(l.end, l.flushed)
	if planted.Is(planted.WALCommitBeforeFlush) {
		to = l.end
	}
	for i := range l.followers {
		f := &l.followers[i]
		if f.end < to && l.awaits(f, nowMs) {
			to = f.end
		}
	}
	if to <= l.highWatermark {
		return false
	}
	l.highWatermark = to
	return true
}

// LowWatermark returns the offset below which no live replica has records (Partition.lowWatermarkIfLeader in Apache Kafka). This is the minimum of
// logStart, the leader's log start offset, and the log start offsets of the followers on active brokers. It is kafka.NoOffset while any of them is
// unknown.
func (l *Leader) LowWatermark(logStart kafka.Offset) kafka.Offset {
	for i := range l.followers {
		if f := &l.followers[i]; f.active {
			logStart = min(logStart, f.logStart)
		}
	}
	return logStart
}

// LowestStart is like LowWatermark, but includes the followers whose brokers are down.
func (l *Leader) LowestStart(logStart kafka.Offset) kafka.Offset {
	for i := range l.followers {
		logStart = min(logStart, l.followers[i].logStart)
	}
	return logStart
}

// PrefixHolder returns an in-sync follower that has records below the leader's log start offset. It returns kafka.NoLeader if there is none, or if the
// partition would reject writes without the leader.
func (l *Leader) PrefixHolder(logStart kafka.Offset) kafka.BrokerID {
	for i := range l.followers {
		if f := &l.followers[i]; len(l.isr) > l.minISR && l.inISR(f.id) && 0 <= f.logStart && f.logStart < logStart {
			return f.id
		}
	}
	return kafka.NoLeader
}
