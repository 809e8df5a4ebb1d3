package storage

import (
	"slices"
	"sync"

	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
)

// A log records the sizes of its segments and the checksums of its derived files in its manifest (docs/internals/formats/checksums.md). Open takes the
// checksums over without reading the files. They are recorded by the flush that follows a change, and by Close.

// derivedFiles records, verifies and rebuilds the files that can be derived from the batches or from memory, such as the indexes.
type derivedFiles struct {
	log *Log
	// inherited is true if Open has imported files that had no checksums, such as Apache Kafka's files.
	inherited bool
	// saved is the list of segments that the manifest fully describes, or nil. Log.appending guards it.
	saved *[]*segment
	// rebuilding serializes the rebuilds that run without Log.appending, and is acquired before it.
	rebuilding sync.Mutex
}

// saveManifest lists the segments whose names are durable. It records the checksums of the sealed segments that are durable, and of the active segment if the
// log is closed. It does no fsync. Log.flushing and Log.appending must be held.
func (d *derivedFiles) saveManifest(closed bool) error {
	l := d.log
	m, list := l.dir.manifest, l.segments.Load()
	if l.fresh() {
		return nil
	}
	if d.saved == list && !closed {
		return l.dir.save()
	}
	d.saved = list
	for i, s := range *list {
		sealed := i < len(*list)-1
		if s.unnamed {
			d.saved = nil
		} else if !sealed || s.size.Load() > 0 || s.corrupt() { // An empty segment in the middle of the list would count as lost.
			m.Add(manifest.Listed, s.base)
		}
		if sealed && s.synced.Load() < s.size.Load() && (*list)[i+1].base > l.RecoveryPoint() {
			d.saved = nil
		} else if sealed || closed {
			s.record(m, sealed)
		}
	}
	if closed {
		m.SetClosed(manifest.Closed{End: l.LogEnd(), HighWatermark: l.HighWatermark(), HasSnapshot: len(l.snapshots.offsets) > 0 || l.producers.needsSnapshot()})
	}
	if !l.TopicID().IsZero() {
		m.SetTopicID(l.TopicID())
	}
	return l.dir.save()
}

// record updates the segment's entry in the manifest. A corrupt segment retains its sealed size until the repair.
func (s *segment) record(m *manifest.Manifest, sealed bool) {
	e := manifest.Segment{Sealed: sealed, Size: s.size.Load(), Offsets: s.offsets.Sum(), Times: s.times.Sum(), Largest: s.largest, Aborted: s.aborted.Sum()}
	e.Inherited, e.ArrivalMs, e.LagMs = s.aborted.Inherited.Load(), s.arrival.ms.Load(), s.arrival.lagMs.Load()
	if s.unread != nil || e.Offsets == index.NoSum || e.Times == index.NoSum {
		e.Offsets, e.Times, e.Largest = index.NoSum, index.NoSum, index.NoTime
	}
	if s.recorded != nil && s.recorded.Sealed {
		e.Size = s.recorded.Size
	}
	if s.recorded == nil || *s.recorded != e {
		s.recorded = new(e)
		m.SetSegment(s.base, e)
	}
}

// noteFlush updates the manifest after the fsyncs of a flush. Log.flushing must be held.
func (d *derivedFiles) noteFlush(w pendingWork) error {
	l := d.log
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.check() != nil {
		return nil
	}
	for _, s := range w.segments {
		s.unnamed = false
	}
	if err := d.saveManifest(false); err != nil { // The sealed sizes must precede the removal of the markers.
		return err
	}
	l.rollMarkers.remove(func(at kafka.Offset) bool { return slices.Contains(w.rollMarkers, at) })
	return l.dir.save()
}

// beginReplacement durably records that segment s is about to replace the segments from its base offset up to end. The caller must hold Log.flushing until
// its deferred call of abandonReplacement.
func (d *derivedFiles) beginReplacement(s *segment, end kafka.Offset) error {
	dir := d.log.dir
	dir.manifest.BeginReplacement(manifest.Replacement{Base: s.base, End: end, Size: s.size.Load()})
	dir.manifest.DeleteClosed()
	return dir.commitRemovals()
}

// abandonReplacement withdraws a replacement that has not ended. If the log has gone offline, the files may have changed, and the next Open decides.
func (d *derivedFiles) abandonReplacement() {
	if d.log.check() == nil {
		d.log.dir.manifest.EndReplacement(false)
	}
}

// endReplacement records the new segment once its name is durable. Log.flushing and Log.appending must be held.
func (d *derivedFiles) endReplacement() error {
	d.log.dir.manifest.EndReplacement(true)
	d.log.RequestFlush()
	return d.saveManifest(false)
}

// unrecord durably removes the checksums of segments from the manifest. It must return before their files are truncated. Log.flushing must be held until then.
func (d *derivedFiles) unrecord(segments []*segment) error {
	dir := d.log.dir
	for _, s := range segments {
		s.recorded = nil
		dir.manifest.DeleteSegment(s.base)
	}
	dir.manifest.DeleteClosed()
	return dir.commitRemovals()
}

// unrecordFrom calls unrecord if a truncation to an offset may remove recorded bytes. Most truncations remove only recent appends.
func (d *derivedFiles) unrecordFrom(to kafka.Offset) error {
	all := *d.log.segments.Load()
	affected := all[max(floor(all, to), 0):]
	if !slices.ContainsFunc(affected, func(s *segment) bool {
		if s.recorded == nil || s.recorded.Sealed {
			return s.recorded != nil
		}
		h, found, err := s.find(max(to, s.base))
		return err != nil || !found || h.Position < s.recorded.Size
	}) {
		return nil
	}
	return d.unrecord(affected)
}

// ClosedHighWatermark returns the high watermark at the clean shutdown of a log that was just opened, or NoOffset if it is unknown.
func (l *Log) ClosedHighWatermark() kafka.Offset {
	if closed, ok := l.dir.manifest.Closed(l.LogEnd()); ok && l.options.Clean {
		return closed.HighWatermark
	}
	return kafka.NoOffset
}
