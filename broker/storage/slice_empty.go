package storage

import (
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/protocol/batch"
)

// CutAtEmptyBatches separates batches without records from the others. If the Slice starts with empty batches, the result has only those, and at most limit
// of them. Otherwise it ends between the first two adjacent empty batches. The result replaces the Slice, so the caller releases only the result.
//
// CutAtEmptyBatches reads only headers, and leaves any corruption to the read that follows.
func (s Slice) CutAtEmptyBatches(limit int) Slice {
	if s.length == 0 {
		return s
	}
	if s.memory != nil {
		data := *s.memory
		return MemorySlice(data[:cutAtEmpty(s.length, limit, func(at int64) (int64, error) {
			v, _, err := batch.Next(data[at:])
			return int64(len(v)), err
		})])
	}
	w := batchscan.Headers(s.f, s.segment.log.Name())
	defer w.Release()
	s.length = cutAtEmpty(s.length, limit, func(at int64) (int64, error) {
		h, err := w.Next(s.position+at, s.position+s.length)
		return h.End() - s.position - at, err
	})
	return s
}

// cutAtEmpty returns the length of the result of CutAtEmptyBatches.
func cutAtEmpty(length int64, limit int, sizeAt func(position int64) (int64, error)) int64 {
	var run int64 // the size of the empty batches directly before at
	for at := int64(0); at < length; {
		size, err := sizeAt(at)
		empty, leading := err == nil && size == batch.HeaderSize, run == at
		switch {
		case run > 0 && leading && (!empty || run >= int64(limit)*batch.HeaderSize):
			return at
		case err != nil:
			return length
		case !empty:
			run = 0
		case run > 0 && !leading:
			return at
		default:
			run += size
		}
		at += size
	}
	return length
}
