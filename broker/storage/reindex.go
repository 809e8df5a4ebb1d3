package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// reindex rebuilds the indexes of a segment because one of them is inconsistent with it. Concurrent reads continue, and scan further while entries
// are missing.
func (d *derivedFiles) reindex(s *segment, cause error) error {
	d.log.appending.Lock()
	defer d.log.appending.Unlock()
	return d.replaceIndexes(s, cause)
}

// replaceIndexes is like reindex, but Log.appending must be held.
func (d *derivedFiles) replaceIndexes(s *segment, cause error) error {
	d.log.dir.logRebuild(s.log.Name(), cause)
	return d.rebuildIndexes(s)
}

// rebuildIndexes rebuilds the offset index and the time index from the intact batches of a segment.
func (d *derivedFiles) rebuildIndexes(s *segment) error {
	l := d.log
	state := l.stateOf(s)
	d.saved = nil
	e := examination{from: s.base, bytes: wholeSegment, missing: s.indexedIn(s.base, state.end)}
	if err := s.reset(); err != nil {
		return err
	}
	var indexed int64
	interval := l.config.Load().IndexIntervalBytes
	e.each = func(h batchscan.Header, _ batch.View) error {
		indexed = h.End()
		return s.indexBatch(h, interval)
	}
	found, err := l.corruptions.examine(state, e)
	if err != nil {
		return fmt.Errorf("rebuild the indexes of %s: %w", s.log.Name(), err)
	}
	l.corruptions.add(s, found)
	if s.unread = s.corruptionFrom(0); s.unread == nil && indexed < state.bytes {
		s.unread = fmt.Errorf("%w: %w", batchscan.ErrLegacy, batch.ErrMagic)
	}
	s.unindexed = s.unread
	return s.seal()
}

// seal finalizes the indexes of a segment, and rebuilds them if they are corrupt.
func (d *derivedFiles) seal(s *segment) error {
	err := s.seal()
	if errors.Is(err, index.ErrCorrupt) {
		return d.replaceIndexes(s, err)
	}
	return err
}

// repairActive makes the indexes of the active segment usable before an append writes anything. intact is false if that is impossible, and the append
// must then go to a new segment that the corruption does not affect. hasProducerID is true if the append may complete transactions.
func (d *derivedFiles) repairActive(s *segment, hasProducerID bool) (intact bool, err error) {
	if err = s.loadMaxTimestamp(); errors.Is(err, index.ErrCorrupt) {
		err = d.replaceIndexes(s, err)
	}
	if err != nil || s.corrupt() {
		return false, err
	}
	if !hasProducerID {
		return true, nil
	}
	_, err = s.aborted.All()
	if errors.Is(err, index.ErrCorruptTxn) {
		err = d.rebuildAborted(s, d.log.endOfSegment(s))
	}
	if err != nil && FaultOf(err) == CorruptionFault {
		d.log.corruptions.record(s, err, s.base)
		return false, nil
	}
	return err == nil, err
}

// reset clears the indexes that are derived from the segment's batch headers.
func (s *segment) reset() error {
	s.largest, s.timeLoaded, s.timeVerified, s.sinceIndex, s.first = index.NoTime, true, true, 0, noFirst
	s.unread, s.unindexed = nil, nil
	if planted.Is(planted.TrustIndex) {
		return s.times.Clear()
	}
	return errors.Join(s.offsets.Clear(), s.times.Clear())
}

// truncate truncates the segment file to size bytes.
func (s *segment) truncate(size int64) error {
	s.recent.Clear()
	if err := s.log.Truncate(size); err != nil {
		return err
	}
	s.copies = slices.DeleteFunc(s.copies, func(c stateCopy) bool { return c.position > size })
	s.reserved = 0
	s.size.Store(size)
	s.synced.Store(-1)
	s.damage.Store(new(slices.DeleteFunc(slices.Clone(s.corruptions()), func(c Corruption) bool { return c.Position >= size })))
	return nil
}

// truncateIndexes removes the offset and time index entries for the data from position onward. end is the offset at that position.
func (s *segment) truncateIndexes(position int64, end kafka.Offset) error {
	if err := s.offsets.Truncate(position); err != nil {
		return err
	}
	if err := s.times.Truncate(end); err != nil {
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
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	from, err := s.offsets.Before(size)
	if err != nil {
		return err
	}
	for h, err := range batchscan.Each(f, s.log.Name(), from.Position, size) {
		if err != nil {
			return err
		}
		if h.MaxTimestamp > s.largest.Timestamp {
			s.largest = index.TimeEntry{Timestamp: h.MaxTimestamp, Offset: h.Last}
		}
	}
	return nil
}

// drop removes the given segments from the end of the log, last one first. Each removal is durable before the next one starts, so that a crash leaves
// no gap.
func (l *Log) drop(all []*segment) error {
	if len(all) == 0 {
		return nil
	}
	l.dir.unlist(all...)
	if err := l.dir.commitRemovals(); err != nil {
		return err
	}
	for i := len(all) - 1; i >= 0; i-- {
		if err := all[i].remove(); err != nil {
			return err
		}
		if err := l.dir.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes the segment's files, starting with the log file. After a crash, the next Open removes the orphaned indexes.
func (s *segment) remove() error {
	err := s.invalidate()
	for _, h := range s.files() {
		if e := h.FS().Remove(h.Name()); e != nil && !errors.Is(e, errNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}
