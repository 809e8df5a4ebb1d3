package storage

import (
	"errors"
	"fmt"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// bounds limits a read of one segment.
type bounds struct {
	from  kafka.Offset
	limit int64 // number of bytes of the segment that may be read
	upTo  kafka.Offset
	whole bool // every batch below limit starts below upTo

	maxBytes int64
	minOne   bool
}

// slice returns the batches within b. found is false if the segment has no batch that ends at or after b.from.
func (s *segment) slice(f vfs.File, b bounds, exact bool) (slice Slice, found bool, err error) {
	first, found := s.lastBatch.find(b.from, b.limit)
	if !found || s.corruption.Load() != nil { // Treat everything after corruption as lost, even if the cache could still find it.
		first, found, err = s.seek(f, b.from, b.limit, exact)
	}
	if err != nil || !found || first.base >= b.upTo {
		return Slice{}, found, err
	}
	stop := b.limit
	if !b.whole {
		if stop, err = s.positionOf(f, b.upTo, first.position, b.limit); err != nil {
			return Slice{}, true, err
		}
	}
	switch {
	case stop-first.position <= b.maxBytes:
	case first.size <= b.maxBytes:
		if stop, err = s.fit(f, first, b.maxBytes, stop); err != nil {
			return Slice{}, true, err
		}
	case b.minOne:
		stop = first.end()
	default:
		return Slice{}, true, nil
	}
	return Slice{file: s.log, f: f, position: first.position, length: stop - first.position, Base: first.base}, true, nil
}

// lastBatch caches the header of the most recently appended batch. Consumers and followers that are caught up read exactly that batch, and can locate
// it without reading the index or the file. It is safe for concurrent use.
type lastBatch struct {
	mu sync.Mutex
	h  header // has no epoch; size is 0 if nothing is cached
}

func (n *lastBatch) set(h header) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.h = h
}

// find returns the cached batch if it contains the offset and starts below position limit.
func (n *lastBatch) find(at kafka.Offset, limit int64) (h header, found bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.h, n.h.size > 0 && n.h.base <= at && at <= n.h.last && n.h.position < limit
}

// errIndexAhead marks an index entry that points past the segment size that a reader observed. The entry either belongs to a concurrently appended
// batch or is corrupt.
var errIndexAhead = errors.New("the index is ahead of the segment")

// seek returns the first batch below position limit that ends at or after an offset. found is false if there is none. exact is true if no batch up to
// that offset can lie beyond limit, for example because appends are locked out. If exact is false, an index entry that points beyond limit causes
// errIndexAhead, and the caller retries with l.appending held.
func (s *segment) seek(f vfs.File, at kafka.Offset, limit int64, exact bool) (h header, found bool, err error) {
	from, err := s.offsets.lookup(at)
	if err != nil {
		return header{}, false, err
	}
	switch {
	case from.position == 0 || from.position < limit:
	case exact:
		return header{}, false, s.badIndexEntry(from)
	default:
		return header{}, false, errIndexAhead
	}
	w := walk(f, s.log.name())
	defer w.done()
	for position := from.position; position < limit; position = h.end() {
		if h, err = s.follow(w, from, position, limit); err != nil {
			return header{}, false, err
		}
		if h.last >= at {
			return h, true, nil
		}
	}
	return header{}, false, nil
}

// positionOf returns the position of the first batch that starts at or after an offset, capped at limit. start is the position of an earlier batch.
func (s *segment) positionOf(f vfs.File, at kafka.Offset, start, limit int64) (int64, error) {
	from, err := s.offsets.lookup(at - 1)
	if err != nil {
		return 0, err
	}
	w := walk(f, s.log.name())
	defer w.done()
	for position := max(from.position, start); position < limit; {
		h, err := s.follow(w, from, position, limit)
		if isCorrupt(err) && position > start {
			return position, nil // The batches before the corruption are intact.
		}
		if err != nil {
			return 0, err
		}
		if h.base >= at {
			return position, nil
		}
		position = h.end()
	}
	return limit, nil
}

// fit returns the last batch boundary that is at most maxBytes after the start of batch first. That batch must fit in maxBytes.
func (s *segment) fit(f vfs.File, first header, maxBytes, limit int64) (int64, error) {
	bound := first.position + maxBytes
	from, err := s.offsets.before(bound)
	if err != nil {
		return 0, err
	}
	w := walk(f, s.log.name())
	defer w.done()
	position := max(from.position, first.position)
	for position < limit {
		h, err := s.follow(w, from, position, limit)
		if isCorrupt(err) && position > first.position {
			break
		}
		if err != nil {
			return 0, err
		}
		if h.end() > bound {
			break
		}
		position = h.end()
	}
	return position, nil
}

// endBefore returns the offset after the last batch that precedes position. position must be a batch boundary.
func (s *segment) endBefore(f vfs.File, position int64) (kafka.Offset, error) {
	from, err := s.offsets.before(position - 1)
	if err != nil {
		return 0, err
	}
	w := walk(f, s.log.name())
	defer w.done()
	end := s.base
	for at := from.position; at < position; {
		h, err := s.follow(w, from, at, position)
		if err != nil {
			return 0, err
		}
		at, end = h.end(), h.last+1
	}
	return end, nil
}

// follow reads the batch header at position. If the index entry from points to that position, follow verifies that the batch matches the entry.
func (s *segment) follow(w *walker, from indexed, position, limit int64) (header, error) {
	h, err := w.next(position, limit)
	if position != from.position || position == 0 || planted.Is(planted.TrustIndex) {
		return h, err
	}
	if err != nil || h.last != from.last {
		return header{}, s.badIndexEntry(from)
	}
	return h, nil
}

// badIndexEntry returns the error for an index entry that does not match a batch.
func (s *segment) badIndexEntry(from indexed) error {
	return fmt.Errorf("%w: %s expects a batch with last offset %d at position %d, but the segment has none", errIndex, s.offsets.file.name(), from.last,
		from.position)
}
