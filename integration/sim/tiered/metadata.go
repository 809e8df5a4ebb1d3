package tiered

import (
	"slices"

	"kvorum/broker/remote/core"
)

// metadataLog models the partition of __remote_log_metadata. It is an ordered log that accepts records from any broker at any time.
type metadataLog struct {
	w        *world
	outage   outage
	records  []core.Record
	inFlight []*write
	// catalog is the fold of all committed records.
	catalog core.Catalog
}

// write is a produce request on its way to the log.
type write struct {
	records []core.Record
	dueAt   int
	// end is the length of the log after the commit, or 0. abandoned is true if the writer no longer waits.
	end       int
	abandoned bool
}

// send starts a write. A late write may also be lost, or be overtaken by its own retry.
func (m *metadataLog) send(records []core.Record) *write {
	w, sent := m.w, &write{records: records}
	if w.plan.lateRecords && !w.Healing && w.Chance(6) {
		late := sent
		switch w.Rand.IntN(6) {
		case 0:
			return sent
		case 1:
			late = &write{records: records}
			m.inFlight = append(m.inFlight, late)
		}
		late.dueAt = w.Step + w.Rand.IntN(4*timeoutSteps)
	}
	m.inFlight = append(m.inFlight, sent)
	return sent
}

// step commits the writes that are due.
func (m *metadataLog) step() {
	if m.outage.active() {
		return
	}
	m.inFlight = slices.DeleteFunc(m.inFlight, func(sent *write) bool {
		if sent.dueAt > m.w.Step {
			return false
		}
		for _, r := range sent.records {
			err := m.catalog.Apply(r)
			m.w.Tracef("committed: %s (dropped: %t)", describeSegment(r.Segment), err != nil)
			if r.Segment.State == core.DeleteStarted {
				m.w.oracle.deletionStarted(r.Segment)
			}
			if err != nil {
				m.w.Event("record dropped by the catalog")
			} else if sent.abandoned && r.Segment.State == core.CopyFinished {
				m.w.Event("copy finished after its writer timed out")
			}
		}
		m.records = append(m.records, sent.records...)
		sent.end = len(m.records)
		return true
	})
}

// catalogReader is one broker's fold of a prefix of the log.
type catalogReader struct {
	core.Catalog
	applied int
	// loaded is true if the broker has read the log to its end once.
	loaded bool
}

func (b *broker) readCatalog() {
	m, c := &b.w.metadata, &b.catalog
	if m.outage.active() || b.noCatalog.active() {
		return
	}
	for end := min(len(m.records), c.applied+1+b.w.Rand.IntN(16)); c.applied < end; c.applied++ {
		_ = c.Apply(m.records[c.applied]) // A dropped record leaves the catalog usable.
	}
	c.loaded = c.loaded || c.applied == len(m.records)
}

// syncCatalog waits until the broker has applied every record that was committed before the call.
func (b *broker) syncCatalog(t *task) bool {
	m := &b.w.metadata
	if !t.await(func() bool { return !m.outage.active() }) {
		return false
	}
	end := len(m.records)
	return t.await(func() bool { return b.catalog.loaded && b.catalog.applied >= end })
}

// record appends a record for each segment, and waits until the broker has applied them. After a failure, the records may still be committed.
func (b *broker) record(t *task, state core.State, segments ...core.Segment) bool {
	t.pause()
	records := make([]core.Record, len(segments))
	for i, s := range segments {
		s.State, s.Broker, s.EventMs = state, b.id, b.w.Now
		if records[i] = (core.Record{Type: core.SegmentUpdated, Segment: s}); state == core.CopyStarted {
			records[i].Type = core.SegmentAdded
		}
	}
	sent := b.w.metadata.send(records)
	sent.abandoned = !t.await(func() bool { return sent.end > 0 && b.catalog.applied >= sent.end })
	return !sent.abandoned
}
