package storage

import (
	"errors"
	"fmt"
	"math"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// recover returns the log end offset after an unclean shutdown (LogLoader.recoverLog). It trusts the segments that lie entirely below the recovery
// point. In the other segments it validates the data past the recovery point, and truncates the log before the first torn or corrupt batch, or at
// the end of a segment that does not reach its roll marker.
func (l *Log) recover(all []*segment) (kafka.Offset, error) {
	l.suspendEpochs(all)
	defer func() { l.unverifiedEpochs = nil }()
	first := max(floor(all, l.options.RecoveryPoint), 0)
	for _, s := range all[:first] {
		s.synced.Store(s.size.Load())
	}
	trusted := all[:first:first]
	l.segments.Store(&trusted)
	end := all[first].base
	at, err := l.loadSnapshot(end)
	if err != nil {
		return 0, err
	}
	if err := l.replay(at, end); err != nil {
		return 0, err
	}
	for i := first; i < len(all); i++ {
		s := all[i]
		lost := l.hasRollMarker(end, s.base)
		if _, hasGap := l.Gap(); lost && hasGap { // The segments after a missing one may be the only copy of their records.
			l.list.lowerGap(end)
			l.list.gapUnsaved = true
		} else if lost {
			l.logger.Warn("truncating log at a gap left by lost writes", "partition", l.options.Partition.String(), "file", s.log.Name(), "offset", end)
			later := all[i:]
			all = all[:i:i]
			if err := l.drop(later); err != nil {
				return 0, err
			}
			break
		}
		next, size, err := l.recoverSegment(s, end, i == len(all)-1)
		if err != nil {
			return 0, err
		}
		end = next
		if err := l.syncAborted(s); err != nil {
			return 0, err
		}
		if size < s.size.Load() {
			// Delete the later segments first, so that they cannot survive a crash between the two steps.
			if err := l.drop(all[i+1:]); err != nil {
				return 0, err
			}
			all = all[: i+1 : i+1]
			if err := s.truncate(size); err != nil {
				return 0, err
			}
			// If the log ends at its recovery point and then rolls, no flush visits this segment again.
			if err := s.log.Sync(); err != nil {
				return 0, err
			}
		}
		if i < len(all)-1 {
			if err := s.seal(); err != nil {
				return 0, err
			}
		}
	}
	l.segments.Store(&all)
	if err := l.dropSnapshotsDurably(end + 1); err != nil {
		return 0, err
	}
	l.newFiles = true
	return end, nil
}

// syncAborted fsyncs the rebuilt transaction index of a segment that has records below the recovery point. A later flush might never visit this
// segment, and if a power loss removed the index, the loss would go undetected.
func (l *Log) syncAborted(s *segment) error {
	if s.base >= l.options.RecoveryPoint || planted.Is(planted.LoseAborted) {
		return nil
	}
	return s.aborted.Sync()
}

// recoverSegment scans a segment up to the first torn or corrupt batch, folds it into the producer state, and rebuilds its indexes. It returns the
// offset and the file position after the last intact batch.
//
// Below the recovery point it checks only headers. Those bytes were fsynced, so corruption there is caused by the disk and not by a crash, and it
// keeps the log offline for the operator to investigate. The exception is a last segment whose file was truncated. It has nothing left to preserve,
// and verify reports the loss.
func (l *Log) recoverSegment(s *segment, end kafka.Offset, last bool) (kafka.Offset, int64, error) {
	after := end
	if end = max(end, s.base); end > s.base {
		return 0, 0, fmt.Errorf("segment %s overlaps the previous segment, which ends at offset %d", s.log.Name(), end)
	}
	if err := errors.Join(s.reset(), s.aborted.Reset()); err != nil {
		return 0, 0, err
	}
	f, err := s.log.Acquire()
	if err != nil {
		return 0, 0, err
	}
	defer s.log.Release()
	size := s.size.Load()
	w := batchscan.Batches(f, s.log.Name())
	for position := int64(0); position < size; {
		h, err := l.recoverBatch(s, w, position, size, end)
		if batchscan.IsCorrupt(err) && !errors.Is(err, batchscan.ErrLegacy) && (end >= l.options.RecoveryPoint || last && l.endsInsideBatch(s, err)) {
			l.logger.Warn("truncating log at a torn or corrupt batch", "partition", l.options.Partition.String(),
				"file", s.log.Name(), "position", position, "offset", end, "bytes", size-position, "error", err)
			return end, position, nil
		}
		if err != nil {
			return 0, 0, err
		}
		l.deriveEpoch(h.Epoch, after, h.Base)
		position, after, end = h.End(), h.Last+1, h.Last+1
	}
	return end, size, nil
}

// recoverBatch validates one batch and adds it to the indexes and the producer state. end is the lowest valid base offset.
func (l *Log) recoverBatch(s *segment, w *batchscan.Scanner, position, size int64, end kafka.Offset) (batchscan.Header, error) {
	h, err := w.Next(position, size)
	switch {
	case errors.Is(err, batch.ErrMagic):
		return h, w.LegacyError(h, size, err)
	case err != nil:
		return h, err
	case h.Base < end:
		return h, w.BadBatch(position, batch.ErrCorrupt, "base offset %d, expected at least %d", h.Base, end)
	case end >= l.options.RecoveryPoint && l.wasTruncated(h.Base, h.Epoch):
		return h, w.BadBatch(position, batch.ErrCorrupt, "offset %d, which was truncated before the crash", h.Base)
	case int64(h.Last-s.base) > math.MaxInt32:
		return h, w.BadBatch(position, batch.ErrCorrupt, "last offset %d, which is too far from the segment's base offset", h.Last)
	}
	if h.Last >= l.options.RecoveryPoint && !planted.Is(planted.TrustTail) {
		if err := w.CheckCRC(h); err != nil {
			return h, err
		}
		if _, err := w.Next(position, size); err != nil { // Load the header into the scanner's buffer again.
			return h, err
		}
	}
	if err := l.fold(s, w, h); err != nil {
		return h, err
	}
	return h, s.indexBatch(h, l.config.Load().IndexIntervalBytes)
}

// loadClean returns the log end offset after a clean shutdown. It reads only the last index entry of the last segment and the few batches after that
// entry.
func (l *Log) loadClean(all []*segment) (kafka.Offset, error) {
	l.segments.Store(&all)
	for _, s := range all {
		s.synced.Store(s.size.Load())
	}
	s := all[len(all)-1]
	end, err := l.findEnd(s)
	if errors.Is(err, index.ErrCorrupt) {
		l.logger.Warn("rebuilding corrupt index", "partition", l.options.Partition.String(), "file", s.log.Name(), "error", err)
		if err := l.rebuildIndexes(s, s.size.Load()); err != nil {
			return 0, err
		}
		end, err = l.findEnd(s)
	}
	if l.endsInsideBatch(s, err) { // The files are not as the clean shutdown left them.
		s.damage.Store(nil)
		l.options.Clean = false
		return l.recover(all)
	}
	if batchscan.IsCorrupt(err) && !errors.Is(err, batchscan.ErrLegacy) {
		end, err = l.endFromCheckpoint(s, end, err)
	}
	if err != nil {
		return 0, err
	}
	if len(l.snapshots) == 0 && l.closedWithoutProducers(end) { // Close writes a snapshot unless the log has never had a batch with a producer ID.
		l.producing.Lock()
		defer l.producing.Unlock()
		l.producers.Clear(end)
		return end, nil
	}
	return end, l.rewindProducers(end)
}

// endFromCheckpoint returns the log end offset of a cleanly closed log that has a corrupt batch near its end. A clean shutdown flushes everything and
// takes the producer snapshot at the end, so both the recovery point and the last snapshot record that offset. The log is readable up to offset good.
func (l *Log) endFromCheckpoint(s *segment, good kafka.Offset, cause error) (kafka.Offset, error) {
	end := l.options.RecoveryPoint
	if n := len(l.snapshots); n > 0 {
		end = max(end, l.snapshots[n-1])
	}
	if end <= good { // New records would reuse the offsets of existing records.
		return 0, fmt.Errorf("%w; no checkpoint records the log end offset; move %s away to fetch the partition from another replica", cause, l.dir)
	}
	l.recordCorruption(s, cause, good)
	return end, nil
}

// rollPastCorruption rolls a new segment if the active segment is corrupt. New records can then be read, and the next startup can find the log end
// offset, even after a crash. A full disk must not prevent reads, so in that case the roll is left to the next append.
func (l *Log) rollPastCorruption(nowMs int64) error {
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

// findEnd scans a segment from its last index entry and returns its end offset. If it encounters a corrupt batch, it returns the error together with
// the offset after the last intact batch.
func (l *Log) findEnd(s *segment) (kafka.Offset, error) {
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
		if err := s.indexBatch(h, math.MaxInt64); err != nil {
			return 0, err
		}
		position, end = h.End(), h.Last+1
	}
	return end, nil
}
