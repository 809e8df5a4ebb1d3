package storage

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Each segment has a list of its known corrupt ranges. Reads stop before a range and continue after it, nothing is appended to such a segment, and it is
// neither compacted nor uploaded. Only a repair, a truncation or the deletion of the segment removes a range.

// maxCorruptRanges limits the list of one segment. Further ranges are merged with the last one.
const maxCorruptRanges = 256

// Corruption describes a corrupt range in the files of a partition.
type Corruption struct {
	Partition kafka.TopicPartition
	// File, Position and Bytes locate the corrupt bytes, and Segment is the base offset of their segment. Bytes is 0 if the batches are missing from the
	// file. If the corrupt file is not a segment, there is no position.
	File            string
	Position, Bytes int64
	Segment         kafka.Offset
	// From is the offset after the preceding intact batch, and To is the base offset of the next one. To is NoOffset if the log is offline.
	From, To kafka.Offset
	Err      error
}

func (c Corruption) after() batchscan.Cursor {
	return batchscan.Cursor{Position: c.Position + c.Bytes, Offset: c.To}
}

func (c Corruption) contains(at kafka.Offset) bool { return c.From <= at && at < c.To }

// CorruptionOf returns the corrupt location that an error refers to, for a log that is offline.
func CorruptionOf(p kafka.TopicPartition, cause error, from kafka.Offset) *Corruption {
	d := &Corruption{Partition: p, From: from, To: kafka.NoOffset, Segment: kafka.NoOffset, Err: cause}
	var where *batchscan.Error
	if errors.As(cause, &where) {
		d.File, d.Position = where.File, where.Position
		if base, _, ok := logfile.Parse(filepath.Base(where.File)); ok {
			d.Segment = base
		}
	}
	return d
}

// Corruptions returns the known corrupt ranges in ascending order. It acquires no lock.
func (l *Log) Corruptions() (all []Corruption) {
	for _, s := range *l.segments.Load() {
		all = append(all, s.corruptions()...)
	}
	return all
}

// Corruption returns the first known corrupt range, or nil if there is none.
func (l *Log) Corruption() *Corruption {
	if all := l.Corruptions(); len(all) > 0 {
		return &all[0]
	}
	return nil
}

// CorruptionAt returns the known corrupt range that contains an offset.
func (l *Log) CorruptionAt(at kafka.Offset) (Corruption, bool) {
	all := *l.segments.Load()
	return all[max(floor(all, at), 0)].corruptionAt(at)
}

// corruptions returns the known corrupt ranges in ascending order. The caller must not modify them.
func (s *segment) corruptions() []Corruption {
	if all := s.damage.Load(); all != nil {
		return *all
	}
	return nil
}

func (s *segment) corrupt() bool { return len(s.corruptions()) > 0 }

func (s *segment) corruptionAt(at kafka.Offset) (Corruption, bool) {
	for _, c := range s.corruptions() {
		if c.contains(at) {
			return c, true
		}
	}
	return Corruption{}, false
}

// corruptionFrom returns the error of the first known range at or after a position, or nil.
func (s *segment) corruptionFrom(position int64) error {
	for _, c := range s.corruptions() {
		if c.Position >= position {
			return c.Err
		}
	}
	return nil
}

// intactRun returns the start and the end position of the batches around an offset that are not known to be corrupt. The end is at most limit.
func (s *segment) intactRun(at kafka.Offset, limit int64) (start batchscan.Cursor, end int64, err error) {
	start.Offset = s.base
	for _, c := range s.corruptions() {
		if max(at, s.base) < c.From {
			return start, min(limit, c.Position), nil
		}
		if at < c.To {
			return start, 0, c.Err
		}
		start = c.after()
	}
	return start, limit, nil
}

// merged returns the union of two lists of ranges.
func merged(a, b []Corruption) (union []Corruption) {
	all := slices.Concat(a, b)
	slices.SortStableFunc(all, func(x, y Corruption) int { return cmp.Compare(x.Position, y.Position) })
	for _, c := range all {
		n := len(union)
		if n == 0 || n < maxCorruptRanges && c.Position > union[n-1].after().Position {
			union = append(union, c)
			continue
		}
		last := &union[n-1]
		last.From, last.To, last.Bytes = min(last.From, c.From), max(last.To, c.To), max(last.Bytes, c.after().Position-last.Position)
	}
	return union
}

// addCorruptions adds ranges to the list of a segment, logs the new ones, and requests a repair. l.appending must be held.
func (l *Log) addCorruptions(s *segment, found []Corruption) {
	if len(found) == 0 {
		return
	}
	known := s.corruptions()
	all := merged(known, found)
	s.damage.Store(&all)
	for _, c := range all {
		if slices.ContainsFunc(known, func(k Corruption) bool { return k.From == c.From }) {
			continue
		}
		l.logger.Error("found corrupt records", "partition", c.Partition.String(), "segment", int64(s.base), "position", c.Position, "offset", int64(c.From),
			"error", c.Err)
		if err := l.markCorrupt(c); err != nil {
			l.logger.Warn("cannot record the corruption for the next start", "partition", c.Partition.String(), "error", err)
		}
	}
	if l.options.NeedsRepair != nil {
		l.options.NeedsRepair()
	}
}

// markCorrupt creates the marker of a range. The marker of missing batches is durable, because it may be the only evidence. l.appending must be held.
func (l *Log) markCorrupt(c Corruption) error {
	if c.From >= c.To {
		return nil
	}
	if err := l.corruptMarkers.Add(c.From); err != nil || c.Bytes > 0 {
		return err
	}
	return l.dir.Sync()
}

// dropCorruptMarkers durably removes the markers that lie in no range. l.appending must be held.
func (l *Log) dropCorruptMarkers() error {
	return l.corruptMarkers.Take(func(at kafka.Offset) bool { _, needed := l.CorruptionAt(at); return !needed }).Remove()
}

// missingError describes batches that are missing from a file.
func missingError(path string, from batchscan.Cursor, to kafka.Offset) error {
	return batchscan.Errorf(path, from.Position, batch.ErrCorrupt, "disappeared (offsets %d to %d)", from.Offset, to-1)
}

// rollPastCorruption rolls a new segment if the active segment is corrupt. New records can then be read, and the next startup can find the log end
// offset, even after a crash. A full disk must not prevent reads, so in that case the roll is left to the next append.
func (l *Log) rollPastCorruption(nowMs int64) error {
	l.appending.Lock()
	defer l.appending.Unlock()
	s := l.active()
	if l.check() != nil || !s.corrupt() || l.LogEnd() <= s.base {
		return nil
	}
	if _, err := l.roll(l.LogEnd(), nowMs); err != nil && !vfs.Exhausted(err) {
		return err
	}
	return nil
}
