package tiered

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// maxSettleSteps is the number of fault-free steps within which the partition must reach a condition.
const maxSettleSteps = 3000

// heal ends all faults and checks that the partition converges. It then shortens retention, which must empty the catalog and the bucket.
func (w *world) heal() {
	w.Healing = true
	w.Tracef("the faults end")
	w.RunAll()
	config := w.controller.image.config
	config.CopyDisabled, config.Held = false, false
	w.controller.configure(config)
	w.runUntil(w.unreplicated, w.hidden)
	w.passAllCopies()
	w.runUntil(w.unreplicated, w.hidden, w.skipHole, w.untiered, w.restoreObjects, w.leftovers)
	for _, b := range w.brokers {
		w.oracle.checkLocal(b)
	}
	config.RetentionMs = 0
	w.controller.configure(config)
	w.runUntil(w.unreplicated, w.unexpired, w.leftovers)
}

// runUntil runs until no condition reports a problem.
func (w *world) runUntil(conditions ...func() (problem string)) {
	for deadline := w.Step + maxSettleSteps; ; {
		w.restoreObjects()
		w.unblockBootstrap()
		problem := w.electLongest()
		for i := 0; i < len(conditions) && problem == ""; i++ {
			problem = conditions[i]()
		}
		if problem == "" {
			return
		}
		if w.Step > deadline {
			w.Failf("Liveness", "%s\n%s", problem, w.describe())
		}
		for range 8 {
			w.step()
		}
	}
}

func (w *world) leader() *broker { return w.brokers[w.controller.image.leader] }

// passAllCopies extends the log beyond every remote segment, because an unfinished copy remains until other segments hold its offsets.
func (w *world) passAllCopies() {
	b, last := w.leader(), kafka.NoOffset
	for s := range w.metadata.catalog.All() {
		last = max(last, s.Last)
	}
	for b.produce(); b.log.LogEnd() <= last; {
		b.produce()
	}
	if b.log.ActiveBase() < b.log.LogEnd() {
		w.must(b.log.Roll(w.Now))
	}
}

// unblockBootstrap acts as a producer while the followers depend on one. After an unclean election, the record before the leader's first local segment can
// be left in only a diverged segment. No follower may start after such a segment, so a follower without that record waits for the leader's next upload.
func (w *world) unblockBootstrap() {
	if w.controller.image.leader == kafka.NoLeader || !w.leader().leads() || w.Count("unclean election") == 0 {
		return
	}
	b := w.leader()
	last := b.log.LocalStart() - 1
	waiting := slices.ContainsFunc(w.brokers[:], func(f *broker) bool { return f.up() && f.log.LogEnd() <= last })
	if !waiting || last < b.log.LogStart() || b.log.ActiveBase() > last+1 {
		return
	}
	holders := w.metadata.catalog.StartingPoints(b.log.Epochs().At(last), last)
	if len(holders) > 0 && !slices.ContainsFunc(holders, func(s core.Segment) bool {
		end := b.epochEnd(s.Epochs[len(s.Epochs)-1].Epoch)
		return end.Epoch == s.Epochs[len(s.Epochs)-1].Epoch && end.Offset > s.Last
	}) {
		w.Event("bootstrap waits for an upload")
		b.produce()
		if b.log.ActiveBase() < b.log.LogEnd() {
			w.must(b.log.Roll(w.Now))
		}
	}
}

func (w *world) unreplicated() string {
	if w.controller.image.leader == kafka.NoLeader || !w.controller.alive(w.leader()) {
		return "the partition has no leader"
	}
	for _, b := range w.brokers {
		switch {
		case !b.up() || b.image != w.controller.image:
			return "a broker lacks the latest image"
		case !w.controller.current().isr[b.id] || b.log.HighWatermark() != w.leader().log.LogEnd() || b.log.LogStart() < w.leader().log.LogStart():
			return "a replica is behind"
		case slices.ContainsFunc(b.tasks[:retentionTask], func(t *task) bool { return t != nil }):
			return "a task is running"
		case len(w.metadata.inFlight) > 0 || b.catalog.applied < len(w.metadata.records):
			return "work is in progress"
		}
	}
	return ""
}

