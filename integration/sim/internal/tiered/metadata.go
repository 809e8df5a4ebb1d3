package tiered

import (
	"context"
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
	writer  *task
	records []core.Record
	dueAt   int
	// end is the length of the log after the commit, or 0. abandoned is true if the writer no longer waits.
	end       int
	abandoned bool
}

// send starts a write. A late write may also be lost, or be overtaken by its own retry.
func (m *metadataLog) send(records []core.Record) *write {
	w, sent := m.w, &write{writer: m.w.running, records: records}
	if w.plan.LateRecords && !w.Healing && w.Chance(6) {
		late := sent
		switch w.Rand.IntN(6) {
		case 0:
			return sent
		case 1:
			late = &write{writer: sent.writer, records: records}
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
	// loaded is true if the broker has read the log to its end once, or has started from a checkpoint.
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

// revertCatalog leaves a stopped broker with the checkpoint of its catalog, which is current, outdated or unusable.
func (b *broker) revertCatalog() {
	w, c := b.w, &b.catalog
	switch applied, loaded := c.applied, c.loaded; w.Rand.IntN(3) {
	case 0:
		*c = catalogReader{}
	case 1:
		w.Event("catalog checkpoint outdated")
		*c = catalogReader{applied: w.Rand.IntN(applied + 1), loaded: loaded}
		for _, r := range w.metadata.records[:c.applied] {
			_ = c.Apply(r) // See readCatalog.
		}
	}
}

// catalogClient implements tasks.Catalogs.
type catalogClient struct{ *broker }

func (b catalogClient) View(_ core.Partition, f func(*core.Catalog)) (loaded bool) {
	if b.catalog.loaded {
		f(&b.catalog.Catalog)
	}
	return b.catalog.loaded
}

func (b catalogClient) Sync(ctx context.Context, _ core.Partition) error {
	m, t := &b.w.metadata, b.w.running
	if !t.await(ctx, func() bool { return !m.outage.active() }) {
		return errInjected
	}
	end := len(m.records)
	if !t.await(ctx, func() bool { return b.catalog.loaded && b.catalog.applied >= end }) {
		return errInjected
	}
	t.pause()
	return nil
}

func (b catalogClient) Append(ctx context.Context, records ...core.Record) error {
	t := b.w.running
	for _, r := range records {
		b.observeRecord(t, r.Segment)
	}
	t.pause()
	sent := b.w.metadata.send(records)
	if sent.abandoned = !t.await(ctx, func() bool { return sent.end > 0 && b.catalog.applied >= sent.end }); sent.abandoned {
		return errInjected
	}
	t.pause()
	return nil
}
