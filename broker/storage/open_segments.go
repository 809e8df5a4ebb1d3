package storage

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// reaches reports whether a segment has a batch at or after an offset. A segment that is listed there was then merged into it, and the list is an older copy.
func (l *loader) reaches(s *segment, at kafka.Offset) bool {
	probe := newSegment(l.dir, s.base, "", 0) // The indexes of s must not be loaded before they have their checksums.
	probe.size.Store(s.size.Load())
	probe.offsets.MarkEmpty()
	_, found, _ := probe.find(at)
	_ = probe.invalidate() // Nothing was written.
	return found
}

// findShortSegments records the corruption that the markers and the file sizes show in all segments but the last. Missing batches fail no check, so this must
// precede any replay. The segments from index scanned on may be torn, and recovery examines their markers.
func (l *loader) findShortSegments(all []*segment, scanned int) error {
	for i, s := range all[:len(all)-1] {
		for _, at := range slices.Clone(l.corruptions.markers.offsets) {
			if floor(all, at) == i && (i < scanned || s.size.Load() == 0) {
				if err := l.restoreCorruption(s, at); err != nil {
					return err
				}
			}
		}
		if err := l.corruptions.checkSize(s, s.size.Load()); err != nil {
			return err
		}
		if s.corrupt() && s.size.Load() == 0 && s.recorded == nil {
			s.aborted.Distrust()
		}
	}
	return nil
}

// openSegments returns the existing segments, sorted by base offset.
func (l *loader) openSegments() ([]*segment, error) {
	var all []*segment
	for _, base := range logfile.Offsets(l.names, logfile.Log) {
		s := newSegment(l.dir, base, "", l.options.NowMs)
		info, err := l.dir.FS.Stat(s.log.Name())
		if err != nil {
			return nil, err
		}
		s.size.Store(info.Size())
		s.arrival.ms.Store(info.ModTime().UnixMilli())
		if info.Size() > 0 {
			s.arrival.lagMs.Store(unknownLagMs)
		}
		l.restoredNs = restoredNs(info)
		all = append(all, s)
	}
	return all, nil
}

// restoredNs returns the inode change time of a file if it differs from the modification time, and otherwise 0. A write
// sets both to the same value, and a restore that preserves the modification time does not.
func restoredNs(info fs.FileInfo) int64 {
	if changed := vfs.ChangedNs(info); changed != info.ModTime().UnixNano() {
		return changed
	}
	return 0
}

// completeIndexes rebuilds missing indexes.
func (l *loader) completeIndexes(all []*segment) error {
	if err := l.expectIndexes(all); err != nil {
		return err
	}
	scanned := len(all) // Recovery rebuilds the indexes from this segment on.
	if !l.options.Clean {
		scanned = max(floor(all, l.options.RecoveryPoint), 0)
	}
	if err := l.findShortSegments(all, scanned); err != nil {
		return err
	}
	for _, s := range all[:scanned] {
		if hasFile(l.names, s.base, logfile.Index) && hasFile(l.names, s.base, logfile.TimeIndex) {
			continue
		}
		l.logger.Warn("rebuilding missing index", "partition", l.options.Partition.String(), "file", s.log.Name())
		l.dir.countRebuild()
		if err := l.derived.rebuildIndexes(s); err != nil {
			return err
		}
	}
	return nil
}

// expectIndexes gives the segments of a log that is being opened the checksums of their indexes.
func (l *loader) expectIndexes(all []*segment) error {
	for _, s := range all {
		has := func(suffix string) bool { return hasFile(l.names, s.base, suffix) }
		switch e, ok := l.dir.manifest.Segment(s.base); {
		case ok && (e.Sealed || e.Size == s.size.Load()):
			s.recorded = &e
			s.arrival.ms.Store(cmp.Or(e.ArrivalMs, s.arrival.ms.Load()))
			s.arrival.lagMs.Store(e.LagMs)
			s.aborted.Expect(e.Aborted)
			s.aborted.Inherited.Store(e.Inherited)
			s.expect(e)
		case s.size.Load() == 0:
			s.aborted.MarkEmpty()
		case !l.derived.inherited || !has(logfile.Index) || !has(logfile.TimeIndex): // A missing transaction index looks like an empty one.
			s.aborted.Expect(index.NoSum)
			if origin, startFile := l.dir.manifest.Origin(); origin == manifest.Foreign && l.wasFlushed(s.base) {
				// After a crash, the rebuilt indexes must not make the segment look inherited and complete.
				l.dir.manifest.SetOrigin(manifest.Converted, startFile)
				if err := unlessExhausted(l.dir.commit()); err != nil {
					return err
				}
			}
		case !has(logfile.TxnIndex): // An upgrade must not read every segment, so inherited indexes are trusted until CheckDerived has verified them.
			s.aborted.MarkEmpty()
			s.aborted.Inherited.Store(true)
		default:
			s.aborted.Inherited.Store(true)
			if _, err := s.aborted.All(); err != nil && !errors.Is(err, index.ErrCorruptTxn) {
				return err
			}
		}
	}
	return nil
}

// expect takes over the checksums of the offset index and the time index, if the entry has them.
func (s *segment) expect(e manifest.Segment) {
	if e.Offsets != index.NoSum && e.Times != index.NoSum {
		s.offsets.Expect(e.Offsets)
		s.times.Expect(e.Times, e.Largest)
		s.largest, s.timeLoaded, s.timeVerified = e.Largest, true, true
	}
}

// reconcileManifest makes the manifest match a log that was just loaded.
func (l *loader) reconcileManifest() error {
	m, all := l.dir.manifest, *l.segments.Load()
	find := func(base kafka.Offset) (_ *segment, last bool) {
		if i := floor(all, base); i >= 0 && all[i].base == base && !l.fresh() {
			return all[i], i == len(all)-1
		}
		return nil, false
	}
	for _, base := range m.All(manifest.Listed) {
		if s, last := find(base); s == nil || !last && s.size.Load() == 0 && !s.corrupt() {
			m.Remove(manifest.Listed, base)
		}
	}
	for _, base := range m.Described(logfile.Log) {
		e, _ := m.Segment(base)
		if s, last := find(base); s == nil {
			m.DeleteSegment(base)
		} else if last && (e.Sealed || e.Size > s.size.Load()) {
			if err := l.derived.unrecord([]*segment{s}); err != nil {
				return err
			}
		}
	}
	for _, at := range m.Described(logfile.Snapshot) {
		if s, _ := find(at); s == nil && (at < all[0].base || !slices.Contains(l.snapshots.offsets, at)) {
			m.DeleteSnapshot(at)
		}
	}
	if l.derived.inherited {
		l.deletions.foreignEnd.Store(int64(l.LogEnd()))
	}
	return l.derived.saveManifest(l.derived.inherited && l.options.Clean)
}
