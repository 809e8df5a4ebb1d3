package reader

import (
	"errors"
	"io"
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
)

const (
	// copyLimit is the size up to which a result is assembled from several chunks. A result of half that size rather ends with its chunk, because another
	// fetch then costs less than the copy.
	copyLimit = 1 << 20
	// maxReadAheadItems limits the chunks and manifests that one read requests in advance.
	maxReadAheadItems = 64
)

// readLimit returns the offset at which a read stops.
func readLimit(l core.Log, q Request) kafka.Offset {
	if q.Committed {
		return min(l.LocalStart(), l.LastStable)
	}
	return l.LocalStart()
}

// read returns the batches for a request. It continues in the next segment if a segment ends with an offset gap.
func (t *task) read(q Request) (result Result, err error) {
	limit := readLimit(t.log, q)
	offset, found := q.Offset, false
	for !found {
		if offset >= limit {
			return Result{End: limit}, nil
		}
		from := offset
		offset, err = t.withExtent(from, func(e core.Extent) (err error) {
			result, found, err = t.readExtent(e, limit, q)
			return err
		})
		if err != nil {
			return Result{}, err
		}
	}
	if q.Committed {
		if result.Aborted, result.CheckLocal, err = t.aborted(result.Records, q.Offset, result.End); err != nil {
			return Result{}, err
		}
	}
	return result, nil
}

// readExtent reads from the start of an extent. found is false if the extent has no batch below limit.
func (t *task) readExtent(e core.Extent, limit kafka.Offset, q Request) (result Result, found bool, err error) {
	s, err := t.open(e.Segment)
	if err != nil {
		return Result{}, false, err
	}
	c, sequential, err := t.seek(s, e.From)
	if err != nil {
		return Result{}, false, err
	}
	start := c.position
	first, err := c.nextIn(e, e.From)
	switch {
	case errors.Is(err, io.EOF) || err == nil && first.BaseOffset() >= limit:
		c.close(s.manifest.Size())
		return Result{}, false, nil
	case err != nil:
		return Result{}, false, err
	case first.Size() > q.MaxBytes && !q.MinOne:
		return Result{End: q.Offset}, true, nil
	}
	records, end := c.extend(first, e, limit, q.MaxBytes)
	t.cache.acceptBatches(t.item(s, batchPart, start).key, end.position)
	s.manifest.bookmarks.add(end)

	next, window := end.position/s.manifest.ChunkSize(), t.config.ReadAheadBytes
	if !sequential {
		window = min(window, s.manifest.ChunkSize())
	}
	if end.offset >= min(e.End, limit) || end.position == s.manifest.Size() {
		c.close(s.manifest.Size())
	} else {
		c.close(end.position)
		if end.position%s.manifest.ChunkSize() > 0 {
			next++
		}
		window = t.readAhead(s, next, window)
	}
	t.readAheadFrom(e.End, limit, window)
	return Result{Records: slices.Clip(records), End: end.offset}, true, nil
}

// extend appends further batches to the one that the cursor has just read, as far as they are cached and valid. The next read reports what stopped it.
func (c *cursor) extend(records []byte, e core.Extent, limit kafka.Offset, maxBytes int) ([]byte, place) {
	c.cachedOnly = true
	end, owned := c.place, false
	for len(records) < maxBytes && end.offset < limit {
		// While records aliases a chunk, its capacity is the rest of that chunk.
		_, size, err := c.header(end)
		total := len(records) + int(size)
		if err != nil || total > maxBytes || total > cap(records) && (owned || total > copyLimit || len(records) >= min(maxBytes, copyLimit)/2) {
			break
		}
		v, err := c.nextIn(e, end.offset)
		if err != nil || v.BaseOffset() >= limit {
			break
		}
		if total > cap(records) {
			capacity := min(int64(maxBytes), copyLimit, int64(len(records))+c.manifest.Size()-end.position)
			c.task.charge(capacity)
			records, owned = append(make([]byte, 0, capacity), records...), true
		}
		if owned {
			records = append(records, v...)
		} else {
			records = records[:total]
		}
		end = c.place
	}
	return records, end
}

// readAhead requests the chunks of a segment from number first on, until they cover a window of bytes. It returns the rest of the window.
func (t *task) readAhead(s segment, first, window int64) int64 {
	size := s.manifest.ChunkSize()
	window = min(window, t.config.ReadAheadBytes, maxReadAheadItems*size)
	for n := first; n < int64(s.manifest.Chunks()) && window > 0; n++ {
		t.cache.prefetch(t.item(s, chunkPart, n))
		window -= min(size, s.manifest.Size()-n*size)
	}
	return window
}

// readAheadFrom requests the segments from an offset on, until they cover a window of bytes. The chunks of a segment are requested by the first read
// that finds its manifest in the cache.
func (t *task) readAheadFrom(offset, limit kafka.Offset, window int64) {
	if window <= 0 {
		return
	}
	var extents []core.Extent
	covered := int64(0)
	// A hole in the catalog is reported by the read that reaches it.
	_, _ = t.skipExtents(offset, limit, func(e core.Extent) bool {
		extents, covered = append(extents, e), covered+int64(e.Segment.Size)
		return covered < window && len(extents) < maxReadAheadItems
	})
	for _, e := range extents {
		m, ok := t.cache.prefetch(t.manifestItem(e.Segment)).(*manifest)
		switch s := (segment{e.Segment, m}); {
		case !ok:
			window -= int64(e.Segment.Size)
		case e.From > s.Start:
			// The segments overlap, so the position of the first chunk is not known yet.
			t.cache.prefetch(t.item(s, indexPart, int64(object.OffsetIndex)))
			return
		default:
			window = t.readAhead(s, 0, window)
		}
	}
}