// skipHole acts as the operator whom the leader warns of missing offsets. The leader skips a deleted hole itself, except in a topic whose
// tiered storage has been disabled, where the catalog does not show whether the earlier records were deleted too.
func (w *world) skipHole() string {
	b := w.leader()
	layout := core.LogOf(b.log.Tiering().Layout())
	hole, missing := w.metadata.catalog.FirstMissing(layout)
	explained := w.Count("unclean election") > 0 && w.Count("tiering disabled") > 0
	if !missing || !explained || !w.oracle.released(w.oracle.historyOf(b)[hole]) {
		return ""
	}
	if hole == layout.Start {
		return w.electHolder(hole)
	}
	w.Event("hole skipped by the operator")
	w.oracle.release(b.image.epoch, hole)
	_, err := b.log.Deletions().DeleteRecordsTo(hole)
	w.must(err)
	return "the log has a hole"
}

// electHolder acts as the operator whom the leader advises to elect another replica. The leader does not skip a hole at its log start offset while that
// replica has the records on its disk.
func (w *world) electHolder(hole kafka.Offset) string {
	for _, b := range w.brokers {
		if c := &w.controller; b != w.leader() && b.log.LocalStart() <= hole && hole < b.log.LogEnd() {
			w.Event("replica elected to fill a hole")
			c.elect(b.id, c.current().isr)
			return "only a follower has the first records"
		}
	}
	return ""
}

// untiered reports the sealed segments that have not been copied, and the offsets at which a consumer of the leader would stall.
func (w *world) untiered() string {
	layout, c := core.LogOf(w.leader().log.Tiering().Layout()), &w.metadata.catalog
	if !w.controller.image.config.Tiered {
		return ""
	}
	next := layout.Start
	for e := range c.Extents(layout, next) {
		next = e.End
	}
	if next < w.leader().log.ActiveBase() {
		return fmt.Sprintf("offset %d is not in remote storage", next)
	}
	return ""
}

// leftovers reports unfinished copies and deletions, segments that should have been deleted, and objects that the catalog does not list.
func (w *world) leftovers() string {
	layout := core.LogOf(w.leader().log.Tiering().Layout())
	for _, s := range w.metadata.catalog.Sorted() {
		if w.controller.image.config.Tiered && s.State != core.DeleteStarted && w.holdsUnproven(layout, s) {
			continue
		}
		if s.State != core.CopyFinished || s.Last < layout.Start || !w.controller.image.config.Tiered {
			return "the catalog still has " + describeSegment(s)
		}
	}
	orphans := 0
	for id := range w.bucket.segments {
		if _, listed := w.metadata.catalog.Segment(id); !listed {
			orphans++
		}
	}
	if orphans > 0 {
		return fmt.Sprintf("the bucket has objects of %d segments that the catalog does not list", orphans)
	}
	return ""
}

// holdsUnproven reports whether a segment has records below the log start offset that the proof of their deletion does not cover. The segment may be
// their last copy, even if it is unfinished or continues after that offset. It remains until a later proof covers those records or retention.ms expires it.
func (w *world) holdsUnproven(l core.Log, s core.Segment) bool {
	laterHistory := s.Last < l.Start && s.Epochs[len(s.Epochs)-1].Epoch > l.ProvenEpoch
	return laterHistory || w.Count("log start damaged") > 0 && max(s.Start, l.ProvenStart) < min(s.Last+1, l.Start)
}

func (w *world) unexpired() string {
	if w.metadata.catalog.Len() > 0 {
		return "retention has not deleted all remote segments"
	}
	return ""
}

func (w *world) describe() string {
	var out strings.Builder
	for _, b := range w.brokers {
		if b.up() {
			fmt.Fprintf(&out, "broker %d (leader: %t) has %s\n", b.id, b.leads(), b.describe())
		}
	}
	for _, s := range w.metadata.catalog.Sorted() {
		fmt.Fprintln(&out, describeSegment(s))
	}
	return out.String()
}
