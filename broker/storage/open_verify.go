package storage

import (
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/recovery"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// verify compares a log that was just loaded with its checkpoints and its segment list. It reports a loss before it
// rewrites the list, so that a crash cannot remove the evidence before the owner has recorded the loss.
func (l *loader) verify() error {
	o := &l.options
	if o.Lost == nil {
		return nil
	}
	loaded := recovery.Loaded{
		End: l.LogEnd(), ActiveBase: l.ActiveBase(), HasSegmentFile: !l.fresh(), Gap: kafka.NoOffset,
		RecoveryPoint: o.RecoveryPoint, HighWatermark: o.HighWatermark, Listed: l.list.bases, HadSegments: o.HadSegments,
	}
	if l.list.hasGap {
		loaded.Gap = l.list.gap
	}
	l.reportLoss(loaded.Loss())
	// Above a stale recovery point, recovery would trust new records that were never flushed.
	if l.LogEnd() < o.RecoveryPoint && o.LowerRecoveryPoint != nil {
		if err := o.LowerRecoveryPoint(l.Log, l.RecoveryPoint()); err != nil {
			return err
		}
	}
	return l.relist()
}

// fenceCorruption keeps the known corrupt ranges from affecting leader epoch lookups and new appends.
func (l *loader) fenceCorruption() error {
	l.findHiddenEpochs()
	return l.rollPastCorruption(l.options.NowMs)
}

// reportLoss tells the owner about the first evidence of a loss. An empty reason does nothing.
func (l *loader) reportLoss(reason string) {
	if reason != "" && l.loss == nil && l.options.Lost != nil && !planted.Is(planted.TrustLostLog) {
		l.loss = &Loss{Reason: reason}
		l.options.Lost(*l.loss)
	}
}

// relist makes the segment list match a log that was just loaded.
func (l *loader) relist() error {
	all := *l.segments.Load()
	var bases []kafka.Offset
	for i, s := range all {
		if s.size.Load() > 0 || s.corrupt() || i == len(all)-1 && !l.fresh() {
			bases = append(bases, s.base)
		}
	}
	return l.list.reset(bases, l.rollMarkers.Len() > 0)
}

// restoreCorruptions examines the marked offsets that loading the log has not explained, and removes the markers of those that are intact.
func (l *loader) restoreCorruptions() error {
	all := *l.segments.Load()
	for _, at := range l.corruptMarkers.All() {
		if i := floor(all, at); i >= 0 && at < l.LogEnd() {
			if err := l.restoreCorruption(all[i], at); err != nil {
				return err
			}
		}
	}
	return l.dropCorruptMarkers()
}

func (l *loader) restoreCorruption(s *segment, marked kafka.Offset) error {
	if _, known := s.corruptionAt(marked); known {
		return nil
	}
	found, err := l.examine(l.stateOf(s), examination{from: marked, missing: []kafka.Offset{marked}})
	l.addCorruptions(s, found)
	return err
}

// findHiddenEpochs sets l.hidden for a log that was just loaded.
func (l *loader) findHiddenEpochs() {
	for _, c := range slices.Backward(l.Corruptions()) {
		if n := len(l.hidden); n > 0 && l.hidden[n-1].from == c.To {
			l.hidden[n-1].from = c.From
		} else if e := l.EpochAt(c.To); e != l.EpochAt(c.To-1) && !slices.Contains(l.confirmedEpochs, kafka.EpochStart{Epoch: e, Start: c.To}) &&
			!l.headerShowsEpoch(c) {
			l.hidden = append(l.hidden, hiddenEpochs{c.From, c.To})
		}
	}
}

// headerShowsEpoch reports whether a corrupt range is one batch whose header confirms the leader epoch that the log has for it.
func (l *loader) headerShowsEpoch(c Corruption) bool {
	f, err := l.dir.FS.Open(c.File)
	if err != nil {
		return false
	}
	defer f.Close()
	w := batchscan.Headers(f, c.File)
	defer w.Release()
	h, err := w.Next(c.Position, c.after().Position)
	return err == nil && h.After() == c.after() && h.Base == c.From && h.Epoch == l.EpochAt(c.From)
}

// flushRecovered flushes a log with flush.messages=1 after recovery. A kill can leave records in the page cache that were still waiting for their flush.
func (l *loader) flushRecovered() error {
	if l.config.Load().FlushMessages != 1 || l.RecoveryPoint() >= l.LogEnd() {
		return nil
	}
	return l.Flush()
}
