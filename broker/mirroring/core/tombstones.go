package core

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// SourceRetention holds the configs of a source topic that determine when compaction can remove a tombstone or a transaction marker. The zero value stands
// for unknown configs, which rule out nothing.
type SourceRetention struct {
	// TombstoneMs is delete.retention.ms. A negative value means that tombstones are never removed.
	TombstoneMs int64
	// AheadMs is how far a record's timestamp can be ahead of its append. It is nil if there is no known limit.
	AheadMs *int64
}

// TombstoneWindow decides whether offsets without a record can have held a tombstone that the local log needs. The source retains a tombstone for
// delete.retention.ms after it has removed the key's earlier records. The log is therefore safe for that long after it was empty, or had all of the
// source's records.
type TombstoneWindow struct {
	// SinceMs is the latest time at which that is known to have been true, or 0.
	SinceMs int64
	// The source had no records beyond pendingEnd at pendingMs. They let SinceMs advance in a log that always lags.
	pendingEnd kafka.Offset
	pendingMs  int64
}

// Reached records the log end offset after a response. requestedMs is when the request was sent, because a process can stall before it reads the response.
func (w *TombstoneWindow) Reached(end, sourceEnd kafka.Offset, requestedMs int64) {
	if end >= sourceEnd || w.pendingMs == 0 {
		w.pendingEnd, w.pendingMs = sourceEnd, requestedMs
	}
	if end >= w.pendingEnd {
		w.SinceMs, w.pendingEnd, w.pendingMs = max(w.SinceMs, w.pendingMs), sourceEnd, requestedMs
	}
}

// Missed returns the end of the last offsets at which valid batches may lack a tombstone, or 0. The batches are about to be appended to a log that has
// records. Offsets below sourceStart do not count, because compaction has not removed them.
func (w *TombstoneWindow) Missed(l Log, records []byte, sourceStart kafka.Offset, r SourceRetention, nowMs int64) (missed kafka.Offset, _ error) {
	if r.TombstoneMs < 0 || w.SinceMs > nowMs-r.TombstoneMs && w.SinceMs <= nowMs {
		return 0, nil
	}
	next := max(l.LogEnd(), sourceStart)
	var previous batch.View
	for v := range batch.AllValidated(records) {
		sealBarrier := v.Barrier() && !v.Filler() && v.BaseOffset() == next
		if v.EndOffset()-next > kafka.Offset(v.Count()) && !sealBarrier {
			if previous == nil {
				var err error
				if previous, err = batchBefore(l, l.LogEnd()); err != nil {
					return 0, err
				}
			}
			if r.appendedRecently(previous, nowMs) {
				break
			}
			missed = v.EndOffset()
		}
		next, previous = max(next, v.EndOffset()), v
	}
	return missed, nil
}

// appendedRecently reports whether the source still has all tombstones that follow a batch, which may be nil. A new leader has no other evidence.
func (r SourceRetention) appendedRecently(v batch.View, nowMs int64) bool {
	return v != nil && r.AheadMs != nil && v.MaxTimestamp() > 0 && min(v.MaxTimestamp(), nowMs)-*r.AheadMs > nowMs-r.TombstoneMs
}
