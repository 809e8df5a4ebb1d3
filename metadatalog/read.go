package metadatalog

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Read returns whole batches, starting with the one that contains offset from. It returns at most maxBytes, but at least one batch, and may return
// less than is available. At EndOffset it returns nil and no error; before LogStart or after EndOffset it returns ErrOffsetOutOfRange. The caller
// must not modify the result, which stays valid indefinitely.
func (s *Store) Read(from kafka.Offset, maxBytes int) ([]byte, error) {
	s.mu.Lock()
	st := &s.engine.state
	if from < st.start || from > st.end {
		start, end := st.start, st.end
		s.mu.Unlock()
		return nil, fmt.Errorf("read offset %d: %w: the log has offsets %d to %d", from, ErrOffsetOutOfRange, start, end)
	}
	if from == st.end {
		s.mu.Unlock()
		return nil, nil
	}
	if b := s.cache.read(from, maxBytes); b != nil {
		s.mu.Unlock()
		return b, nil
	}
	e, end := s.use(), st.end
	s.mu.Unlock()
	if e == nil {
		return nil, fmt.Errorf("read offset %d: %w", from, ErrClosed)
	}
	defer e.release()
	return readBatches(opened(e.engine), from, end, maxBytes)
}

// readBatches reads batches below end from a database or a Pebble snapshot. The log may have been reset since the caller checked, so it relies
// only on what it finds. It ignores offsets from end on, because an in-progress write is visible in the database before it is on disk.
func readBatches(db pebble.Reader, from, end kafka.Offset, maxBytes int) ([]byte, error) {
	var lo, hi [9]byte
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: batchKey(lo[:0], from), UpperBound: batchKey(hi[:0], end)})
	if err != nil {
		return nil, fmt.Errorf("read offset %d: %w", from, err)
	}
	defer it.Close()
	var out []byte
	next := from
	for valid := it.First(); valid; valid = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return nil, fmt.Errorf("read offset %d: %w", next, err)
		}
		if len(out) > 0 && len(out)+len(value) > maxBytes {
			break
		}
		v, err := storedBatch(it.Key(), value)
		if err != nil {
			return nil, fmt.Errorf("read offset %d: %w", next, err)
		}
		if v.BaseOffset() > next {
			break // removed concurrently
		}
		out = append(out, v...)
		next = v.EndOffset()
	}
	if err := it.Error(); err != nil {
		return nil, fmt.Errorf("read offset %d: %w", next, err)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("read offset %d: %w: the batch was removed concurrently", from, ErrOffsetOutOfRange)
	}
	return out, nil
}

// batchBase returns the base offset of the batch that contains offset at.
func (e *engine) batchBase(at kafka.Offset) (kafka.Offset, error) {
	b, err := readBatches(opened(e), at, e.state.end, 1)
	if err != nil {
		return 0, err
	}
	return batch.View(b).BaseOffset(), nil
}

// rangeBytes returns the total size of the batches whose last offset is in [from, to). It reads all of them, which is acceptable because batches are
// rarely removed.
func (e *engine) rangeBytes(from, to kafka.Offset) (size int64, err error) {
	var lo, hi [9]byte
	it, err := opened(e).NewIter(&pebble.IterOptions{LowerBound: batchKey(lo[:0], from), UpperBound: batchKey(hi[:0], to)})
	if err != nil {
		return 0, err
	}
	defer it.Close()
	for valid := it.First(); valid; valid = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return 0, err
		}
		size += int64(len(value))
	}
	return size, it.Error()
}
