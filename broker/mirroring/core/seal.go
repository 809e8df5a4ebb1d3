package core

import (
	"cmp"
	"slices"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// noCoordinator is the coordinator epoch of the abort markers that a mirror writes. No transaction coordinator has it.
const noCoordinator = -1

func appendAbort(dst []byte, at kafka.Offset, epoch kafka.LeaderEpoch, timestampMs int64, e producer.Entry) []byte {
	return batch.AppendEndTxn(dst, at, epoch, timestampMs, batch.EndTxn{ProducerID: e.ID, ProducerEpoch: e.Epoch, CoordinatorEpoch: noCoordinator})
}

// Seal returns the batches that the log still lacks before it can accept producers: an abort marker for each open transaction. sinceMs is when the sealing
// of the topic began. The batches carry it as their timestamp, which tells them from mirrored ones, so that any later leader can continue.
func Seal(l Log, epoch kafka.LeaderEpoch, sinceMs int64) (records []byte) {
	if planted.Is(planted.LeaveTransactionsOpen) {
		return nil
	}
	for i, e := range l.OpenTransactions() {
		records = appendAbort(records, l.LogEnd()+kafka.Offset(i), epoch, sinceMs, e)
	}
	return records
}

// StopPointOf returns where the mirrored records of a sealed log end. It leaves SourceEndOffset unknown.
func StopPointOf(l Log, sinceMs int64) (mirror.StopPoint, error) {
	stop := mirror.StopPoint{EndOffset: l.LogEnd(), TimestampMs: -1, SourceEndOffset: kafka.NoOffset}
	for {
		v, err := batchBefore(l, stop.EndOffset)
		if err != nil {
			return stop, err
		}
		if v == nil {
			break
		}
		if !isPartOfSeal(v, sinceMs) {
			stop.TimestampMs = v.MaxTimestamp()
			break
		}
		stop.EndOffset--
	}
	aborted, err := l.AbortedFrom(stop.EndOffset)
	stop.AbortedCount, stop.Aborted = len(aborted), aborted[:min(len(aborted), mirror.MaxAbortedListed)]
	return stop, err
}

// TransactionalProducers returns the latest producers that have ended a transaction at the source, and their total number.
func TransactionalProducers(all []producer.Entry) (latest []mirror.Producer, count int) {
	for _, e := range all {
		if e.CoordinatorEpoch != noCoordinator {
			latest = append(latest, mirror.Producer{ID: e.ID, LastMs: e.TimestampMs})
		}
	}
	slices.SortFunc(latest, func(a, b mirror.Producer) int {
		return cmp.Or(cmp.Compare(b.LastMs, a.LastMs), cmp.Compare(a.ID, b.ID))
	})
	return latest[:min(len(latest), mirror.MaxAbortedListed)], len(latest)
}

func isPartOfSeal(v batch.View, sinceMs int64) bool {
	marker, isMarker, _ := v.EndTxn() // The log has validated its markers.
	return v.BaseTimestamp() == sinceMs && (v.Barrier() || isMarker && marker.CoordinatorEpoch == noCoordinator)
}

// LastTimestamp returns the largest timestamp in the last batch, or -1.
func LastTimestamp(l Log) (int64, error) {
	v, err := batchBefore(l, l.LogEnd())
	if v == nil {
		return -1, err
	}
	return v.MaxTimestamp(), nil
}

// batchBefore returns the batch that ends at an offset, or nil if the local log has none.
func batchBefore(l Log, end kafka.Offset) (batch.View, error) {
	if end <= l.LocalStart() {
		return nil, nil
	}
	v, err := l.Batch(end - 1)
	if err != nil || v == nil || v.EndOffset() != end {
		return nil, err
	}
	return v, nil
}

// MustTruncate reports whether the log still has records that an operator has asked to remove. t may be nil. A leader truncates before it appends
// anything, so the first batch from the offset on tells whether some leader has already done so. The leader epoch cache cannot tell, because a follower
// counts the offsets in a gap to the previous epoch.
func MustTruncate(l Log, t *mirror.Truncation) (bool, error) {
	if t == nil || t.Offset >= l.LogEnd() {
		return false, nil
	}
	first, err := l.Batch(max(t.Offset, l.LocalStart()))
	return first != nil && (first.Epoch() < t.LeaderEpoch || planted.Is(planted.TruncateMirrorAgain)), err
}

// MustTruncateEmpty is like MustTruncate for a log without local records, which cannot show whether it has been truncated. Only the leader of the
// truncation's own epoch truncates such a log, and it must ask only before its first append.
func MustTruncateEmpty(l Log, t *mirror.Truncation, epoch kafka.LeaderEpoch) bool {
	return t != nil && t.LeaderEpoch == epoch && t.Offset < l.LogEnd() && l.LocalStart() == l.LogEnd()
}
