package tiered

import (
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// audit checks a random segment.
func (b *broker) audit() {
	if all := b.catalog.Sorted(); len(all) > 0 && !b.w.bucket.outage.active() {
		if s := pick(b.w, all...); s.State == core.CopyFinished {
			b.defective[s.ID] = !b.w.bucket.segments[s.ID].complete()
		}
	}
}

// loseObject removes an object of a finished segment. No rule can protect a segment between its verification and the deletion that relies on it, so the
// fault spares such a segment.
func (w *world) loseObject() {
	all := w.metadata.catalog.Sorted()
	if len(all) == 0 {
		return
	}
	if s := pick(w, all[max(len(all)-3, 0):]...); s.State == core.CopyFinished && w.bucket.segments[s.ID].complete() && !w.reliesOn(s.ID) {
		w.Event("object lost")
		w.Tracef("the bucket loses an object of %s", describeSegment(s))
		w.bucket.segments[s.ID].exists[0], w.bucket.lost[s.ID] = false, true
	}
}

// reliesOn reports whether a running task has verified a segment, or has done so before it sent a record that is still in flight.
func (w *world) reliesOn(id core.SegmentID) bool {
	verified := func(t *task) bool { return t != nil && slices.Contains(t.verified, id) }
	return slices.ContainsFunc(w.metadata.inFlight, func(sent *write) bool { return verified(sent.writer) }) ||
		slices.ContainsFunc(w.brokers[:], func(b *broker) bool { return slices.ContainsFunc(b.tasks[:], verified) })
}

// restoreObjects acts as the operator, who restores the lost objects whose records are not on the leader's disk. It reports the other segments without
// objects, which the leader must replace.
func (w *world) restoreObjects() (problem string) {
	if w.controller.image.leader == kafka.NoLeader || !w.leader().up() {
		return ""
	}
	layout := core.LogOf(w.leader().log.Tiering().Layout())
	for _, s := range w.metadata.catalog.Sorted() {
		stored := w.bucket.segments[s.ID]
		if s.State != core.CopyFinished || stored.complete() {
			continue
		}
		local := s.Start >= layout.LocalStart() && s.Last < w.leader().log.ActiveBase() && w.leader().log.Epochs().At(s.Last) == s.Epochs[len(s.Epochs)-1].Epoch
		if local {
			problem = "the bucket lacks objects of " + describeSegment(s)
		} else if w.bucket.lost[s.ID] && stored != nil {
			stored.exists[0] = true
		}
	}
	return problem
}

// checkReleased checks that the bucket has the records that a replica has just deleted from its disk.
func (o *oracle) checkReleased(b *broker, deleted history) {
	for _, r := range deleted {
		found := o.released(r)
		for _, s := range o.w.bucket.segments {
			found = found || s.complete() && slices.Contains(s.records, r)
		}
		if !found {
			o.w.Failf("LocalCopyIsRetained", "broker %d deletes offset %d from its disk, but no intact segment in the bucket has it", b.id, r.offset)
		}
	}
}
