package storage

import (
	"errors"
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// TimestampOffset is the result of a timestamp lookup. Offset is NoOffset if no record matches.
type TimestampOffset struct {
	TimestampMs int64
	Offset      kafka.Offset
	Epoch       kafka.LeaderEpoch
}

var noRecord = TimestampOffset{TimestampMs: -1, Offset: kafka.NoOffset, Epoch: kafka.NoEpoch}

// OffsetForTimestamp returns the record with the lowest offset whose timestamp is at least targetMs (ListOffsets with a timestamp;
// UnifiedLog.fetchOffsetByTimestamp). It reads the records of one batch.
func (l *Log) OffsetForTimestamp(targetMs int64) (TimestampOffset, error) {
	return l.lookup(func(all []*segment) (TimestampOffset, error) {
		start := l.LogStart()
		for _, s := range all {
			t, err := l.largestTimestamp(s)
			if t.timestamp < targetMs {
				if err != nil {
					return noRecord, err
				}
				continue
			}
			found, err := l.findTimestamp(s, targetMs, start)
			if err != nil || found.Offset >= 0 {
				return found, err
			}
		}
		return noRecord, nil
	})
}

// lookup runs search on the segments, and retries if a segment was deleted or replaced concurrently.
func (l *Log) lookup(search func([]*segment) (TimestampOffset, error)) (TimestampOffset, error) {
	for {
		if err := l.check(); err != nil {
			return noRecord, err
		}
		found, err := search(*l.segments.Load())
		if !errors.Is(err, errGone) {
			return found, l.lookupFailed(err)
		}
	}
}

// OffsetOfMaxTimestamp returns the first record that has the log's largest timestamp (ListOffsets with -3).
func (l *Log) OffsetOfMaxTimestamp() (TimestampOffset, error) {
	return l.lookup(func(all []*segment) (TimestampOffset, error) {
		best, in := noTime, (*segment)(nil)
		for _, s := range all {
			t, err := l.largestTimestamp(s)
			if err != nil {
				return noRecord, err
			}
			if t.timestamp > best.timestamp {
				best, in = t, s
			}
		}
		if in == nil {
			return noRecord, nil
		}
		return l.findTimestamp(in, best.timestamp, l.LogStart())
	})
}

// lookupFailed converts the error of a lookup into the error for the client. l.appending must not be held.
func (l *Log) lookupFailed(err error) error {
	if err == nil || errcode.CodeOf(err) != errcode.UnknownServerError {
		return err
	}
	return l.readFailed(err, l.LogStart())
}

// largestTimestamp returns the largest timestamp of a segment. If batches are corrupt, it relies on the time index, as Apache Kafka does. If that
// index was built after the corruption occurred, it returns an error along with the timestamp, because a larger timestamp may follow the corruption.
func (l *Log) largestTimestamp(s *segment) (timed, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	t, err := l.timeOf(s)
	return t, errors.Join(err, s.unindexed)
}

// timeOf returns the largest timestamp of a segment. l.appending must be held. Retention depends on this value, so the last entry of a preexisting
// time index is verified against its batch. If batches are corrupt, the result covers only the other batches, and segment.unread is set.
func (l *Log) timeOf(s *segment) (timed, error) {
	if s.timeVerified {
		return s.largest, nil
	}
	err := s.loadMaxTimestamp()
	if err == nil {
		err = s.confirmTime()
	}
	if errors.Is(err, errIndex) {
		l.logger.Warn("rebuilding corrupt index", "partition", l.options.Partition.String(), "file", s.log.name(), "error", err)
		err = l.rebuildIndexes(s, s.size.Load())
	}
	if isCorrupt(err) {
		l.recordCorruption(s, err, s.base)
		s.unread, err = err, nil
	}
	s.timeVerified = err == nil
	return s.largest, err
}

// confirmTime verifies that the last entry of the time index matches its batch, and that no later batch has a larger timestamp.
func (s *segment) confirmTime() error {
	t, size := s.largest, s.size.Load()
	if size == 0 {
		return nil
	}
	f, err := s.log.acquire()
	if err != nil {
		return err
	}
	defer s.log.release()
	from := int64(0)
	if t != noTime {
		h, err := s.confirm(f, t, size, true)
		if err != nil {
			return err
		}
		from = h.end()
	}
	w := walk(f, s.log.name())
	defer w.done()
	for position := from; position < size; {
		h, err := w.next(position, size)
		if isCorrupt(err) && (t == noTime || !s.indexedAfter(position)) {
			s.unindexed = err
		}
		if err != nil {
			return err
		}
		if h.maxTimestamp > t.timestamp {
			return fmt.Errorf("%w: %s ends with timestamp %d, but offset %d has timestamp %d", errIndex, s.times.file.name(), t.timestamp, h.last,
				h.maxTimestamp)
		}
		position = h.end()
	}
	return nil
}

// indexedAfter reports whether the offset index has an entry beyond position, which shows that indexing did not stop there.
func (s *segment) indexedAfter(position int64) bool {
	e, ok, err := s.offsets.last()
	return err == nil && ok && columnPosition.of(e[:]) > position
}

// confirm returns the batch that a time index entry refers to, or errIndex if they do not match.
func (s *segment) confirm(f vfs.File, t timed, limit int64, exact bool) (header, error) {
	h, found, err := s.seek(f, t.offset, limit, exact)
	if err == nil && (!found || h.maxTimestamp != t.timestamp || t.offset < s.base) {
		err = fmt.Errorf("%w: %s has an entry for offset %d with timestamp %d that matches no batch", errIndex, s.times.file.name(), t.offset, t.timestamp)
	}
	return h, err
}

// findTimestamp searches one segment. If the indexes turn out to be corrupt, it rebuilds them and searches again.
func (l *Log) findTimestamp(s *segment, target int64, start kafka.Offset) (TimestampOffset, error) {
	found, err := l.searchTimestamp(s, target, start, false)
	if errors.Is(err, errIndex) {
		if err = l.reindex(s, err); err == nil {
			found, err = l.searchTimestamp(s, target, start, false)
		}
	}
	if errors.Is(err, errIndexAhead) {
		l.appending.Lock()
		defer l.appending.Unlock()
		if found, err = l.searchTimestamp(s, target, start, true); errors.Is(err, errIndex) {
			if err = l.rebuildIndexes(s, s.size.Load()); err == nil {
				found, err = l.searchTimestamp(s, target, start, true)
			}
		}
	}
	return found, err
}

// searchTimestamp returns the first record of a segment that is at or after offset start and has a timestamp of at least target.
func (l *Log) searchTimestamp(s *segment, target int64, start kafka.Offset, exact bool) (TimestampOffset, error) {
	entry, err := s.times.lookup(target - 1) // All records up to the entry's offset are older than target.
	if err != nil {
		return noRecord, err
	}
	f, err := s.log.acquire()
	if err != nil {
		return noRecord, err
	}
	defer s.log.release()
	limit := s.size.Load()
	if entry.timestamp >= 0 {
		if _, err := s.confirm(f, entry, limit, exact); err != nil {
			return noRecord, err
		}
	}
	h, found, err := s.seek(f, max(entry.offset, start), limit, exact)
	if err != nil || !found {
		return noRecord, err
	}
	w := walk(f, s.log.name())
	defer w.done()
	for position := h.position; position < limit; position = h.end() {
		if h, err = w.next(position, limit); err != nil {
			return noRecord, err
		}
		if h.maxTimestamp < target || h.last < start {
			continue
		}
		found, err := searchBatch(f, h, target, start)
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return noRecord, nil
}

// searchBatch returns the first record of a batch that is at or after offset start and has a timestamp of at least target.
func searchBatch(f vfs.File, h header, target int64, start kafka.Offset) (TimestampOffset, error) {
	data := make([]byte, h.size)
	if _, err := f.ReadAt(data, h.position); err != nil {
		return noRecord, fmt.Errorf("read the batch at offset %d: %w", h.base, err)
	}
	v, _, err := batch.Next(data)
	if err != nil {
		return noRecord, err
	}
	if v.LogAppendTime() { // Every record has the batch's timestamp.
		return TimestampOffset{TimestampMs: v.MaxTimestamp(), Offset: max(v.BaseOffset(), start), Epoch: v.Epoch()}, nil
	}
	found := noRecord
	err = v.Outlines(func(r batch.Outline) bool {
		t, at := v.BaseTimestamp()+r.TimestampDelta, v.BaseOffset()+kafka.Offset(r.OffsetDelta)
		if t < target || at < start {
			return true
		}
		found = TimestampOffset{TimestampMs: t, Offset: at, Epoch: v.Epoch()}
		return false
	})
	return found, err
}
