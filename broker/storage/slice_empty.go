package storage

import (
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/protocol/batch"
)

// CutAtPlaceholders separates the runs of empty batches that contain a placeholder (batch.View.Placeholder) from other batches. If the Slice starts with
// such a run, the result has at most limit batches of it, and onlyEmpty is true. Otherwise the result ends after the first batch of a run of two or more.
// The result replaces the Slice, so the caller releases only the result.
//
// CutAtPlaceholders reads only headers, and leaves any corruption to the read that follows.
func (s Slice) CutAtPlaceholders(limit int) (_ Slice, onlyEmpty bool) {
	if s.length == 0 {
		return s, false
	}
	if s.memory != nil {
		data := *s.memory
		length, onlyEmpty := cutAtPlaceholders(s.length, limit, func(at int64) (int64, bool) {
			v, _, err := batch.Next(data[at:])
			if err != nil {
				return 0, false
			}
			return int64(len(v)), v.Placeholder()
		})
		return MemorySlice(data[:length]), onlyEmpty
	}
	w := batchscan.Headers(s.f, s.segment.log.Name())
	defer w.Release()
	s.length, onlyEmpty = cutAtPlaceholders(s.length, limit, func(at int64) (int64, bool) {
		h, err := w.Next(s.position+at, s.position+s.length)
		if err != nil {
			return 0, false
		}
		return h.End() - s.position - at, w.RawHeader(h).Placeholder()
	})
	return s, onlyEmpty
}

// cutAtPlaceholders returns the length of the result of CutAtPlaceholders. batchAt returns size 0 where no complete batch starts.
func cutAtPlaceholders(length int64, limit int, batchAt func(position int64) (size int64, placeholder bool)) (_ int64, onlyEmpty bool) {
	var runStart int64 // The batches from runStart to at are empty.
	for at, found := int64(0), false; ; {
		size, placeholder := int64(0), false
		if at < length {
			size, placeholder = batchAt(at)
		}
		switch {
		case size == batch.HeaderSize:
			found = found || placeholder
		case found && runStart == 0:
			return min(at, int64(limit)*batch.HeaderSize), true
		case found && at-runStart > batch.HeaderSize:
			return runStart + batch.HeaderSize, false
		case size == 0:
			return length, false
		default:
			runStart, found = at+size, false
		}
		at += size
	}
}
