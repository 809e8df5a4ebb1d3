package metadatalog

import (
	"fmt"
	"math"

	"kvorum/internal/kafka"
)

// write performs one write. f validates and commits it with the writing lock held, and returns a function that updates the in-memory state, which
// write calls with mu held.
func (s *Store) write(what string, f func(e *engine) (update func(), err error)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.failed != nil {
		return fmt.Errorf("%s: %w", what, s.failed)
	}
	if s.isClosed() {
		return fmt.Errorf("%s: %w", what, ErrClosed)
	}
	if s.opts.ReadOnly {
		return fmt.Errorf("%s: %w", what, ErrReadOnly)
	}
	update, err := f(s.engine.engine)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	end := s.engine.state.end
	update()
	if s.engine.state.end != end {
		s.notify()
	}
	return nil
}

func (s *Store) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// fail records err, after which the database accepts no more writes.
func (s *Store) fail(err error) error {
	s.failed = err
	return err
}

// Append writes a atomically. It verifies that the batches are contiguous with the log (ErrNotContiguous), that epochs do not decrease
// (ErrEpochBackwards), and each batch's checksum (batch.ErrCorrupt). Unless a.Sync is set, a crash may lose this write and all later ones.
//
// After a disk error, every later write fails with the same error. The failed Append may or may not be present after a restart.
func (s *Store) Append(a Append) error {
	return s.write("append", func(e *engine) (func(), error) {
		views, epochs, err := e.state.check(a)
		if err != nil {
			return nil, err
		}
		if err := e.append(a, views, epochs, a.Sync); err != nil {
			return nil, s.fail(fmt.Errorf("append at offset %d: %w", e.state.end, err))
		}
		return func() {
			e.state.appended(a, views, epochs)
			for _, v := range views {
				s.cache.add(v)
			}
		}, nil
	})
}

// Sync returns once all previously completed writes are on disk.
func (s *Store) Sync() error {
	return s.write("sync", func(e *engine) (func(), error) {
		if err := e.sync(); err != nil {
			return nil, s.fail(fmt.Errorf("sync metadata store %s: %w", s.dir, err))
		}
		return func() {}, nil
	})
}

// TrimTo removes every batch before start. A snapshot must cover the removed batches. TrimTo does nothing if the log already starts at or after
// start. It returns ErrOffsetOutOfRange if start is above EndOffset, and ErrNotBoundary if start is in the middle of a batch, because snapshots end
// on batch boundaries. The trim is durable after the next Sync.
func (s *Store) TrimTo(start kafka.Offset) error {
	return s.write("trim", func(e *engine) (func(), error) {
		if start <= e.state.start {
			return func() {}, nil
		}
		if start > e.state.end {
			return nil, fmt.Errorf("trim the metadata log to offset %d: %w: the log ends at %d", start, ErrOffsetOutOfRange, e.state.end)
		}
		if start < e.state.end {
			base, err := e.batchBase(start)
			if err == nil && base != start {
				err = fmt.Errorf("%w that starts at offset %d", ErrNotBoundary, base)
			}
			if err != nil {
				return nil, fmt.Errorf("trim the metadata log to offset %d: %w", start, err)
			}
		}
		removed, err := e.rangeBytes(0, start)
		if err != nil {
			return nil, fmt.Errorf("trim the metadata log to offset %d: %w", start, err)
		}
		next := e.state.clone()
		next.trimmed(start, removed)
		return s.replace(e, 0, start, next, Append{}, false)
	})
}

// Reset empties the log and makes it continue at the end of a snapshot. at.Offset is the snapshot's end offset, and at.Epoch is the epoch of its last
// record. An appliedIndex of 0 leaves the stored index unchanged, and private is merged into the existing private values. The reset is durable when
// it returns.
func (s *Store) Reset(at kafka.EpochOffset, appliedIndex uint64, private map[string][]byte) error {
	return s.write("reset", func(e *engine) (func(), error) {
		if at.Offset < 0 || at.Epoch < 0 {
			return nil, fmt.Errorf("reset the metadata log to offset %d of epoch %d: %w", at.Offset, at.Epoch, ErrOffsetOutOfRange)
		}
		a := Append{AppliedIndex: appliedIndex, Private: private}
		if err := e.state.checkSmall(a); err != nil {
			return nil, err
		}
		next := e.state.clone()
		next.reset(at)
		next.appended(a, nil, nil)
		return s.replace(e, 0, math.MaxInt64, next, a, true)
	})
}

// replace removes the batches whose last offsets are in [from, to), and returns a function that makes next the current state.
func (s *Store) replace(e *engine, from, to kafka.Offset, next state, a Append, wait bool) (func(), error) {
	if err := e.rewrite(from, to, next, a, wait); err != nil {
		return nil, s.fail(fmt.Errorf("remove batches from the metadata log: %w", err))
	}
	return func() {
		trimmed := next.end == e.state.end && next.start >= e.state.start
		e.state = next
		if trimmed {
			s.cache.trim(next.start)
			return
		}
		s.cache.clear()
	}, nil
}
