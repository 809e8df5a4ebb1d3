package storage

import (
	"errors"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Read returns complete batches from one segment, starting with the batch that contains offset from. All returned batches start below upTo, and their
// total size is at most maxBytes. If minOne is true, the first batch is returned even if it exceeds maxBytes. The Slice is empty if there is nothing
// to read yet. Otherwise the caller must release it.
//
// upTo is the high watermark or the last stable offset for a consumer, and the log end offset for a follower. An offset outside the log causes
// OFFSET_OUT_OF_RANGE, and an offset from LogStart up to LocalStart causes OFFSET_MOVED_TO_TIERED_STORAGE. An offset that is known to be corrupt
// causes CORRUPT_MESSAGE. The Slice verifies the batches when they are used.
func (l *Log) Read(from kafka.Offset, maxBytes int, upTo kafka.Offset, minOne bool) (Slice, error) {
	s, _, err := l.readWith(from, maxBytes, upTo, minOne, false)
	return s, err
}

// ReadCommitted is like Read for read_committed consumers. upTo must not exceed the last stable offset. It also returns the aborted transactions that
// have records in the Slice (UnifiedLog.collectAbortedTransactions). Both results come from the same snapshot of the segments, because the index of a
// compacted segment may omit a transaction whose records are still in the segment that it replaced.
func (l *Log) ReadCommitted(from kafka.Offset, maxBytes int, upTo kafka.Offset, minOne bool) (Slice, []AbortedTransaction, error) {
	return l.readWith(from, maxBytes, upTo, minOne, true)
}

func (l *Log) readWith(from kafka.Offset, maxBytes int, upTo kafka.Offset, minOne, committed bool) (Slice, []AbortedTransaction, error) {
	for {
		if err := l.check(); err != nil {
			return Slice{}, nil, err
		}
		all := *l.segments.Load()
		s, err := l.read(all, from, int64(maxBytes), upTo, minOne)
		var aborted []AbortedTransaction
		if err == nil && committed && s.Len() > 0 {
			aborted, err = s.aborted(all, from, upTo)
		}
		if err == nil {
			return s, aborted, nil
		}
		s.Release()
		switch {
		case errors.Is(err, filecache.ErrGone):
			continue // The segment was deleted or the log was closed, so retry.
		case errors.Is(err, index.ErrCorruptTxn):
			if err := l.derived.repairAborted(from); err != nil {
				return Slice{}, nil, l.readFailed(err, from)
			}
		default:
			return Slice{}, nil, l.readFailed(err, from)
		}
	}
}

func (l *Log) read(all []*segment, from kafka.Offset, maxBytes int64, upTo kafka.Offset, minOne bool) (Slice, error) {
	for i := floor(all, from); ; i++ {
		if i == len(all) {
			return Slice{}, nil
		}
		// The order of these loads matters. See segment.size.
		var limit int64
		if i >= 0 {
			limit = all[i].size.Load()
		}
		end := l.LogEnd()
		if start := l.LogStart(); from < start || from > end || i < 0 {
			if from >= start && from <= end && !l.tiering.IsLocal() {
				return Slice{}, l.errMoved(from)
			}
			return Slice{}, errcode.New(errcode.OffsetOutOfRange, "offset %d of %s is outside the range %d to %d", from, l.options.Partition, start, end)
		}
		if from >= min(end, upTo) {
			return Slice{}, nil
		}
		if i < len(all)-1 {
			end = all[i+1].base
		}
		b := bounds{from: from, limit: limit, end: end, upTo: upTo, whole: upTo >= end, highWatermark: l.HighWatermark(), maxBytes: maxBytes, minOne: minOne}
		s, found, err := l.readSegment(all[i], b, i < len(all)-1)
		if err == nil && s.Len() > 0 {
			err = l.gaps.checkRead(all[i], from, s.Base)
		}
		if err != nil || found || i == len(all)-1 {
			return s, err
		}
		if err := l.gaps.checkRead(all[i], from, end); err != nil {
			return Slice{}, err
		}
		if all[i+1].base >= upTo {
			return Slice{}, nil
		}
	}
}

// readSegment reads from one segment, and rebuilds its indexes if they are corrupt. sealed is true if the segment is not active, so that its index
// cannot be ahead of its size. found is false if the segment ends before the offset, which happens if compaction removed its last records.
func (l *Log) readSegment(s *segment, b bounds, sealed bool) (slice Slice, found bool, err error) {
	f, err := s.log.Acquire()
	if err != nil {
		return Slice{}, false, err
	}
	if sealed && !s.corrupt() { // All batches are valid in a file that was overwritten with another version.
		if info, err := f.Stat(); err == nil && info.Size() != b.limit {
			if err := l.exclusively(s, l.corruptions.checkFileSize); err != nil {
				s.log.Release()
				return Slice{}, false, err
			}
		}
	}
	slice, found, err = s.slice(f, b, sealed)
	if errors.Is(err, errIndexAhead) {
		// While appends are locked out, the size covers every batch below the log end offset that the reader observed.
		l.appending.Lock()
		b.limit, b.end, b.whole = s.size.Load(), l.endOfSegment(s), false
		l.appending.Unlock()
		sealed = true
		slice, found, err = s.slice(f, b, sealed)
	}
	if errors.Is(err, index.ErrCorrupt) || batchscan.IsCorrupt(err) && !errors.Is(err, batchscan.ErrLegacy) {
		// The corrupt batch may precede or follow the requested one, and an index entry that does not match its batch may be right.
		if _, known := s.corruptionAt(b.from); !known {
			if damaged, _ := l.corruptions.inspect(s, examination{from: b.from, bytes: min(b.maxBytes, wholeSegment)}); damaged {
				slice, found, err = s.slice(f, b, sealed)
			}
		}
	}
	if errors.Is(err, index.ErrCorrupt) {
		if err = l.derived.reindex(s, err); err == nil {
			slice, found, err = s.slice(f, b, sealed)
		}
	}
	if err != nil || slice.length == 0 {
		s.log.Release()
		return Slice{}, found, err
	}
	slice.log = l
	return slice, found, nil
}

// errMoved returns the error for a read of an offset that is only in remote storage.
func (l *Log) errMoved(at kafka.Offset) error {
	return errcode.New(errcode.OffsetMovedToTieredStorage, "offset %d of %s is in remote storage; the local log starts at offset %d",
		at, l.options.Partition, l.LocalStart())
}
