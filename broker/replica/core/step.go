package core

import (
	"cmp"
	"slices"

	"kvorum/internal/invariant"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Event is an input to a Leader.
type Event interface{ leaderEvent() }

// Appended reports that the log has been written to the file system up to End (exclusive). The events of concurrent appends may arrive in any order.
type Appended struct {
	End kafka.Offset
	// Unflushed is the number of offsets before End that wait for the flush that flush.messages requires. Followers may fetch them, but the high watermark
	// stays below them until Flushed.
	Unflushed kafka.Offset
	NowMs     int64
}

// Flushed reports that the log is as durable as flush.messages requires up to End (exclusive).
type Flushed struct {
	End   kafka.Offset
	NowMs int64
}

// FollowerFetched reports that a replica fetched at Offset, and therefore has all records below it. No diverging epoch was found.
type FollowerFetched struct {
	ID kafka.BrokerID
	// BrokerEpoch is the broker epoch in the request, or kafka.NoBrokerEpoch for an older request version.
	BrokerEpoch kafka.BrokerEpoch
	Offset      kafka.Offset
	// LogStart is the follower's log start offset, or kafka.NoOffset if the request omits it.
	LogStart kafka.Offset
	// Full is true if the follower accepts no records because its disk is full. The leader should stop waiting for it.
	Full bool
	// Faulty is true if the follower has a stalled disk or the leader cannot reach it. The controller would remove it from the ISR again.
	Faulty bool
	// FlushMs is how long the follower needs to flush a response.
	FlushMs int64
	NowMs   int64
}

// ImageChanged reports that a new image changed the partition or the brokers of its replicas. Self is still the leader.
type ImageChanged struct {
	State State
	NowMs int64
}

// AlterPartitionResult is the controller's response to a proposal. See Withdrawn for what the shell must do before it delivers the event.
type AlterPartitionResult struct {
	Proposal *Proposal
	Outcome  Outcome
	// PartitionEpoch is the partition epoch in an Accepted response.
	PartitionEpoch kafka.PartitionEpoch
	NowMs          int64
}

// Tick reports the current time. It must be sent at least once per half of LagMaxMs.
type Tick struct{ NowMs int64 }

// EvaluateSample requests an evaluation of the sample that Leader.StartSample has started.
type EvaluateSample struct{ NowMs int64 }

func (EvaluateSample) leaderEvent()       {}
func (Appended) leaderEvent()             {}
func (Flushed) leaderEvent()              {}
func (FollowerFetched) leaderEvent()      {}
func (ImageChanged) leaderEvent()         {}
func (AlterPartitionResult) leaderEvent() {}
func (Tick) leaderEvent()                 {}

// Effects lists what the shell must do after a step, in field order.
type Effects struct {
	// HighWatermarkMoved tells the shell to apply HighWatermark to the log and to wake the requests that wait for it.
	HighWatermarkMoved bool
	// Propose is a proposal to send to the controller, or nil.
	Propose *Proposal
}

// Step applies one event. It does not retain the event. It does not allocate for Appended, or for a FollowerFetched that causes no ISR change.
func (l *Leader) Step(e Event) Effects {
	switch e := e.(type) {
	case Appended:
		l.end, l.flushed = max(l.end, e.End), max(l.flushed, e.End-e.Unflushed)
		return Effects{HighWatermarkMoved: l.advance(e.NowMs)}
	case Flushed:
		l.flushed = max(l.flushed, e.End)
		return Effects{HighWatermarkMoved: l.advance(e.NowMs)}
	case FollowerFetched:
		return l.fetched(e)
	case ImageChanged:
		return l.changed(e)
	case AlterPartitionResult:
		return l.answered(e)
	case Tick:
		return Effects{Propose: l.shrink(e.NowMs)}
	case EvaluateSample:
		return Effects{Propose: l.evaluateSample(e.NowMs)}
	default:
		invariant.Broken("leader received an unknown event") // formatting the event would make every event escape to the heap
		return Effects{}
	}
}

// Admits reports whether a fetch comes from a replica of the partition, and not from an older incarnation of its broker than the one in the image
// (KIP-903). An older incarnation no longer counts as the replica.
func (l *Leader) Admits(id kafka.BrokerID, epoch kafka.BrokerEpoch) bool {
	f := l.follower(id)
	return f != nil && (epoch == kafka.NoBrokerEpoch || f.registered == kafka.NoBrokerEpoch || epoch >= f.registered ||
		planted.Is(planted.IgnoreBrokerEpochs))
}

// Nearest returns the preferred read replica for a consumer at offset, or kafka.NoLeader if there is none (RackAwareReplicaSelector and
// ReplicaManager.findPreferredReadReplica in Apache Kafka). The candidates are the nearby in-sync followers that have the offset. Nearest prefers the
// highest log end offset, then the latest caught-up time, then the highest broker ID. An out-of-sync replica is excluded because it may lag without
// limit, and its consumers would lag with it.
func (l *Leader) Nearest(offset kafka.Offset, near func(kafka.BrokerID) bool) kafka.BrokerID {
	best := newFollower(kafka.NoLeader)
	for _, f := range l.followers {
		if f.end < offset || f.logStart > offset || !l.inISR(f.id) || !near(f.id) {
			continue
		}
		if cmp.Or(cmp.Compare(f.end, best.end), cmp.Compare(f.caughtUpMs, best.caughtUpMs), cmp.Compare(f.id, best.id)) > 0 {
			best = f
		}
	}
	return best.id
}

// Knows reports whether a broker is a follower of the partition.
func (l *Leader) Knows(id kafka.BrokerID) bool { return l.follower(id) != nil }

func (l *Leader) follower(id kafka.BrokerID) *follower {
	for i := range l.followers {
		if l.followers[i].id == id {
			return &l.followers[i]
		}
	}
	return nil
}

func (l *Leader) fetched(e FollowerFetched) Effects {
	f := l.follower(e.ID)
	if f == nil || !l.Admits(e.ID, e.BrokerEpoch) || e.Offset > l.end {
		return Effects{}
	}
	f.fetch(e, l.end)
	l.timeFetch(f, e.NowMs)
	if !l.InMaximalISR(f.id) {
		l.keepOut(f, e)
	}
	var propose *Proposal
	if e.Full {
		propose = l.shrink(e.NowMs)
	} else if !l.heldDown(f, e.NowMs) {
		propose = l.expand(f)
	}
	return Effects{HighWatermarkMoved: l.advance(e.NowMs), Propose: propose}
}

// expand proposes adding a follower to the ISR once it has reached both the high watermark and the start of the leader epoch
// (Partition.maybeExpandIsr in Apache Kafka).
func (l *Leader) expand(f *follower) *Proposal {
	if l.proposal != nil || l.inISR(f.id) || !f.eligible() || f.end < l.highWatermark || f.end < l.epochStart {
		return nil
	}
	f.health.slowSamples = 0 // a follower that is catching up is always slow
	return l.propose(append(slices.Clone(l.isr), f.id))
}

// shrink proposes removing lagging followers from the ISR (Partition.maybeShrinkIsr in Apache Kafka).
func (l *Leader) shrink(nowMs int64) *Proposal {
	if l.proposal != nil || len(l.isr) < 2 {
		return nil
	}
	var stay []kafka.BrokerID
	for _, id := range l.isr {
		f := l.follower(id)
		if id == l.self || (f != nil && f.caughtUp(l.end, nowMs, l.lagMaxMs)) {
			stay = append(stay, id)
		}
	}
	if len(stay) == len(l.isr) || len(stay) == 0 {
		return nil
	}
	return l.propose(stay)
}

func (l *Leader) propose(isr []kafka.BrokerID) *Proposal {
	p := &Proposal{LeaderEpoch: l.epoch, PartitionEpoch: l.partitionEpoch, Old: len(l.isr)}
	for _, id := range isr {
		m := Member{ID: id, Epoch: kafka.NoBrokerEpoch}
		if f := l.follower(id); f != nil {
			// Use the broker epoch of the incarnation that fetched. For a follower that has not fetched since the election, use the epoch of the incarnation
			// that the image has in the ISR.
			if m.Epoch = f.epoch; m.Epoch == kafka.NoBrokerEpoch {
				m.Epoch = f.registered
			}
		}
		p.ISR = append(p.ISR, m)
	}
	l.proposal = p
	return p
}

func (l *Leader) answered(e AlterPartitionResult) Effects {
	if e.Proposal != l.proposal {
		return Effects{} // an image has already decided the proposal
	}
	switch {
	case e.Withdrawn():
		l.proposal = nil
	case e.Outcome == Accepted:
		// The response alone changes nothing, because other brokers may not know the new ISR yet. Only the image decides the proposal.
		if planted.Is(planted.ApplyISRFromResponse) {
			l.isr = l.isr[:0:0]
			for _, m := range l.proposal.ISR {
				l.isr = append(l.isr, m.ID)
			}
			l.proposal = nil
		}
	case e.Outcome == Failed:
		return Effects{Propose: l.proposal}
	}
	return Effects{HighWatermarkMoved: l.advance(e.NowMs)}
}

func (l *Leader) changed(e ImageChanged) Effects {
	s := e.State
	if s.LeaderEpoch < l.epoch || s.PartitionEpoch < l.partitionEpoch {
		return Effects{} // ignore an outdated state
	}
	l.holdDownRemoved(s.ISR, e.NowMs)
	l.applyState(s)
	if s.LeaderEpoch > l.epoch {
		l.epoch, l.epochStart = s.LeaderEpoch, l.end
		l.tailUnknown = false
		for i := range l.followers {
			l.followers[i].resetForEpoch(l.inISR(l.followers[i].id), e.NowMs)
		}
	}
	if l.proposal != nil && l.proposal.DecidedBy(s.LeaderEpoch, s.PartitionEpoch) {
		l.proposal = nil
	}
	l.partitionEpoch = s.PartitionEpoch
	return Effects{HighWatermarkMoved: l.advance(e.NowMs)}
}
