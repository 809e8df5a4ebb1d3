package sim

import (
	"cmp"
	"slices"

	"kvorum/broker/share/core"
	"kvorum/broker/sharestate"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// fates are what is true of the records of a share-partition since its deliveries began anew, by the epoch of the state.
//
// The invariants:
//
//	NoSharedRecordLost    at the end each record was accepted or rejected, or delivered as often as it may be
//	AcceptedOnce          nobody gets a record whose end the group's share coordinator has confirmed, but from a leader
//	                      that was deposed before
//	DeliveriesAreCounted  nobody gets a record more often than it may be delivered, and what was counted and confirmed
//	                      stays counted
//	WhatIsReadWasWritten  a new leader finds what leaders have written, and all of it that was confirmed
//	ShareStartsRise       what lies behind the group stays there, until an admin sets its offsets
//	LateLeadersAreRefused nothing is written by a leader, or with a state, that has had a successor
type fates struct {
	name  kafka.TopicPartition
	state int32
	// begin is where the deliveries begin, passed the largest start that is written for sure, and asked those that may be.
	begin, passed kafka.Offset
	asked         map[kafka.Offset]bool
	begun         bool // the share coordinator has confirmed the begin
	of            []fate
}

// fate is that of a record.
type fate struct {
	accepted, rejected, dead bool
	most                     int16 // deliveries that somebody was told
	// done is the leader epoch in which its end was confirmed, and counted are the deliveries that were in countedIn.
	done, countedIn kafka.LeaderEpoch
	counted         int16
}

// never is no leader epoch, and later than all.
const never = kafka.LeaderEpoch(1 << 30)

func (f *fates) at(offset kafka.Offset) *fate {
	for kafka.Offset(len(f.of)) <= offset {
		f.of = append(f.of, fate{done: never, countedIn: never})
	}
	return &f.of[offset]
}

// each goes through the records of a range.
func (f *fates) each(r core.Range, do func(kafka.Offset, *fate)) {
	for at := r.First; at <= r.Last; at++ {
		do(at, f.at(at))
	}
}

func (f *fates) buried(r core.Range) { f.each(r, func(_ kafka.Offset, o *fate) { o.dead = true }) }

// fates finds those of a share-partition; a state that nobody has begun is none.
func (s *shares) fates(w *World, name kafka.TopicPartition, state int32) *fates {
	for _, f := range s.eras {
		if f.name == name && f.state == state {
			return f
		}
	}
	w.fail("WhatIsReadWasWritten", "%s has state %d, which nobody has begun", name, state)
	return nil
}

// newest is the state that was begun last.
func (s *shares) newest(name kafka.TopicPartition) *fates {
	for _, f := range slices.Backward(s.eras) {
		if f.name == name {
			return f
		}
	}
	return nil
}

// given checks what a member gets.
func (s *shares) given(by *sharePartition, given []core.Delivery) {
	w, name := by.w, by.p.name
	for _, d := range given {
		by.fates.each(d.Range, func(at kafka.Offset, f *fate) {
			switch e, ok := w.truth.logs[name].find(at); {
			case !ok:
				w.fail("ConsistentRead", "broker %d gives offset %d of %s to a share group, which is not committed", by.p.b.id, at, name)
			case e.stamp.end != undecided, s.committed && w.transactions.ledger.decided[e.stamp.number] == aborted:
				w.fail("ConsistentRead", "broker %d gives offset %d of %s to a share group, which is of %v", by.p.b.id, at, name, e)
			case f.done <= by.epoch:
				w.fail("AcceptedOnce", "broker %d, the leader in epoch %d, gives offset %d of %s for the %d. time, "+
					"and its end was confirmed in epoch %d",
					by.p.b.id, by.epoch, at, name, d.Count, f.done)
			case d.Count > s.rules.MaxDeliveries, f.countedIn <= by.epoch && d.Count <= f.counted:
				w.fail("DeliveriesAreCounted", "broker %d, the leader in epoch %d, gives offset %d of %s for the %d. time; "+
					"%d were confirmed in epoch %d",
					by.p.b.id, by.epoch, at, name, d.Count, f.counted, f.countedIn)
			}
			f.most = max(f.most, d.Count)
		})
	}
}

// find returns the batch that has an offset, if that is committed.
func (l *committedLog) find(at kafka.Offset) (entry, bool) {
	i, _ := slices.BinarySearchFunc(l.batches, at, func(b entry, at kafka.Offset) int { return cmp.Compare(b.end-1, at) })
	if i == len(l.batches) {
		return entry{}, false
	}
	return l.batches[i], true
}

// decided checks what a share coordinator answers.
func (s *shares) decided(to *broker, q *sharestate.Question, a *sharestate.Answer) {
	if a.Err != nil {
		switch errors.CodeOf(a.Err) {
		case errors.FencedLeaderEpoch:
			to.w.event("late leader refused by a share coordinator")
		case errors.FencedStateEpoch:
			to.w.event("late share state refused")
		}
		return
	}
	name, deposed := s.nameOf(q.Partition), to.keeper == nil || to.keeper.deposed()
	newest := s.newest(name)
	switch q.Verb {
	case sharestate.Initialize:
		s.fates(to.w, name, q.StateEpoch).begun = true // A late response may be for an earlier state.
	case sharestate.Write: // who is deposed may only answer late
		epoch, late := kafka.LeaderEpoch(q.LeaderEpoch), q.StateEpoch < newest.state && newest.begun
		if !deposed && (late || epoch < s.leaders[q.Partition]) {
			to.w.fail("LateLeadersAreRefused", "broker %d has stored what the leader in epoch %d says of state %d of %s; "+
				"epoch %d and state %d have begun",
				to.id, epoch, q.StateEpoch, name, s.leaders[q.Partition], newest.state)
		}
		f := s.fates(to.w, name, q.StateEpoch)
		f.passed = max(f.passed, q.Start)
	case sharestate.Read:
		s.leaders[q.Partition] = max(s.leaders[q.Partition], kafka.LeaderEpoch(q.LeaderEpoch))
		if !deposed {
			s.read(to, name, a)
		}
	}
}

// read checks what a coordinator tells a leader.
func (s *shares) read(by *broker, name kafka.TopicPartition, a *sharestate.Answer) {
	w, f := by.w, s.fates(by.w, name, a.StateEpoch)
	if a.Start < f.passed {
		w.fail("ShareStartsRise", "broker %d says that %s begins at %d, and %d was written", by.id, name, a.Start, f.passed)
	}
	if a.Start != f.begin && !f.asked[a.Start] {
		w.fail("WhatIsReadWasWritten", "broker %d says that %s begins at %d, which nobody has written", by.id, name, a.Start)
	}
	known := map[kafka.Offset]sharestate.Batch{}
	for _, b := range a.Batches {
		f.each(core.Range{First: max(b.First, a.Start), Last: b.Last}, func(at kafka.Offset, o *fate) {
			known[at] = b
			if b.Deliveries > o.most && !s.hidden(w, name, at) {
				w.fail("WhatIsReadWasWritten", "broker %d says that offset %d of %s was delivered %d times, and %d is the most that was told",
					by.id, at, name, b.Deliveries, o.most)
			}
			if core.State(b.State) != core.Available && !s.over(o) && !s.hidden(w, name, at) {
				w.fail("WhatIsReadWasWritten", "broker %d says that offset %d of %s is in state %d, which nobody has said", by.id, at, name, b.State)
			}
		})
	}
	for at := max(a.Start, 0); at < kafka.Offset(len(f.of)); at++ {
		o, b := f.of[at], known[at]
		if o.done != never && core.State(b.State) == core.Available || o.countedIn != never && b.Deliveries < o.counted {
			w.fail("WhatIsReadWasWritten", "broker %d says that offset %d of %s is in state %d after %d deliveries; its end was confirmed: %t, "+
				"and %d deliveries", by.id, at, name, b.State, b.Deliveries, o.done != never, o.counted)
		}
	}
}

// over reports whether a record may be done with.
func (s *shares) over(f *fate) bool {
	return f.accepted || f.rejected || f.most >= s.rules.MaxDeliveries
}

// hidden reports whether a group is not shown an offset: there is no record for it.
func (s *shares) hidden(w *World, name kafka.TopicPartition, at kafka.Offset) bool {
	e, ok := w.truth.logs[name].find(at)
	return ok && (e.stamp.end != undecided || s.committed && w.transactions.ledger.decided[e.stamp.number] == aborted)
}

// compareShares checks at the end that every record has had its turn.
func (w *World) compareShares() {
	s := w.shares
	for _, name := range sharedNames() {
		f := s.newest(name)
		for at := max(f.begin, 0); at < w.truth.logs[name].end; at++ {
			o := f.at(at)
			if s.hidden(w, name, at) {
				continue
			}
			if !s.over(o) {
				w.fail("NoSharedRecordLost", "the group is done with offset %d of %s, which was delivered %d times, "+
					"and is neither accepted nor rejected", at, name, o.most)
			}
			if s.rules.DeadLetters && !o.accepted && !o.dead {
				w.fail("NoSharedRecordLost", "offset %d of %s was given up, and is no dead letter", at, name)
			}
		}
	}
}
