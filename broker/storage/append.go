package storage

import (
	"errors"
	"fmt"
	"math"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// AppendOptions describes the origin and the time of an append.
type AppendOptions struct {
	Origin producer.Origin
	NowMs  int64
	// TransactionVersion is the transaction version of the request that writes a marker, or 0 if it is unknown.
	TransactionVersion int16
	// Guard is the verification guard that Producers.Guard returned for a transactional batch. With 0, the batch may open a transaction without verification.
	Guard kafka.Guard
	// Ends is the only transaction that a marker may end (Producers.Transaction). With nil, the marker ends whichever transaction is open.
	Ends *producer.Transaction
}

// Appended is the result of an append.
type Appended struct {
	// First and Last are the offsets of the first and last record (inclusive).
	First, Last kafka.Offset
	LogStart    kafka.Offset
	// LogAppendTimeMs is the timestamp that the broker assigned to the records, or -1 if they keep the producer's timestamps. For a duplicate it is the
	// largest timestamp of the original batch, whether the broker or the producer assigned it (UnifiedLog.append).
	LogAppendTimeMs int64
	MaxTimestampMs  int64
	// Duplicate is true if the producer had already sent the batch. Nothing was written, and the offsets refer to the original batch.
	Duplicate bool
}

// appendSummary summarizes the batches of one append.
type appendSummary struct {
	batches       int
	size          int64
	first, last   kafka.Offset
	maxTimestamp  int64
	earliestMs    int64 // the lowest among the largest timestamps of the batches
	hasProducerID bool  // at least one batch has a producer ID or is a producer barrier
	epoch         kafka.LeaderEpoch
}

func (r *appendSummary) add(v batch.View) {
	if r.batches == 0 {
		r.first, r.maxTimestamp, r.earliestMs, r.epoch = v.BaseOffset(), v.MaxTimestamp(), math.MaxInt64, v.Epoch()
	}
	r.batches++
	r.size += int64(v.Size())
	r.last = v.LastOffset()
	r.maxTimestamp = max(r.maxTimestamp, v.MaxTimestamp())
	r.earliestMs = min(r.earliestMs, max(v.MaxTimestamp(), 0))
	r.hasProducerID = r.hasProducerID || producer.AffectedBy(v)
	r.epoch = max(r.epoch, v.Epoch())
}

// AppendLeader assigns the next offsets and the leader epoch to the batches of a client or a coordinator, in place, and appends them with a single
// write. A client sends exactly one batch, which is validated (batch.Rules). On return the batches are in the page cache. If flush.messages requires an
// fsync, see Options.WAL. The high watermark determines when they are committed. The log does not retain records, but may have modified it.
//
// Client errors are protocol errors (MESSAGE_TOO_LARGE, CORRUPT_MESSAGE, OUT_OF_ORDER_SEQUENCE_NUMBER and others) or a *batch.Rejection, and nothing is
// written. KAFKA_STORAGE_ERROR means that the log is now offline.
func (l *Log) AppendLeader(records []byte, epoch kafka.LeaderEpoch, o AppendOptions) (Appended, error) {
	ready, err := l.config.Load().check(records, o)
	if err != nil {
		return Appended{}, err
	}
	l.appending.Lock()
	a, err := l.appendLeader(ready.records, epoch, o)
	if !a.Duplicate {
		a.LogAppendTimeMs = ready.logAppendTimeMs
	}
	l.appending.Unlock()
	if err == nil {
		err = l.finishAppend()
	}
	return a, err
}

func (l *Log) appendLeader(records []byte, epoch kafka.LeaderEpoch, o AppendOptions) (Appended, error) {
	if err := l.check(); err != nil {
		return Appended{}, err
	}
	var r appendSummary
	next := l.LogEnd()
	for v := range batch.AllValidated(records) {
		batch.Restamp(v, next, epoch)
		r.add(v)
		next = v.EndOffset()
	}
	return l.append(records, r, o)
}

// AppendFollower appends batches with the leader's offsets and epochs, and records their gaps as legal. If the batches do not continue the log, it
// fails and writes nothing. flush.messages applies as it does to AppendLeader, because the next fetch tells the leader that this replica has the
// batches.
func (l *Log) AppendFollower(records []byte, nowMs int64) (Appended, error) {
	var r appendSummary
	next, gapEnd := l.LogEnd(), kafka.Offset(0)
	for v, err := range batch.All(records) {
		if err != nil {
			return Appended{}, wireError(err)
		}
		if err := v.CheckCRC(); err != nil {
			return Appended{}, wireError(err)
		}
		if v.BaseOffset() < next {
			return Appended{}, fmt.Errorf("append to follower log %s: out-of-order batch at offset %d, expected offset %d or higher", l.options.Partition,
				v.BaseOffset(), next)
		}
		if v.BaseOffset() > next {
			gapEnd = v.BaseOffset()
		}
		if err := l.admitTruncated(v); err != nil {
			return Appended{}, err
		}
		r.add(v)
		next = v.EndOffset()
	}
	if r.batches == 0 {
		return Appended{First: next, Last: next - 1, LogStart: l.LogStart(), LogAppendTimeMs: -1, MaxTimestampMs: -1}, nil
	}
	a, err := l.appendFollower(records, r, gapEnd, nowMs)
	if err == nil {
		err = l.finishAppend()
	}
	return a, err
}

func (l *Log) appendFollower(records []byte, r appendSummary, gapEnd kafka.Offset, nowMs int64) (Appended, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return Appended{}, err
	}
	if r.first < l.LogEnd() {
		return Appended{}, fmt.Errorf("append to follower log %s: batch at offset %d conflicts with a concurrent append (log end offset %d)",
			l.options.Partition, r.first, l.LogEnd())
	}
	if err := l.gaps.explain(gapEnd); err != nil {
		return Appended{}, l.fail(err)
	}
	r.hasProducerID = r.hasProducerID && !planted.Is(planted.ForgetProducers)
	return l.append(records, r, AppendOptions{Origin: producer.Replication, NowMs: nowMs})
}

