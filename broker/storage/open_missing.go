package storage

import (
	"errors"
	"slices"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// restoreMissing marks each listed segment that is missing or empty as corrupt if a later segment exists, and gives it an empty file for the repair to fill.
// It returns all segments. A log that lacks its last segments has an unknown end, which is a Loss.
func (l *Log) restoreMissing(all []*segment) ([]*segment, error) {
	o, stored := &l.options, l.deletions.state.Load().Start
	for _, base := range slices.Backward(l.list.bases) {
		i := floor(all, base)
		if i == len(all)-1 || all[i+1].base <= max(o.LogStart, stored) || planted.Is(planted.TrustLostLog) {
			continue
		}
		next, exists := all[i+1].base, i >= 0 && all[i].base == base
		// A power loss can empty a segment that still has its roll marker, and recovery truncates the log there. Without a marker, the segment was flushed,
		// even if the checkpoint is older. The exception is an interrupted roll of an empty segment, which has not listed the next segment yet.
		flushed := o.Clean || next <= o.RecoveryPoint || !l.hasRollMarker(base, next) && slices.Contains(l.list.bases, next)
		if exists && (all[i].size.Load() > 0 || !flushed) || !exists && i >= 0 && l.reaches(all[i], base) {
			continue
		}
		if err := l.markCorrupt(Corruption{From: base, To: next}); err != nil {
			return nil, err
		}
		if exists {
			continue
		}
		s := newSegment(l.dir, base, "", o.NowMs)
		if err := errors.Join(logfile.Write(l.dir.FS, s.log.Name(), nil), l.dir.Sync()); err != nil {
			return nil, err
		}
		s.modified = all[i+1].modified
		if all = slices.Insert(all, i+1, s); stored >= base { // See loadDeletions.
			o.LogStart = stored
		}
	}
	return all, nil
}

// reaches reports whether a segment has a batch at or after an offset. A segment that is listed there was then merged into it, and the list is an older copy.
func (l *Log) reaches(s *segment, at kafka.Offset) bool {
	probe := newSegment(l.dir, s.base, "", 0) // The indexes of s must not be loaded before they have their checksums.
	probe.size.Store(s.size.Load())
	probe.offsets.MarkEmpty()
	_, found, _ := probe.find(at)
	_ = probe.invalidate() // Nothing was written.
	return found
}

// findShortSegments records the corruption that the markers and the file sizes show in all segments but the last. Missing batches fail no check, so this must
// precede any replay. The segments from index scanned on may be torn, and recovery examines their markers.
func (l *Log) findShortSegments(all []*segment, scanned int) error {
	for i, s := range all[:len(all)-1] {
		for _, at := range l.corruptMarkers.All() {
			if floor(all, at) == i && (i < scanned || s.size.Load() == 0) {
				if err := l.restoreCorruption(s, at); err != nil {
					return err
				}
			}
		}
		if err := l.checkSize(s, s.size.Load()); err != nil {
			return err
		}
		if s.corrupt() && s.size.Load() == 0 && s.recorded == nil {
			s.aborted.Distrust()
		}
	}
	return nil
}
