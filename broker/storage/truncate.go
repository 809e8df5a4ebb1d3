package storage

import (
	"errors"
	"fmt"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
)

// TruncateTo removes every batch that has records at or after offset to. The log then ends at to, or earlier if to is inside a batch or a gap. If to
// is at or after the log end offset, only the leader epochs that start at or after to are removed. The high watermark is capped at the new log end
// offset. If to is below the first segment, the log becomes empty and ends at to or at its log start offset, whichever is lower. The follower of a tiered
// partition then starts from remote storage again.
//
// The truncation is durable when TruncateTo returns, but the remaining records may not be. TruncateTo requests a Flush and does not wait for it (see
// truncate_marker.go).
func (l *Log) TruncateTo(to kafka.Offset) error {
	if to < 0 {
		panic(fmt.Sprintf("storage: cannot truncate %s to negative offset %d", l.options.Partition, to))
	}
	if err := l.flushTruncation(); err != nil { // There is only one marker at a time.
		return err
	}
	l.flushing.Lock()
	defer l.flushing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	if to >= l.LogEnd() {
		l.epochs.truncateEnd(to)
		return nil
	}
	if err := l.checkTruncatable(to); err != nil {
		return err
	}
	l.truncations.Add(1)
	oldStart, restart := l.LogStart(), to < l.FirstSegmentBase()
	if restart {
		to = min(to, oldStart)
	}
	err := l.beginTruncation(to)
	if err == nil {
		if restart {
			err = l.startAt(to)
		} else {
			err = l.truncate(to)
		}
	}
	if err == nil { // The log may end before to, and the next appends must not count as flushed.
		err = l.beginTruncation(l.LogEnd())
	}
	if err != nil {
		l.deletions.setStart(oldStart) // A lower offset may not have been stored, so the log must not be reopened with it.
		return l.fail(fmt.Errorf("truncate log %s to offset %d: %w", l.options.Partition, to, err))
	}
	l.noteTruncation(l.LogEnd())
	l.RequestFlush()
	return nil
}

// checkTruncatable returns CORRUPT_MESSAGE if there is corruption between an offset and the index entry before it. The truncation must then wait for the
// repair, because it cannot find its position.
func (l *Log) checkTruncatable(to kafka.Offset) error {
	s := l.segmentAt(to)
	found, err := l.corruptions.examine(l.stateOf(s), examination{from: to})
	l.corruptions.add(s, found)
	for _, c := range s.corruptions() {
		if entry, failure := s.offsets.Lookup(to - 1); c.From < to && (failure != nil || entry.Last < c.To || entry.Position < c.after().Position) {
			return l.searchFailed(c.Err)
		}
	}
	return l.searchFailed(err)
}

// TruncateFullyAndStartAt removes all records, and sets both the log start offset and the log end offset to at.
func (l *Log) TruncateFullyAndStartAt(at kafka.Offset) error {
	return l.restart(at, at, func() error { return l.startAt(at) })
}

// restart calls replace, which must replace all segments with an empty log that has the given start and end offsets. A failure takes the log offline.
func (l *Log) restart(start, end kafka.Offset, replace func() error) error {
	l.flushing.Lock()
	defer l.flushing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	l.truncations.Add(1)
	err := l.beginTruncation(start)
	if err == nil {
		err = replace()
	}
	if err != nil {
		return l.fail(fmt.Errorf("fully truncate log %s and restart it at offset %d: %w", l.options.Partition, end, err))
	}
	l.noteTruncation(0)
	return nil
}

// beginTruncation makes sure that neither the deletion state, a replay of the write-ahead log nor recovery relies on the records from an offset on.
func (l *Log) beginTruncation(to kafka.Offset) error {
	// The stored log start offset must hide the deleted records until they are gone (see storeLoweredStart).
	if err := l.deletions.withdraw(max(to, l.LogStart())); err != nil {
		return err
	}
	if err := l.dir.releaseWAL(); err != nil || to >= l.RecoveryPoint() {
		return err
	}
	// Lower the in-memory value first, so that a concurrent checkpoint cannot restore the higher recovery point.
	stored := l.recoveryPoint.Swap(int64(to))
	err := l.owner.LowerRecoveryPoint(to)
	if err != nil && to < l.LogEnd() { // The log is reopened with this value, and the next attempt must write the checkpoint again.
		l.recoveryPoint.Store(stored)
	}
	return err
}

