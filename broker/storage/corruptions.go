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

// Corruptions finds and records the corrupt ranges of a log.
//
// Each segment has a list of its known corrupt ranges. Reads stop before a range and continue after it, nothing is appended to such a segment, and it is
// neither compacted nor uploaded. Only a repair, a truncation or the deletion of the segment removes a range.
type Corruptions struct {
	log *Log
	// markers has the first offset of each range, so that a restart does not forget it. Log.appending guards it.
	markers markers
	// hidden does not change after the log is opened.
	hidden []hiddenEpochs
}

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

// All returns the known corrupt ranges in ascending order. It acquires no lock.
func (cs *Corruptions) All() (all []Corruption) {
	for _, s := range *cs.log.segments.Load() {
		all = append(all, s.corruptions()...)
	}
	return all
}

// Revision identifies a list of segments. Short of a truncation, a read that has failed on corruption can only succeed at a new revision.
type Revision *[]*segment

// Revision returns the current revision. It acquires no lock.
func (cs *Corruptions) Revision() Revision { return cs.log.segments.Load() }

// First returns the first known corrupt range, or nil if there is none.
func (cs *Corruptions) First() *Corruption {
	if all := cs.All(); len(all) > 0 {
		return &all[0]
	}
	return nil
}

// At returns the known corrupt range that contains an offset.
func (cs *Corruptions) At(at kafka.Offset) (Corruption, bool) {
	return cs.log.segmentAt(at).corruptionAt(at)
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

// add adds ranges to the list of a segment, logs the new ones, and requests a repair. Log.appending must be held.
func (cs *Corruptions) add(s *segment, found []Corruption) {
	l := cs.log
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
		if err := cs.mark(c); err != nil {
			l.logger.Warn("cannot record the corruption for the next start", "partition", c.Partition.String(), "error", err)
		}
	}
	l.owner.Schedule(l, RepairTask)
}

// mark creates the marker of a range. The marker of missing batches is durable, because it may be the only evidence. Log.appending must be held.
func (cs *Corruptions) mark(c Corruption) error {
	if c.From >= c.To {
		return nil
	}
	if cs.markers.add(c.From); c.Bytes > 0 {
		return cs.log.dir.save()
	}
	return cs.log.dir.commit()
}

// dropMarkers durably removes the markers that lie in no range. Log.appending must be held.
func (cs *Corruptions) dropMarkers() error {
	return cs.markers.drop(func(at kafka.Offset) bool { _, needed := cs.At(at); return !needed })
}

// missingError describes batches that are missing from a file.
func missingError(path string, from batchscan.Cursor, to kafka.Offset) error {
	return batchscan.Errorf(path, from.Position, batch.ErrCorrupt, "disappeared (offsets %d to %d)", from.Offset, to-1)
}

// rollPast rolls a new segment if the active segment is corrupt. New records can then be read, and the next startup can find the log end
// offset, even after a crash. A full disk must not prevent reads, so in that case the roll is left to the next append.
func (cs *Corruptions) rollPast(nowMs int64) error {
	l := cs.log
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

// in returns the first known corrupt range that has offsets in [from, to), or nil.
func (cs *Corruptions) in(from, to kafka.Offset) *Corruption {
	all := cs.All()
	if i := slices.IndexFunc(all, func(c Corruption) bool { return max(from, c.From) < min(to, c.To) }); i >= 0 {
		return &all[i]
	}
	return nil
}
