package storage

import (
	"errors"
	"fmt"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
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
			if t.Timestamp < targetMs {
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
		if !errors.Is(err, filecache.ErrGone) {
			return found, l.readFailed(err, l.LocalStart())
		}
	}
}

// OffsetOfMaxTimestamp returns the first record that has the log's largest timestamp (ListOffsets with -3).
func (l *Log) OffsetOfMaxTimestamp() (TimestampOffset, error) {
	return l.lookup(func(all []*segment) (TimestampOffset, error) {
		best, in := index.NoTime, (*segment)(nil)
		for _, s := range all {
			t, err := l.largestTimestamp(s)
			if err != nil {
				return noRecord, err
			}
			if t.Timestamp > best.Timestamp {
				best, in = t, s
			}
		}
		if in == nil {
			return noRecord, nil
		}
		return l.findTimestamp(in, best.Timestamp, l.LogStart())
	})
}

// largestTimestamp returns the largest timestamp of a segment. If batches are corrupt, it relies on the time index, as Apache Kafka does. If that
// index was built after the corruption occurred, it returns an error along with the timestamp, because a larger timestamp may follow the corruption.
func (l *Log) largestTimestamp(s *segment) (index.TimeEntry, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	t, err := l.timeOf(s)
	return t, errors.Join(err, s.unindexed)
}

// timeOf returns the largest timestamp of a segment. l.appending must be held. Retention depends on this value, so the last entry of a preexisting
// time index is verified against its batch. If batches are corrupt, the result covers only the other batches, and segment.unread is set.
func (l *Log) timeOf(s *segment) (index.TimeEntry, error) {
	if s.timeVerified {
		return s.largest, nil
	}
	err := s.loadMaxTimestamp()
	if err == nil {
		err = s.confirmTime()
	}
	if errors.Is(err, index.ErrCorrupt) {
		err = l.derived.replaceIndexes(s, err)
	}
	if batchscan.IsCorrupt(err) {
		l.corruptions.record(s, err, s.base)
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
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	from := int64(0)
	if t != index.NoTime {
		h, err := s.confirm(f, t, size, true)
		if err != nil {
			return err
		}
		from = h.End()
	}
	for h, err := range batchscan.Each(f, s.log.Name(), from, size) {
		if batchscan.IsCorrupt(err) && (t == index.NoTime || !s.offsets.HasEntryAfter(from)) {
			s.unindexed = err
		}
		if err != nil {
			return err
		}
		if h.MaxTimestamp > t.Timestamp {
			return fmt.Errorf("%w: %s ends with timestamp %d, but offset %d has timestamp %d", index.ErrCorrupt, s.times.File().Name(), t.Timestamp, h.Last,
				h.MaxTimestamp)
		}
		from = h.End()
	}
	return nil
}

// confirm returns the batch that a time index entry refers to, or index.ErrCorrupt if they do not match.
func (s *segment) confirm(f vfs.File, t index.TimeEntry, limit int64, exact bool) (batchscan.Header, error) {
	h, found, err := s.seek(f, t.Offset, limit, exact)
	if err == nil && (!found || h.MaxTimestamp != t.Timestamp || t.Offset < s.base) {
		err = fmt.Errorf("%w: %s has an entry for offset %d with timestamp %d that matches no batch",
			index.ErrCorrupt, s.times.File().Name(), t.Offset, t.Timestamp)
	}
	return h, err
}

// findTimestamp searches one segment. If the indexes turn out to be corrupt, it rebuilds them and searches again.
func (l *Log) findTimestamp(s *segment, target int64, start kafka.Offset) (TimestampOffset, error) {
	found, err := l.searchTimestamp(s, target, start, false)
	if !errors.Is(err, index.ErrCorrupt) && !errors.Is(err, errIndexAhead) {
		return found, err
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if found, err = l.searchTimestamp(s, target, start, true); errors.Is(err, index.ErrCorrupt) {
		if err = l.derived.replaceIndexes(s, err); err == nil {
			return l.searchTimestamp(s, target, start, true)
		}
	}
	return found, err
}

// searchTimestamp returns the first record of a segment that is at or after offset start and has a timestamp of at least target.
func (l *Log) searchTimestamp(s *segment, target int64, start kafka.Offset, exact bool) (TimestampOffset, error) {
	entry, err := s.times.Start(target)
	if err != nil {
		return noRecord, err
	}
	f, err := s.log.Acquire()
	if err != nil {
		return noRecord, err
	}
	defer s.log.Release()
	limit := s.size.Load()
	if entry.Timestamp >= 0 {
		if _, err := s.confirm(f, entry, limit, exact); err != nil {
			return noRecord, err
		}
	}
	h, found, err := s.seek(f, max(entry.Offset, start), limit, exact)
	if err != nil || !found {
		return noRecord, err
	}
	w := batchscan.Walk(batchscan.Segment{File: f, Path: s.log.Name(), Size: limit, End: batchscan.NoEnd}, batchscan.Cursor{Position: h.Position, Offset: h.Base})
	defer w.Release()
	for {
		if c, corrupt := s.corruptionAt(w.Offset); corrupt || w.Position >= limit {
			return noRecord, c.Err
		}
		h, v, err := w.Next()
		if err != nil {
			return noRecord, err
		}
		if h.MaxTimestamp < target || h.Last < start {
			continue
		}
		if found, err := searchBatch(v, target, start); err != nil || found.Offset >= 0 {
			return found, err
		}
	}
}

// searchBatch returns the first record of a batch that is at or after offset start and has a timestamp of at least target.
func searchBatch(v batch.View, target int64, start kafka.Offset) (TimestampOffset, error) {
	if v.LogAppendTime() { // Every record has the batch's timestamp.
		return TimestampOffset{TimestampMs: v.MaxTimestamp(), Offset: max(v.BaseOffset(), start), Epoch: v.Epoch()}, nil
	}
	found := noRecord
	err := v.Outlines(func(r batch.Outline) bool {
		t, at := v.BaseTimestamp()+r.TimestampDelta, v.BaseOffset()+kafka.Offset(r.OffsetDelta)
		if t < target || at < start {
			return true
		}
		found = TimestampOffset{TimestampMs: t, Offset: at, Epoch: v.Epoch()}
		return false
	})
	return found, err
}