// truncate truncates the log to an offset that is within its segments.
func (l *Log) truncate(to kafka.Offset) error {
	if err := l.derived.unrecordFrom(to); err != nil {
		return err
	}
	all := *l.segments.Load()
	keep := floor(all, to) + 1
	kept := all[:keep:keep]
	l.end.Store(int64(min(to, l.LogEnd())))
	l.segments.Store(&kept)
	if err := l.drop(all[keep:]); err != nil {
		return err
	}
	s := kept[keep-1]
	marker := l.markerFor(s, to)
	l.truncating = true
	end, err := l.truncateSegment(s, to)
	l.truncating = false
	if err != nil {
		return err
	}
	l.end.Store(int64(end))
	l.tiering.copied.Store(min(l.tiering.copied.Load(), int64(end)))
	oldStart := l.LogStart()
	if err := l.deletions.lowerStart(end); err != nil {
		return err
	}
	l.epochs.truncateEnd(end)
	if err := errors.Join(l.dropRollMarkers(end), l.corruptions.dropMarkers()); err != nil {
		return err
	}
	if err := l.producers.rewind(end); err != nil {
		return err
	}
	if err := l.persistTruncation(marker); err != nil {
		return err
	}
	return l.deletions.storeLoweredStart(oldStart, end)
}

// truncationPoint finds the first batch that ends at or after offset to. It returns the position of that batch, or the segment size if there is none,
// and the offset after the preceding batch.
func (s *segment) truncationPoint(to kafka.Offset) (position int64, end kafka.Offset, err error) {
	if c, corrupt := s.corruptionAt(to); corrupt && c.From == to {
		return c.Position, c.From, nil
	}
	position = s.size.Load()
	h, found, err := s.find(to)
	if err != nil {
		return 0, 0, err
	}
	if found {
		position = h.Position
	}
	end, err = s.endBefore(position)
	return position, end, err
}

// truncateSegment truncates the active segment before the first batch that ends at or after offset to. It returns the new log end offset. That is the
// offset after the last remaining batch, which is also what the next Open would find.
func (l *Log) truncateSegment(s *segment, to kafka.Offset) (kafka.Offset, error) {
	if _, err := s.aborted.All(); err != nil {
		if err := l.derived.rebuildAborted(s, to); batchscan.IsCorrupt(err) || errors.Is(err, errNoRemoteSnapshot) {
			s.aborted.Distrust()
		} else if err != nil {
			return 0, err
		}
	}
	size, end, err := s.truncationPoint(to)
	if err == nil { // The remaining entries get new checksums.
		err = errors.Join(s.offsets.Verify(), s.times.Verify())
	}
	if errors.Is(err, index.ErrCorrupt) {
		if err = l.derived.rebuildIndexes(s); err == nil {
			size, end, err = s.truncationPoint(to)
		}
	}
	if err != nil {
		return 0, err
	}
	if err := s.truncateIndexes(size, end); err != nil {
		return 0, err
	}
	if _, unknown := s.aborted.All(); unknown == nil {
		err = s.aborted.Truncate(end)
	}
	err = errors.Join(err, s.truncate(size))
	s.unread, s.unindexed = s.corruptionFrom(0), s.corruptionFrom(0)
	return end, err
}

// startAt removes all segments and creates an empty one with base offset at.
func (l *Log) startAt(at kafka.Offset) error {
	if err := l.dropAll(); err != nil {
		return err
	}
	if err := l.epochs.clear(!l.tiering.IsLocal()); err != nil {
		return err
	}
	if err := l.deletions.storeRestart(at, !l.tiering.IsLocal()); err != nil {
		return err
	}
	if err := l.createOnlySegment(at, at); err != nil {
		return err
	}
	if err := l.snapshots.dropDurablyFrom(0); err != nil {
		return err
	}
	l.producers.restartAt(at)
	return nil
}

// dropAll durably removes the files of all segments. The caller must then call createOnlySegment.
func (l *Log) dropAll() error {
	if err := l.dir.persistTopicID(); err != nil {
		return err
	}
	l.tiering.copied.Store(0)
	l.dir.manifest.DeleteClosed()
	if err := l.drop(*l.segments.Load()); err != nil {
		return err
	}
	if l.dir.manifest.RemovedEnd() > 0 {
		l.dir.manifest.DeleteRemovedEnd()
		if err := l.dir.commit(); err != nil {
			return err
		}
	}
	return errors.Join(l.dir.dropTruncationMarker(), l.dropRollMarkers(kafka.NoOffset))
}

// createOnlySegment makes an empty segment at offset end the only segment, and sets the log start offset and the log end offset.
func (l *Log) createOnlySegment(start, end kafka.Offset) error {
	s, err := createSegment(l.dir, end, "", l.options.NowMs)
	if err != nil {
		return err
	}
	l.dir.newFiles, s.unnamed = true, true
	l.segments.Store(&[]*segment{s})
	l.owner.SegmentCreated(l)
	l.deletions.setStart(start)
	l.end.Store(int64(end))
	l.producers.suspended.Store(nil)
	return l.corruptions.dropMarkers()
}

// EverTruncated reports whether the log has been truncated since it was opened.
func (l *Log) EverTruncated() bool { return l.truncations.Load() > 0 }
