package storage

import (
	"errors"
	"math"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// A failed read only raises a suspicion, because it may have raced with a truncation or followed a corrupt index. An examination decides: it reads the batches
// again from a boundary that it has verified, and determines the exact range.

// segmentState is the extent of a segment at one point in time.
type segmentState struct {
	*segment
	bytes       int64
	end         kafka.Offset
	truncations int64
}

// stateOf returns the current state of a segment. l.appending must be held.
func (l *Log) stateOf(s *segment) segmentState {
	return segmentState{segment: s, bytes: s.size.Load(), end: l.endOfSegment(s), truncations: l.truncations.Load()}
}

// lockedStateOf is like stateOf, but acquires l.appending.
func (l *Log) lockedStateOf(s *segment) segmentState {
	l.appending.Lock()
	defer l.appending.Unlock()
	return l.stateOf(s)
}

// endOfSegment returns the base offset of the next segment, or the log end offset. It returns batchscan.NoEnd while Open does not know that offset yet.
func (l *Log) endOfSegment(s *segment) kafka.Offset {
	if all := l.segments.Load(); all != nil {
		if next := floor(*all, s.base) + 1; next < len(*all) {
			return (*all)[next].base
		}
	}
	if end := l.LogEnd(); end > 0 && !l.truncating {
		return end
	}
	return batchscan.NoEnd
}

// current reports whether the bytes that a state covers still belong to the log. l.appending must be held.
func (l *Log) current(s segmentState) bool {
	return l.check() == nil && l.truncations.Load() == s.truncations && slices.Contains(*l.segments.Load(), s.segment)
}

// examination selects the batches to examine.
type examination struct {
	// The examination covers the batch that contains or follows offset from, and all later batches that start within the given number of bytes.
	from  kafka.Offset
	bytes int64
	// start, if it is not nil, is a known boundary at or before offset from. A positive value of to ends the examination at that offset.
	start *batchscan.Cursor
	to    kafka.Offset
	// missing lists offsets at which a gap is corruption.
	missing []kafka.Offset
	// confirmed replaces the offset index as evidence that a header starts a batch, if it is not nil.
	confirmed func(batchscan.Header) bool
	// file replaces the segment's file if it is not nil.
	file vfs.File
	// each is called for every intact batch from offset from on. It may be nil.
	each func(batchscan.Header, batch.View) error
	// reached receives the cursor at which the examination ended. It may be nil.
	reached *batchscan.Cursor
}

// wholeSegment is a number of bytes that covers any segment.
const wholeSegment = math.MaxInt64 / 2

// examine returns the corrupt ranges among the selected batches. It acquires no lock and records nothing.
func (cs *Corruptions) examine(s segmentState, e examination) (found []Corruption, err error) {
	if s.bytes > 0 && e.file == nil {
		if e.file, err = s.log.Acquire(); err != nil {
			return nil, err
		}
		defer s.log.Release()
	}
	file := cs.log.gaps.describe(s.segment, e.file, s.bytes, s.end)
	file.Dense, file.Indexed = false, s.indexed // checkGap records a gap without rejecting the batch after it.
	if e.confirmed != nil {
		file.Indexed = e.confirmed
	}
	sparseEnd := batchscan.NoEnd
	if cs.log.LogEnd() > 0 { // Before that, Open has not verified the leader epochs.
		file.Epochs = &cs.log.epochs
	}
	if cs.log.gaps.known.Load() {
		sparseEnd = file.SparseEnd
	}
	if e.start == nil {
		e.start = new(s.boundaryBefore(file, e.from))
	}
	w := batchscan.Walk(file, *e.start)
	defer w.Release()
	add := func(from, to batchscan.Cursor, cause error) {
		found = merged(found, []Corruption{{
			Partition: cs.log.options.Partition, File: file.Path, Segment: s.base, Position: from.Position, Bytes: to.Position - from.Position,
			From: from.Offset, To: to.Offset, Err: cause,
		}})
	}
	checkGap := func(from batchscan.Cursor, to kafka.Offset, missing []kafka.Offset) {
		if to > max(from.Offset, sparseEnd) || slices.ContainsFunc(missing, func(at kafka.Offset) bool { return from.Offset <= at && at < to }) {
			add(from, batchscan.Cursor{Position: from.Position, Offset: to}, missingError(file.Path, from, to))
		}
	}
	for stop := int64(wholeSegment); w.Position < s.bytes && w.Position <= stop && (e.to <= 0 || w.Offset < e.to); {
		before := w.Cursor
		h, v, err := w.Next()
		switch {
		case errors.Is(err, batchscan.ErrLegacy): // Such messages may well be intact, and no repair could replace them.
			w.Cursor, err = batchscan.Cursor{Position: s.bytes, Offset: s.end}, nil
		case batchscan.IsCorrupt(err):
			cause := err
			err = w.Skip()
			add(before, w.Cursor, cause)
		case err == nil:
			if checkGap(before, h.Base, e.missing); e.each != nil && h.Last >= e.from {
				err = e.each(h, v)
			}
		}
		if err != nil {
			return nil, err
		}
		if w.Offset > e.from {
			stop = min(stop, before.Position+e.bytes)
		}
	}
	if w.Position >= s.bytes && s.end != batchscan.NoEnd {
		checkGap(w.Cursor, s.end, slices.Concat(e.missing, s.indexedIn(w.Offset, s.end)))
		w.Offset = s.end
	}
	if e.reached != nil {
		*e.reached = w.Cursor
	}
	return found, nil
}

// indexed reports whether the offset index has an entry for a batch.
func (s *segment) indexed(h batchscan.Header) bool {
	entry, err := s.offsets.Lookup(h.Last)
	return err == nil && entry.Last == h.Last && entry.Position == h.Position
}

// indexedIn returns the last offsets of the intact indexes that lie in the range [from, to). A file without their batches is truncated or outdated.
func (s *segment) indexedIn(from, to kafka.Offset) (found []kafka.Offset) {
	if from >= to {
		return nil
	}
	// Without a checksum, an entry within the file may itself be what is wrong.
	if last, err := s.offsets.Lookup(math.MaxInt64); err == nil && from <= last.Last && last.Last < to && s.offsets.Verify() == nil &&
		(s.offsets.Sum() != index.NoSum || last.Position >= s.size.Load()) {
		found = append(found, last.Last)
	}
	if last, err := s.times.Max(); err == nil && from <= last.Offset && last.Offset < to && s.times.Sum() != index.NoSum && s.times.Verify() == nil {
		found = append(found, last.Offset)
	}
	return found
}

// boundaryBefore returns the start of an intact, indexed batch that ends before an offset, or the start of the segment.
func (s *segment) boundaryBefore(file batchscan.Segment, at kafka.Offset) batchscan.Cursor {
	file.Misplaced = nil // This search goes backward, and makes the same comparison.
	for at > s.base {
		entry, err := s.offsets.Lookup(at - 1)
		if err != nil || entry.Position == 0 || entry.Last >= at {
			break
		}
		w := batchscan.Walk(file, batchscan.Cursor{Position: entry.Position, Offset: s.base})
		h, _, err := w.Next()
		for err == nil && h.Last < entry.Last { // Apache Kafka 3.x stores the position of an append's first batch with the offset of its last one.
			h, _, err = w.Next()
		}
		if w.Release(); err == nil && h.Last == entry.Last {
			return batchscan.Cursor{Position: h.Position, Offset: h.Base}
		}
		at = entry.Last
	}
	return batchscan.Cursor{Offset: s.base}
}

// around returns an examination that covers the batch at a position.
func (s *segment) around(position int64) examination {
	entry, err := s.offsets.Before(position)
	if err != nil || entry.Position == 0 {
		return examination{from: s.base, bytes: position}
	}
	return examination{from: entry.Last, bytes: position - entry.Position}
}

// record examines the batch that an error refers to, or else the batch at offset from, and records what it finds. Log.appending must be held.
func (cs *Corruptions) record(s *segment, cause error, from kafka.Offset) {
	e := examination{from: from}
	var where *batchscan.Error
	if errors.As(cause, &where) && where.File == s.log.Name() {
		e = s.around(where.Position)
	}
	found, _ := cs.examine(cs.log.stateOf(s), e) // The caller has an error already, and the next read repeats the examination.
	cs.add(s, found)
}

// inspect examines a segment without blocking appends, and records what it finds. It returns filecache.ErrGone if the log has changed concurrently.
func (cs *Corruptions) inspect(s *segment, e examination) (found bool, err error) {
	l := cs.log
	state := l.lockedStateOf(s)
	ranges, err := cs.examine(state, e)
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.current(state) {
		return false, filecache.ErrGone
	}
	cs.add(s, ranges)
	return len(ranges) > 0, err
}

// inspectAt is like inspect for the segment that contains offset e.from. Its errors are protocol errors.
func (cs *Corruptions) inspectAt(e examination) error {
	for {
		if err := cs.log.check(); err != nil {
			return err
		}
		if _, err := cs.inspect(cs.log.segmentAt(e.from), e); !errors.Is(err, filecache.ErrGone) {
			return cs.log.searchFailed(err)
		}
	}
}

// Inspect verifies the batch that contains an offset, and the later batches of its segment that start within the given number of bytes. It records any
// corruption, and fails only if it cannot read the segment.
func (cs *Corruptions) Inspect(from kafka.Offset, bytes int64) error {
	return cs.inspectAt(examination{from: from, bytes: bytes})
}

// MarkMissing records the gap that contains an offset as corruption, because records are known to belong there. It does nothing if there is no such gap.
func (cs *Corruptions) MarkMissing(at kafka.Offset) error {
	return cs.inspectAt(examination{from: at, missing: []kafka.Offset{at}})
}
