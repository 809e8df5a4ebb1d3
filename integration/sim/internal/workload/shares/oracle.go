package shares

import (
	"slices"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/share/core"
	"kvorum/integration/sim/internal/history"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// shareModel is the oracle's model of a share-partition's records during one state epoch.
//
// Invariants:
//
//	NoSharedRecordLost       by the end, each record was accepted, rejected or delivered the maximum number of times
//	AcceptedOnce             a record whose terminal state the share coordinator has confirmed is never
//	                         delivered again, except by a leader that was deposed earlier
//	DeliveriesAreCounted     no record exceeds the delivery count limit, and a confirmed delivery count never decreases
//	ShareStateMatchesWrites  a new leader reads only state that leaders have written, including every confirmed write
//	ShareStartsRise          the start offset never decreases unless an admin resets the offsets
//	StaleShareWritesFenced   no write with a stale leader epoch or state epoch is stored
type shareModel struct {
	name  kafka.TopicPartition
	state int32
	// begin is the initial start offset, passed is the highest start offset known to be written, and requested holds the start offsets that may have
	// been written.
	begin, passed kafka.Offset
	requested     map[kafka.Offset]bool
	initialized   bool // whether the share coordinator has confirmed the initialization
	of            []recordModel
}

// recordModel is the oracle's model of one record.
type recordModel struct {
	accepted, rejected, dead bool
	maxCount                 int16 // the highest delivery count returned to a member
	// done is the leader epoch in which the terminal state was confirmed. counted is the delivery count that was confirmed in leader epoch countedIn.
	done, countedIn kafka.LeaderEpoch
	counted         int16
}

// never is a sentinel that is later than every leader epoch.
const never = kafka.LeaderEpoch(1 << 30)

func (f *shareModel) at(offset kafka.Offset) *recordModel {
	for kafka.Offset(len(f.of)) <= offset {
		f.of = append(f.of, recordModel{done: never, countedIn: never})
	}
	return &f.of[offset]
}

// each calls do for each record in a range.
func (f *shareModel) each(r core.Range, do func(kafka.Offset, *recordModel)) {
	for at := r.First; at <= r.Last; at++ {
		do(at, f.at(at))
	}
}

func (f *shareModel) deadLettered(r core.Range) {
	f.each(r, func(_ kafka.Offset, o *recordModel) { o.dead = true })
}

// shareModel returns the model of a share-partition in a state epoch. It fails the run if that epoch was never initialized.
func (w *Workload) shareModel(name kafka.TopicPartition, state int32) *shareModel {
	for _, f := range w.models {
		if f.name == name && f.state == state {
			return f
		}
	}
	w.Failf("ShareStateMatchesWrites", "%s has state epoch %d, which was never initialized", name, state)
	return nil
}

// latest returns the model of the latest state epoch.
func (w *Workload) latest(name kafka.TopicPartition) *shareModel {
	for _, f := range slices.Backward(w.models) {
		if f.name == name {
			return f
		}
	}
	return nil
}

// checkDelivered checks the records that a member receives.
func (w *Workload) checkDelivered(by *sharePartition, given []core.Delivery) {
	name := by.p.Name
	for _, d := range given {
		by.shareModel.each(d.Range, func(at kafka.Offset, f *recordModel) {
			switch e, ok := w.Committed(name).Find(at); {
			case !ok:
				w.Failf("ConsistentRead", "broker %d delivered uncommitted offset %d of %s to a share group", by.b.ID, at, name)
			case e.Stamp.Outcome != history.Undecided, w.committed && w.transactions.Outcome(e.Stamp.Number) == history.Aborted:
				w.Failf("ConsistentRead", "broker %d delivered offset %d of %s to a share group, but it is a marker or aborted: %v", by.b.ID, at, name, e)
			case f.done <= by.epoch:
				w.Failf("AcceptedOnce", "broker %d (leader epoch %d) delivered offset %d of %s with delivery count %d, but its terminal state was confirmed in epoch %d",
					by.b.ID, by.epoch, at, name, d.Count, f.done)
			case d.Count > w.rules.MaxDeliveries, f.countedIn <= by.epoch && d.Count <= f.counted:
				w.Failf("DeliveriesAreCounted", "broker %d (leader epoch %d) delivered offset %d of %s with delivery count %d; count %d was confirmed in epoch %d",
					by.b.ID, by.epoch, at, name, d.Count, f.counted, f.countedIn)
			}
			f.maxCount = max(f.maxCount, d.Count)
		})
	}
}

// decided checks a share coordinator's response.
func (w *Workload) decided(to *broker, q *sharestate.Op, a *sharestate.Result) {
	if a.Err != nil {
		switch errcode.CodeOf(a.Err) {
		case errcode.FencedLeaderEpoch:
			w.Event("share coordinator fenced a leader epoch")
		case errcode.FencedStateEpoch:
			w.Event("share coordinator fenced a state epoch")
		}
		return
	}
	name, deposed := w.nameOf(q.Partition), to.coordinator == nil || to.coordinator.log.Deposed()
	latest := w.latest(name)
	switch q.Type {
	case sharestate.Initialize:
		w.shareModel(name, q.StateEpoch).initialized = true // a late response may be for an earlier state epoch
	case sharestate.Write: // a deposed coordinator may just be responding late
		epoch, late := kafka.LeaderEpoch(q.LeaderEpoch), q.StateEpoch < latest.state && latest.initialized
		if !deposed && (late || epoch < w.leaders[q.Partition]) {
			w.Failf("StaleShareWritesFenced",
				"broker %d stored a write from leader epoch %d with state epoch %d for %s, but leader epoch %d and state epoch %d have started",
				to.ID, epoch, q.StateEpoch, name, w.leaders[q.Partition], latest.state)
		}
		f := w.shareModel(name, q.StateEpoch)
		f.passed = max(f.passed, q.Start)
	case sharestate.Read:
		w.leaders[q.Partition] = max(w.leaders[q.Partition], kafka.LeaderEpoch(q.LeaderEpoch))
		if !deposed {
			w.read(to, name, a)
		}
	}
}

// read checks the state that a coordinator returns to a leader.
func (w *Workload) read(by *broker, name kafka.TopicPartition, a *sharestate.Result) {
	f := w.shareModel(name, a.StateEpoch)
	if a.Start < f.passed {
		w.Failf("ShareStartsRise", "broker %d reports that %s starts at offset %d, but %d was written", by.ID, name, a.Start, f.passed)
	}
	if a.Start != f.begin && !f.requested[a.Start] {
		w.Failf("ShareStateMatchesWrites", "broker %d reports that %s starts at offset %d, which was never written", by.ID, name, a.Start)
	}
	known := map[kafka.Offset]sharestate.Batch{}
	for _, b := range a.Batches {
		f.each(core.Range{First: max(b.First, a.Start), Last: b.Last}, func(at kafka.Offset, o *recordModel) {
			known[at] = b
			if b.Deliveries > o.maxCount && !w.hidden(name, at) {
				w.Failf("ShareStateMatchesWrites", "broker %d reports that offset %d of %s was delivered %d times, but members saw at most %d deliveries",
					by.ID, at, name, b.Deliveries, o.maxCount)
			}
			if core.State(b.State) != core.Available && !w.mayBeTerminal(o) && !w.hidden(name, at) {
				w.Failf("ShareStateMatchesWrites", "broker %d reports that offset %d of %s is in state %d, which no acknowledgement explains", by.ID, at, name, b.State)
			}
		})
	}
	for at := max(a.Start, 0); at < kafka.Offset(len(f.of)); at++ {
		o, b := f.of[at], known[at]
		if o.done != never && core.State(b.State) == core.Available || o.countedIn != never && b.Deliveries < o.counted {
			w.Failf("ShareStateMatchesWrites",
				"broker %d reports that offset %d of %s is in state %d after %d deliveries, but terminal=%t and %d deliveries were confirmed",
				by.ID, at, name, b.State, b.Deliveries, o.done != never, o.counted)
		}
	}
}

// mayBeTerminal reports whether a record may be in a terminal state.
func (w *Workload) mayBeTerminal(f *recordModel) bool {
	return f.accepted || f.rejected || f.maxCount >= w.rules.MaxDeliveries
}

// hidden reports whether an offset is invisible to the group, because it is a marker or belongs to an aborted transaction.
func (w *Workload) hidden(name kafka.TopicPartition, at kafka.Offset) bool {
	e, ok := w.Committed(name).Find(at)
	return ok && (e.Stamp.Outcome != history.Undecided || w.committed && w.transactions.Outcome(e.Stamp.Number) == history.Aborted)
}

// Check checks at the end of a run that every record was processed.
func (w *Workload) Check() {
	for _, name := range sharedNames() {
		f := w.latest(name)
		for at := max(f.begin, 0); at < w.Committed(name).End; at++ {
			o := f.at(at)
			if w.hidden(name, at) {
				continue
			}
			if !w.mayBeTerminal(o) {
				w.Failf("NoSharedRecordLost", "the group has moved past offset %d of %s, which was delivered %d times and neither accepted nor rejected", at, name,
					o.maxCount)
			}
			if w.rules.DeadLetters && !o.accepted && !o.dead {
				w.Failf("NoSharedRecordLost", "offset %d of %s was archived without being written to the dead-letter topic", at, name)
			}
		}
	}
}
