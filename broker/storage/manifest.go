package storage

import (
	"slices"
	"sync"

	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A log records the sizes of its segments and the checksums of its derived files in a manifest (docs/internals/formats/checksums.md). Open takes the
// checksums over without reading the files. The manifest is saved by the flush that follows a change, and by Close.

// derivedFiles records, verifies and rebuilds the files that can be derived from the batches or from memory, such as the indexes.
type derivedFiles struct {
	log *Log
	// inherited is true if Open found no manifest, as after Apache Kafka or an earlier release.
	inherited bool
	// saved is the list of segments that the manifest fully describes, or nil. Log.appending guards it.
	saved *[]*segment
	// unsynced is true if the recorded size of a sealed segment may not be durable. Log.flushing guards it.
	unsynced bool
	// rebuilding serializes the rebuilds that run without Log.appending, and is acquired before it.
	rebuilding sync.Mutex
}

// unlessExhausted ignores a full disk, for a write that CheckDerived repeats.
func unlessExhausted(err error) error {
	if vfs.Exhausted(err) {
		return nil
	}
	return err
}

// saveManifest records the sealed segments that are durable, and the active segment if the log is closed. It does no fsync. Log.flushing and Log.appending
// must be held.
func (d *derivedFiles) saveManifest(closed bool) error {
	l := d.log
	m, list := l.dir.manifest, l.segments.Load()
	if l.fresh() {
		return nil
	}
	if d.saved == list && !closed {
		return m.Save()
	}
	d.saved = list
	for i, s := range *list {
		sealed := i < len(*list)-1
		if sealed && s.synced.Load() < s.size.Load() && (*list)[i+1].base > l.RecoveryPoint() {
			d.saved = nil
		} else if sealed || closed {
			d.unsynced = d.unsynced || sealed && (s.recorded == nil || !s.recorded.Sealed)
			s.record(m, sealed)
		}
	}
	if closed {
		m.SetClosed(manifest.Closed{End: l.LogEnd(), HighWatermark: l.HighWatermark(), HasSnapshot: len(l.snapshots.offsets) > 0 || l.producers.needsSnapshot()})
	}
	if !l.TopicID().IsZero() {
		m.SetTopicID(l.TopicID())
	}
	return m.Save()
}

// record updates the segment's entry in the manifest. A corrupt segment retains its sealed size until the repair.
func (s *segment) record(m *manifest.Manifest, sealed bool) {
	e := manifest.Segment{Sealed: sealed, Size: s.size.Load(), Offsets: s.offsets.Sum(), Times: s.times.Sum(), Largest: s.largest, Aborted: s.aborted.Sum()}
	e.Inherited = s.aborted.Inherited.Load()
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

// updateManifest is like saveManifest for a caller that holds only Log.flushing.
func (d *derivedFiles) updateManifest() error {
	d.log.appending.Lock()
	defer d.log.appending.Unlock()
	if d.log.check() != nil { // The directory may already belong to another log.
		return nil
	}
	return d.saveManifest(false)
}

// syncManifest makes the sizes of sealed segments durable, because a size cannot be rebuilt. Log.flushing must be held.
func (d *derivedFiles) syncManifest() error {
	if !d.unsynced && !d.log.dir.manifest.Incomplete() || d.log.check() != nil {
		return nil
	}
	err := d.log.dir.manifest.Sync()
	d.unsynced = err != nil
	return unlessExhausted(err)
}

// unrecord durably removes segments from the manifest. It must return before their files are truncated or replaced. Log.flushing must be held until then.
func (d *derivedFiles) unrecord(segments []*segment) error {
	m := d.log.dir.manifest
	for _, s := range segments {
		s.recorded = nil
		m.Delete(logfile.Name(s.base, logfile.Log))
	}
	m.DeleteClosed()
	return m.Rewrite()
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
