package core

import (
	"bytes"
	"iter"

	"kvorum/protocol/batch"
)

// comparison is the result of comparing a source batch with the local log.
type comparison uint8

const (
	// incomparable means that compaction has left no record on both sides.
	incomparable comparison = iota
	same
	different
)

// compare compares a source batch with the first local batch that does not end before it, which may be nil. Compaction removes records from a batch and
// rewrites it, but preserves its offset range and its producer.
func compare(local, source batch.View) comparison {
	switch {
	case local == nil || local.BaseOffset() >= source.EndOffset(),
		(local.Filler() || source.Filler()) && local.Count() == 0 && source.Count() == 0:
		return incomparable
	case local.BaseOffset() != source.BaseOffset() || local.EndOffset() != source.EndOffset():
		return different
	case local.CRC() == source.CRC():
		return same
	case local.ProducerID() != source.ProducerID() || local.ProducerEpoch() != source.ProducerEpoch() || local.BaseSequence() != source.BaseSequence() ||
		local.Control() != source.Control() || local.Barrier():
		return different
	}
	return compareRecords(local, source)
}

// compareRecords compares the records that are in both batches.
func compareRecords(local, source batch.View) comparison {
	localRecords, localErr := local.AppendInflated(nil, batch.DefaultInflateLimit)
	sourceRecords, sourceErr := source.AppendInflated(nil, batch.DefaultInflateLimit)
	if localErr != nil || sourceErr != nil {
		return incomparable
	}
	result := incomparable
	a, b := local.RecordsIn(localRecords), source.RecordsIn(sourceRecords)
	for more := a.Next() && b.Next(); more; {
		switch {
		case a.Offset() < b.Offset():
			more = a.Next()
		case a.Offset() > b.Offset():
			more = b.Next()
		case timestampOf(local, a.Record()) != timestampOf(source, b.Record()) || !sameFields(a.Record(), b.Record()):
			return different
		default:
			result, more = same, a.Next() && b.Next()
		}
	}
	return result
}

func timestampOf(v batch.View, r batch.Record) int64 {
	if v.LogAppendTime() {
		return v.MaxTimestamp()
	}
	return v.BaseTimestamp() + r.TimestampDelta
}

// sameFields compares the keys, values and headers of two records. It does not collect the headers, because a small compressed batch can have millions.
func sameFields(a, b batch.Record) bool {
	if !bytes.Equal(a.Key, b.Key) || !bytes.Equal(a.Value, b.Value) || a.HeaderCount != b.HeaderCount {
		return false
	}
	if a.HeaderCount == 0 {
		return true
	}
	next, stop := iter.Pull2(b.Headers())
	defer stop()
	for key, value := range a.Headers() {
		if otherKey, otherValue, ok := next(); !ok || !bytes.Equal(key, otherKey) || !bytes.Equal(value, otherValue) {
			return false
		}
	}
	return true
}