// append writes validated batches that have their final offsets. l.appending must be held.
func (l *Log) append(records []byte, r appendSummary, o AppendOptions) (Appended, error) {
	// The wait for the lock is not tracked, because an index rebuild can hold it for seconds on a working disk.
	l.dir.appendWait.Join(l.options.Disk)
	defer l.dir.appendWait.Leave()
	a := Appended{First: r.first, Last: r.last, LogStart: l.LogStart(), LogAppendTimeMs: -1, MaxTimestampMs: r.maxTimestamp}
	c := l.config.Load()
	// A follower accepts any size from the leader, because segment.bytes may have been lowered since the leader's append.
	if r.size > c.SegmentBytes && o.Origin != producer.Replication {
		return Appended{}, errcode.New(errcode.RecordListTooLarge, "record batches of %d bytes exceed segment.bytes (%d)",
			r.size, c.SegmentBytes)
	}
	if err := l.producers.learnReset(r.epoch); err != nil {
		return Appended{}, err
	}
	unfolded := r.hasProducerID && !l.producers.known()
	if unfolded && o.Origin != producer.Replication {
		return Appended{}, l.producers.Check()
	}
	if r.hasProducerID = r.hasProducerID && !unfolded; r.hasProducerID {
		earlier, duplicate, err := l.producers.validate(records, o)
		if err != nil {
			return Appended{}, err
		}
		if duplicate {
			a.First, a.Last, a.LogAppendTimeMs, a.Duplicate = earlier.FirstOffset(), earlier.LastOffset, earlier.TimestampMs, true
			return a, nil
		}
	}
	s, err := l.maybeRoll(r, c, o.NowMs)
	if err == nil {
		err = l.markMirrored(r.epoch)
	}
	if err != nil {
		return Appended{}, l.fail(err)
	}
	if unfolded {
		s.aborted.Distrust()
	}
	if err := s.append(records, c.IndexIntervalBytes); err != nil {
		return Appended{}, l.fail(err)
	}
	if err := l.producers.commit(s, r); err != nil {
		return Appended{}, l.fail(err)
	}
	l.epochs.noteAppend(records, r.epoch)
	l.noteAppend(s, records, r, c.FlushMessages)
	l.end.Store(int64(r.last) + 1)
	s.writes.Add(s.size.Load(), o.NowMs)
	s.noteArrival(o.NowMs, r.earliestMs)
	s.size.Add(r.size)
	return a, nil
}

// maybeRoll returns the segment to append to. It rolls a new segment if the active segment is full or too old (LogSegment.shouldRoll).
func (l *Log) maybeRoll(r appendSummary, c *settings, nowMs int64) (*segment, error) {
	s := l.active()
	intact, err := l.derived.repairActive(s, r.hasProducerID)
	if err != nil {
		return nil, err
	}
	size := s.size.Load()
	full := size > 0 && (!intact || size+r.size > min(c.SegmentBytes, math.MaxInt32) ||
		s.offsets.Full(c.IndexBytes) || s.times.Full(c.IndexBytes))
	if !full && int64(r.last-s.base) <= math.MaxInt32 {
		old, err := l.rollDue(s, r, c, nowMs)
		if err == nil && old {
			l.options.RollPace.run(func() { s, err = l.roll(r.first, nowMs) })
		}
		return s, err
	}
	return l.roll(r.first, nowMs)
}

// rollDue reports whether the active segment is old enough to roll. The age is the difference between the timestamps of the new batches and of the
// segment's first batch. If the first batch has no timestamp, the broker's clock is used.
func (l *Log) rollDue(s *segment, r appendSummary, c *settings, nowMs int64) (bool, error) {
	if s.size.Load() == 0 {
		return false, nil
	}
	first, err := l.firstWritten(s)
	if err != nil {
		return false, err
	}
	age := nowMs - s.createdMs
	if first >= 0 {
		age = r.maxTimestamp - first
	}
	maximum := c.rollMs()
	return age > maximum-int64(l.options.Jitter*float64(min(c.SegmentJitterMs, maximum))), nil
}

// wireError returns the protocol error for batches that are malformed or too large.
func wireError(err error) error {
	code := errcode.CorruptMessage
	switch {
	case errors.Is(err, batch.ErrMagic):
		code = errcode.UnsupportedForMessageFormat
	case errors.Is(err, batch.ErrTooLarge):
		code = errcode.MessageTooLarge
	}
	return errcode.New(code, "%v", err)
}
