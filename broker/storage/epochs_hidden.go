package storage

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// hiddenEpochs is a run of corrupt offsets that Open found directly before the start of a leader epoch. Recovery may have derived that start from the first
// intact batch, so this epoch and others may really start within the run. The repair corrects the epochs.
type hiddenEpochs struct{ from, to kafka.Offset }

// CheckEpochEnd returns a retriable protocol error if an end offset from EpochEnd may be too high for a reader at the given position, because of corruption.
func (cs *Corruptions) CheckEpochEnd(end, position kafka.Offset) error {
	for _, h := range cs.hidden {
		if c := cs.in(h.from, min(end, position)); c != nil && end <= h.to {
			return errcode.New(errcode.KafkaStorageError, "the end of the leader epoch in %s is unknown until the corrupt offsets %d to %d are repaired",
				c.Partition, c.From, c.To-1)
		}
	}
	return nil
}

// hidesEpochOf reports whether a committed batch belongs to this log although the leader epochs do not show it. That holds if the intact batch after the
// run has the same epoch, or is committed too.
func (cs *Corruptions) hidesEpochOf(v batch.View) bool {
	l := cs.log
	return slices.ContainsFunc(cs.hidden, func(h hiddenEpochs) bool {
		next := l.epochs.At(h.to)
		return h.from <= v.BaseOffset() && v.EndOffset() <= h.to && h.to < l.LogEnd() && v.Epoch() > l.epochs.At(v.BaseOffset()) &&
			(v.Epoch() == next || v.Epoch() < next && h.to < l.HighWatermark())
	})
}

// revealEpochs durably adds the leader epochs that start in the patches.
func (r *SegmentRepair) revealEpochs() error {
	var starts []kafka.EpochStart
	for _, p := range r.Patches {
		starts = append(starts, p.revealed...)
	}
	if len(starts) == 0 {
		return nil
	}
	old := r.l.epochs.All()
	starts = slices.Concat(old, starts)
	slices.SortStableFunc(starts, func(a, b kafka.EpochStart) int { return cmp.Compare(a.Start, b.Start) })
	replaced, err := r.l.ReplaceEpochs(old, starts)
	if err == nil && !replaced {
		return ErrRewriteAborted
	}
	return err
}
