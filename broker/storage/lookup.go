package storage

import (
	"errors"
	"fmt"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// bounds limits a read of one segment.
type bounds struct {
	from  kafka.Offset
	limit int64        // number of bytes of the segment that may be read
	end   kafka.Offset // above the offsets of the batches below limit
	upTo  kafka.Offset
	whole bool // every batch below limit starts below upTo

	highWatermark kafka.Offset
	maxBytes      int64
	minOne        bool
}

// slice returns the batches within b. found is false if the segment has no batch that ends at or after b.from.
func (s *segment) slice(f vfs.File, b bounds, exact bool) (slice Slice, found bool, err error) {
	if _, b.limit, err = s.intactRun(b.from, b.limit); err != nil {
		return Slice{}, false, err
	}
	first, found := s.findRecent(b.from, b)
	if !found {
		first, found, err = s.seek(f, b.from, b.limit, exact)
	}
	if found && first.Last >= b.end {
		err = batchscan.BeyondEnd(s.log.Name(), first, b.end)
	}
	if err != nil || !found || first.Base >= b.upTo {
		return Slice{}, found, err
	}
	stop := b.limit
	if !b.whole {
		if next, found := s.findRecent(b.upTo, b); found && next.Base == b.upTo {
			stop = next.Position
		} else if stop, err = s.positionOf(f, b.upTo, first.Position, b.limit); err != nil {
			return Slice{}, true, err
		}
	}
	switch {
	case stop-first.Position <= b.maxBytes:
	case first.Size <= b.maxBytes:
		if stop, err = s.fit(f, first, b.maxBytes, stop); err != nil {
			return Slice{}, true, err
		}
	case b.minOne:
		stop = first.End()
	default:
		return Slice{}, true, nil
	}
	return Slice{segment: s, f: f, limit: b.limit, end: b.end, position: first.Position, length: stop - first.Position, Base: first.Base}, true, nil
}

// findRecent returns the batch that contains an offset without any file I/O, if it is the latest batch or a recent one that is not committed yet. Older
// batches may have left the page cache, so their headers are read again, which detects corruption.
func (s *segment) findRecent(at kafka.Offset, b bounds) (batchscan.Header, bool) {
	h, latest, found := s.recent.Find(at)
	return h, found && (latest || at >= b.highWatermark) && h.Position < b.limit
}

// errIndexAhead marks an index entry that points past the segment size that a reader observed. The entry either belongs to a concurrently appended
// batch or is corrupt.
var errIndexAhead = errors.New("the index is ahead of the segment")

// seek returns the first batch below position limit that ends at or after an offset. found is false if there is none. exact is true if no batch up to
// that offset can lie beyond limit, for example because appends are locked out. If exact is false, an index entry that points beyond limit causes
// errIndexAhead, and the caller retries with l.appending held.
func (s *segment) seek(f vfs.File, at kafka.Offset, limit int64, exact bool) (h batchscan.Header, found bool, err error) {
	cursor, limit, err := s.intactRun(at, limit)
	if err != nil {
		return batchscan.Header{}, false, err
	}
	from, err := s.offsets.Lookup(at)
	if err != nil {
		return batchscan.Header{}, false, err
	}
	switch {
	case from.Position <= cursor.Position:
		from = index.OffsetEntry{}
	case from.Position < limit:
		cursor.Position = from.Position
	case exact:
		return batchscan.Header{}, false, s.badIndexEntry(from)
	default:
		return batchscan.Header{}, false, errIndexAhead
	}
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	// A corrupt length or last offset looks like a gap, so the batch before a gap is verified.
	var previous batchscan.Header
	for ; cursor.Position < limit; cursor = h.After() {
		if from.Position > 0 && cursor.Position == from.Position {
			h, err = s.follow(w, from, cursor.Position, limit)
		} else {
			h, err = w.NextInOrder(cursor, limit, limit)
		}
		if err != nil {
			return batchscan.Header{}, false, err
		}
		if h.Last >= at && h.Base > at && previous.Size > 0 {
			err = w.CheckCRC(previous)
		}
		if previous = h; h.Last >= at {
			return h, err == nil, err
		}
	}
	if previous.Size > 0 {
		err = w.CheckCRC(previous)
	}
	return batchscan.Header{}, false, err
}

// positionOf returns the position of the first batch that starts at or after an offset, capped at limit. start is the position of an earlier batch.
func (s *segment) positionOf(f vfs.File, at kafka.Offset, start, limit int64) (int64, error) {
	from, err := s.offsets.Lookup(at - 1)
	if err != nil {
		return 0, err
	}
	if from.Position >= s.size.Load() { // No batch can confirm the entry.
		from = index.OffsetEntry{}
	}
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	for position := max(from.Position, start); position < limit; {
		h, err := s.follow(w, from, position, limit)
		if batchscan.IsCorrupt(err) && position > start {
			return position, nil // The batches before the corruption are intact.
		}
		if err != nil {
			return 0, err
		}
		if h.Base >= at {
			return position, nil
		}
		position = h.End()
	}
	return limit, nil
}

// fit returns the last batch boundary that is at most maxBytes after the start of batch first. That batch must fit in maxBytes.
func (s *segment) fit(f vfs.File, first batchscan.Header, maxBytes, limit int64) (int64, error) {
	bound := first.Position + maxBytes
	from, err := s.offsets.Before(bound)
	if err != nil {
		return 0, err
	}
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	position := max(from.Position, first.Position)
	for position < limit {
		h, err := s.follow(w, from, position, limit)
		if batchscan.IsCorrupt(err) && position > first.Position {
			break
		}
		if err != nil {
			return 0, err
		}
		if h.End() > bound {
			break
		}
		position = h.End()
	}
	return position, nil
}

// endBefore returns the offset after the last batch that precedes position. position must be a batch boundary.
func (s *segment) endBefore(position int64) (kafka.Offset, error) {
	f, err := s.log.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.log.Release()
	from, err := s.offsets.Before(position - 1)
	if err != nil {
		return 0, err
	}
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	end := s.base
	for at := from.Position; at < position; {
		h, err := s.follow(w, from, at, position)
		if err != nil {
			return 0, err
		}
		at, end = h.End(), h.Last+1
	}
	return end, nil
}

// follow reads the batch header at position. If the index entry from points to that position, follow verifies that the batch matches the entry.
func (s *segment) follow(w *batchscan.Scanner, from index.OffsetEntry, position, limit int64) (batchscan.Header, error) {
	h, err := w.Next(position, limit)
	if position != from.Position || position == 0 || planted.Is(planted.TrustIndex) {
		return h, err
	}
	if err != nil || h.Last != from.Last {
		return batchscan.Header{}, s.badIndexEntry(from)
	}
	return h, nil
}

// badIndexEntry returns the error for an index entry that does not match a batch.
func (s *segment) badIndexEntry(from index.OffsetEntry) error {
	return fmt.Errorf("%w: %s expects a batch with last offset %d at position %d, but the segment has none", index.ErrCorrupt, s.offsets.File().Name(), from.Last,
		from.Position)
}
