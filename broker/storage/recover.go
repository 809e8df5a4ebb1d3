package storage

import (
	"errors"
	"math"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// recover returns the log end offset after an unclean shutdown (LogLoader.recoverLog). It trusts the segments that lie entirely below the recovery point, and
// verifies the others. It truncates the log at the first write that the crash may have torn, and records any other invalid bytes as corruption.
func (l *loader) recover(all []*segment, closed bool) (kafka.Offset, error) {
	l.suspendEpochs(all)
	first := max(floor(all, l.options.RecoveryPoint), 0)
	for _, s := range all[:first] {
		s.synced.Store(s.size.Load())
	}
	r := recoveryScan{l: l, closed: closed, end: all[first].base, after: all[first].base, epoch: kafka.NoEpoch}
	if err := l.producers.load(r.end); err != nil {
		return 0, err
	}
	for i := first; i < len(all); i++ {
		s := all[i]
		err := r.scan(s, all[i+1:])
		ends := errors.Is(err, errLogEnds)
		if err == nil || ends {
			err = r.storeAborted(ends)
		}
		switch {
		case err != nil:
		case ends:
			err = l.endAt(all[i:], r.w.Position)
			all = all[: i+1 : i+1]
		case i < len(all)-1:
			err = s.seal()
		}
		if err != nil {
			return 0, err
		}
	}
	// The last segment may have been truncated without an fsync, by endAt or by a process that was then killed. New records will reuse the offsets, so a
	// power loss must not bring back the old ones.
	if err := all[len(all)-1].log.Sync(); err != nil {
		return 0, err
	}
	l.segments.Store(&all)
	l.dir.newFiles = true
	if err := l.snapshots.dropDurablyFrom(r.end + 1); err != nil || l.producers.known() {
		return r.end, err
	}
	return r.end, l.producers.load(r.end) // A snapshot may follow the corruption.
}

// endAt truncates the first of the given segments without an fsync, and durably removes the others.
func (l *loader) endAt(tail []*segment, size int64) error {
	s := tail[0]
	// Delete the later segments first, so that they cannot survive a crash between the two steps.
	if err := l.drop(tail[1:]); err != nil || size == s.size.Load() {
		return err
	}
	return s.truncate(size)
}

// loadClean returns the log end offset after a clean shutdown. It reads only the last index entry of the last segment and the few headers after that entry.
// Unless a checkpoint confirms the result, it recovers the last segment.
func (l *loader) loadClean(all []*segment) (kafka.Offset, error) {
	for _, s := range all {
		s.synced.Store(s.size.Load())
	}
	s, o := all[len(all)-1], &l.options
	end, err := l.findEnd(s)
	if err != nil && (FaultOf(err) != CorruptionFault || errors.Is(err, batchscan.ErrLegacy)) {
		return 0, err
	}
	if _, closed := l.dir.manifest.Closed(end); err != nil || s.corrupt() || !closed && end != o.RecoveryPoint && s.size.Load() > 0 {
		if errors.Is(err, index.ErrCorrupt) {
			l.dir.logRebuild(s.log.Name(), err)
		}
		s.damage.Store(nil)
		// A clean shutdown flushes everything, and takes the last snapshot at the log end offset.
		o.Clean, o.NoLostWrites, o.RecoveryPoint = false, true, slices.Max(append([]kafka.Offset{o.RecoveryPoint, s.base}, l.snapshots.offsets...))
		if end, err = l.recover(all, true); err != nil || l.producers.known() {
			return end, err
		}
	}
	// Close writes a snapshot unless the log has never had a batch with a producer ID. An intact log with remote records always has a snapshot.
	if len(l.snapshots.offsets) == 0 && l.closedWithoutProducers(end) && !l.tiering.hasRemoteRecords(all[0].base) {
		l.producers.suspended.Store(nil)
		l.producers.state.Clear(end)
		return end, nil
	}
	l.end.Store(int64(end)) // It limits a corrupt range that the replay finds.
	return end, l.producers.rewind(end)
}

// findEnd scans a segment from its last index entry, and returns the end offset according to the unverified headers.
func (l *loader) findEnd(s *segment) (kafka.Offset, error) {
	size := s.size.Load()
	if size == 0 {
		return s.base, nil
	}
	f, err := s.log.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.log.Release()
	from, err := s.offsets.Lookup(math.MaxInt64)
	if err != nil {
		return 0, err
	}
	if from.Position >= size {
		return 0, s.badIndexEntry(from)
	}
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	end := s.base
	for position := from.Position; position < size; {
		h, err := s.follow(w, from, position, size)
		if errors.Is(err, batch.ErrMagic) {
			err = w.LegacyError(h, size, err)
		}
		if err != nil {
			return end, err
		}
		if s.timeVerified {
			h.MaxTimestamp = min(h.MaxTimestamp, s.largest.Timestamp)
		}
		if err := s.indexBatch(h, math.MaxInt64); err != nil {
			return 0, err
		}
		position, end = h.End(), h.Last+1
	}
	return end, nil
}

// closedWithoutProducers reports whether a cleanly closed log that has no producer snapshot needed none. Every roll writes one.
func (l *loader) closedWithoutProducers(end kafka.Offset) bool {
	closed, ok := l.dir.manifest.Closed(end)
	return ok && !closed.HasSnapshot || l.derived.inherited && l.SegmentCount() == 1
}
