package storage

import (
	"errors"
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// reindex rebuilds the indexes of a segment because one of them is inconsistent with it. Concurrent reads continue, and scan further while entries
// are missing.
func (l *Log) reindex(s *segment, cause error) error {
	l.appending.Lock()
	defer l.appending.Unlock()
	l.logger.Warn("rebuilding corrupt index", "partition", l.options.Partition.String(), "file", s.log.name(), "error", cause)
	return l.rebuildIndexes(s, s.size.Load())
}

// rebuildIndexes rebuilds the offset index and the time index for the first size bytes of a segment. It reads only batch headers. Batches after a
// corrupt one cannot be located, so the indexes end there.
func (l *Log) rebuildIndexes(s *segment, size int64) error {
	if err := s.reset(); err != nil {
		return err
	}
	f, err := s.log.acquire()
	if err != nil {
		return err
	}
	defer s.log.release()
	w := walk(f, s.log.name())
	defer w.done()
	interval := l.config.Load().IndexIntervalBytes
	for position := int64(0); position < size; {
		h, err := w.next(position, size)
		if isCorrupt(err) {
			l.recordCorruption(s, err, s.base)
			s.unread, s.unindexed = err, err
			break
		}
		if err != nil {
			return fmt.Errorf("rebuild the indexes of %s: %w", s.log.name(), err)
		}
		if err := s.indexBatch(h, interval); err != nil {
			return err
		}
		position = h.end()
	}
	return s.seal()
}

// seal finalizes the indexes of a segment, and rebuilds them if they are corrupt.
func (l *Log) seal(s *segment) error {
	err := s.seal()
	if errors.Is(err, errIndex) {
		l.logger.Warn("rebuilding corrupt index", "partition", l.options.Partition.String(), "file", s.log.name(), "error", err)
		err = l.rebuildIndexes(s, s.size.Load())
	}
	return err
}

// repairActive makes the indexes of the active segment usable before an append writes anything. intact is false if that is impossible, and the append
// must then go to a new segment that the corruption does not affect. hasProducerID is true if the append may complete transactions.
func (l *Log) repairActive(s *segment, hasProducerID bool) (intact bool, err error) {
	if err := s.loadMaxTimestamp(); errors.Is(err, errIndex) {
		l.logger.Warn("rebuilding corrupt index", "partition", l.options.Partition.String(), "file", s.log.name(), "error", err)
		if err := l.rebuildIndexes(s, s.size.Load()); err != nil {
			return false, err
		}
	} else if err != nil {
		return false, err
	}
	if s.corruption.Load() != nil {
		return false, nil
	}
	if !hasProducerID {
		return true, nil
	}
	_, err = s.aborted.all()
	if errors.Is(err, errTxnIndex) {
		err = l.rebuildAborted()
	}
	if err != nil && faultOf(err) == corruptionFault {
		l.recordCorruption(s, err, s.base)
		return false, nil
	}
	return err == nil, err
}

// reset clears the indexes that are derived from the segment's batch headers.
func (s *segment) reset() error {
	s.largest, s.timeLoaded, s.timeVerified, s.sinceIndex, s.first = noTime, true, true, 0, noFirst
	s.unread, s.unindexed = nil, nil
	if planted.Is(planted.TrustIndex) {
		return s.times.clear()
	}
	return errors.Join(s.offsets.clear(), s.times.clear())
}

// truncate truncates the segment file to size bytes.
func (s *segment) truncate(size int64) error {
	s.lastBatch.set(header{})
	if err := s.log.truncate(size); err != nil {
		return err
	}
	s.reserved = 0
	s.size.Store(size)
	s.synced.Store(-1)
	if d := s.corruption.Load(); d != nil && d.Position >= size {
		s.corruption.Store(nil)
	}
	return nil
}

// truncateIndexes removes the index entries for the data from position onward. end is the offset at that position.
func (s *segment) truncateIndexes(position int64, end kafka.Offset) error {
	i, _, err := s.offsets.floor(columnPosition, position-1)
	if err != nil {
		return err
	}
	if err := s.offsets.truncate(i + 1); err != nil {
		return err
	}
	if i, _, err = s.times.floor(columnTimeOffset, int64(end-1-s.base)); err != nil {
		return err
	}
	if err := s.times.truncate(i + 1); err != nil {
		return err
	}
	if err := s.aborted.truncate(end); err != nil {
		return err
	}
	s.timeLoaded, s.timeVerified, s.sinceIndex, s.unread, s.unindexed = false, false, 0, nil, nil
	if position == 0 {
		s.first = noFirst
	}
	return s.refreshTime(position)
}

// refreshTime recomputes the largest timestamp of the first size bytes from the time index and the batches after the last index entry.
func (s *segment) refreshTime(size int64) error {
	if err := s.loadMaxTimestamp(); err != nil {
		return err
	}
	f, err := s.log.acquire()
	if err != nil {
		return err
	}
	defer s.log.release()
	from, err := s.offsets.before(size)
	if err != nil {
		return err
	}
	w := walk(f, s.log.name())
	defer w.done()
	for position := from.position; position < size; {
		h, err := w.next(position, size)
		if err != nil {
			return err
		}
		if h.maxTimestamp > s.largest.timestamp {
			s.largest = timed{timestamp: h.maxTimestamp, offset: h.last}
		}
		position = h.end()
	}
	return nil
}

// drop removes the given segments from the end of the log, last one first. Each removal is durable before the next one starts, so that a crash leaves
// no gap.
func (l *Log) drop(all []*segment) error {
	if err := l.unlist(all); err != nil {
		return err
	}
	for i := len(all) - 1; i >= 0; i-- {
		if err := all[i].remove(); err != nil {
			return err
		}
		if err := vfs.SyncDir(l.fs(), l.dir); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes the segment's files, starting with the log file. After a crash, the next Open removes the orphaned indexes.
func (s *segment) remove() error {
	err := s.invalidate()
	for _, h := range []*file{s.log, s.offsets.file, s.times.file, s.aborted.file} {
		if e := h.cache.fs.Remove(h.name()); e != nil && !errors.Is(e, errNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}
