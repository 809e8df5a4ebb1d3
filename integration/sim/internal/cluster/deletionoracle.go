package cluster

import (
	"fmt"
	"slices"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/integration/sim/internal/removals"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// deletions is the state of a run in which records are removed. Package removals is its oracle, and this file decides when to consult it.
type deletions struct {
	*removals.Ledger
	away bool // whether a broker is on a long absence
	// damagedBelow holds the highest log start offset that a fault has given to the faulty broker. A new log that copies from that broker starts there too.
	damagedBelow map[kafka.TopicPartition]kafka.Offset
	// leftBelow holds the highest end offset of a log that a follower has set aside to continue at such an offset, or that a reassignment has removed.
	leftBelow map[kafka.TopicPartition]kafka.Offset

	// forking is true until ForkAfterDeletion has ended, and quiet while it pauses the producers. forks holds the offsets from which it has lost records.
	forking, quiet bool
	forks          map[kafka.TopicPartition]kafka.Offset
}

func newDeletions(w *World) *deletions {
	w.StartAt(deletionEpochMs)
	return &deletions{
		Ledger: removals.New(w.Scheduler, DataPartitions()), forking: w.Plan.Deletion.Fork,
		damagedBelow: map[kafka.TopicPartition]kafka.Offset{}, leftBelow: map[kafka.TopicPartition]kafka.Offset{},
		forks: map[kafka.TopicPartition]kafka.Offset{},
	}
}

// audit checks a replica against the history. It is called whenever a log may have lost records.
func (p *Replica) audit() {
	if p.w.deletions == nil || p.hasLostBranch() {
		return
	}
	if _, lost := p.Log.Gap(); lost { // The broker has reported the loss, and closeGap replaces the log before it serves.
		return
	}
	p.w.deletions.Check(removals.Replica{Broker: p.Broker.ID, Log: p.Log, LacksBelow: min(p.Broker.lacksBelow[p.Name], p.Log.LogStart())})
}

// auditStart audits a replica if its log start offset differs from an earlier value.
func (p *Replica) auditStart(was kafka.Offset) {
	if start := p.Log.LogStart(); start != was {
		p.w.Tracef("broker %d moves the start of %s from offset %d to %d", p.Broker.ID, p.Name, was, start)
		p.audit()
	}
}

// auditRemoval checks that a log which the broker is about to delete does not have the last copy of a record that is not covered.
func (b *Broker) auditRemoval(a *storage.SetAside) {
	w, name := b.w, a.TopicPartition()
	for at, end := a.StartOffset, min(a.EndOffset, a.HighWatermark); at < end; {
		if at = w.deletions.FirstRetained(name, at); at >= end {
			return
		}
		next := w.endOfCopies(name, at)
		if next == at {
			w.Failf("OnlyCoveredRecordsAreRemoved", "broker %d deletes %s, which has the last copy of offset %d; %s", b.ID, a.Path, at, w.Describe())
		}
		at = next
	}
}

// endOfCopies returns the highest end offset of the replicas and strays that contain an offset, or that offset if none does.
func (w *World) endOfCopies(name kafka.TopicPartition, at kafka.Offset) kafka.Offset {
	end := at
	for _, b := range w.Brokers {
		if p := b.Replica(name); p != nil && p.Log.LogStart() <= at {
			end = max(end, p.Log.LogEnd())
		}
		for _, a := range b.strays {
			if a.TopicPartition() == name && a.StartOffset <= at {
				end = max(end, a.EndOffset)
			}
		}
	}
	return end
}

// measureTail tells the oracle the size of a leader's uncommitted batches.
func (p *Replica) measureTail() {
	if p.w.deletions == nil {
		return
	}
	size := 0
	for at, end := p.Log.HighWatermark(), p.Log.LogEnd(); at < end; {
		data := p.Read(at, end, 1<<20)
		size, at = size+len(data), end
		for v := range batch.All(data) {
			at = v.EndOffset()
		}
	}
	p.w.deletions.Uncommitted(p.Name, size)
}

// UnsettledDeletion describes a replica that has not recovered from the faults, or returns "" if there is none. Every replica must have all records that
// are not covered, and no open transaction. It requires Plan.Deletion.
func (w *World) UnsettledDeletion() string {
	for _, name := range w.Partitions() {
		retained := w.deletions.FirstRetained(name, w.onlyLeftBelow(name))
		for _, b := range w.Assigned(name) {
			l := b.Replica(name).Log
			switch end := w.Committed(name).End; {
			case l.LogStart() > retained:
				return fmt.Sprintf("the records of %s from offset %d on broker %d", name, retained, b.ID)
			case l.LastStable() < end:
				return fmt.Sprintf("a last stable offset of %d for %s on broker %d", end, name, b.ID)
			}
		}
	}
	return ""
}

// onlyLeftBelow returns the offset below which no replica has records, because those that had them have set them aside or were reassigned.
func (w *World) onlyLeftBelow(name kafka.TopicPartition) kafka.Offset {
	below := w.deletions.leftBelow[name]
	for _, b := range w.Assigned(name) {
		below = min(below, b.Replica(name).Log.LogStart())
	}
	return below
}

// UnspreadRequest describes a replica that still has records whose deletion a leader has made durable on request, or returns "" if there is none.
func (w *World) UnspreadRequest() string {
	for _, name := range w.Partitions() {
		for _, b := range w.Assigned(name) {
			for _, leader := range w.Brokers {
				if to := leader.requested[name]; b.Replica(name).Log.LogStart() < to {
					return fmt.Sprintf("broker %d has records of %s below offset %d, which broker %d deleted on request", b.ID, name, to, leader.ID)
				}
			}
		}
	}
	return ""
}

// ExpireEverything lets all records expire, and reports whether every replica and every stray without unique records has been emptied. It
// requires Plan.Deletion.
func (w *World) ExpireEverything() bool {
	if w.Step%2048 == 0 {
		for _, topic := range topics {
			w.alterTopic(topic, "cleanup.policy", "delete", "retention.ms", "1")
		}
		w.releaseHolds()
	}
	for _, b := range w.Brokers {
		if slices.ContainsFunc(b.strays, func(a *storage.SetAside) bool { return a.Stray.Readable && !a.Stray.Unique }) {
			return false
		}
		for _, p := range b.Replicas {
			if p.Log.Size() > 0 {
				return false
			}
		}
	}
	return true
}

// dropPrefix checks a replica that is about to continue at a later log start offset, and has set its records aside from an offset on unless discards is
// core.Uncommitted. The replica may drop only covered records, and must not report a loss unless a fault has made a log start offset doubtful.
func (p *Replica) dropPrefix(start, setAsideFrom kafka.Offset, discards core.Commitment) {
	w, b := p.w, p.Broker
	dropped := min(start, p.Log.HighWatermark())
	if discards != core.Uncommitted {
		dropped = min(dropped, setAsideFrom)
		w.Event("prefix set aside")
		w.deletions.leftBelow[p.Name] = max(w.deletions.leftBelow[p.Name], p.Log.LogEnd())
		if discards == core.Committed && w.deletions.damagedBelow[p.Name] == 0 && w.Count("broker lost power") == 0 {
			w.Failf("NoFalseAlarm", "broker %d sets %s aside from offset %d to continue at offset %d; %s", b.ID, p.Name, setAsideFrom, start, w.Describe())
		}
	}
	if retained := w.deletions.FirstRetained(p.Name, p.Log.LogStart()); retained < dropped {
		w.Failf("OnlyCoveredRecordsAreRemoved", "broker %d drops offset %d of %s without a copy, to continue at offset %d", b.ID, retained, p.Name, start)
	}
	b.lacksBelow[p.Name] = min(start, w.deletions.damagedBelow[p.Name])
}

// excuse allows a faulty broker to lack a partition's records below an offset until the faults have ended.
func (b *Broker) excuse(name kafka.TopicPartition, below kafka.Offset) {
	b.lacksBelow[name] = max(b.lacksBelow[name], below)
	b.w.deletions.damagedBelow[name] = max(b.w.deletions.damagedBelow[name], below)
}
