package storage

import (
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/recovery"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// verify compares a log that was just loaded with its checkpoints and its manifest. It reports a loss before the
// manifest changes, so that a crash cannot remove the evidence before the owner has recorded the loss.
func (l *loader) verify() error {
	o := &l.options
	if !o.DetectLoss {
		return nil
	}
	loaded := recovery.Loaded{
		End: l.LogEnd(), ActiveBase: l.ActiveBase(), HasSegmentFile: !l.fresh(), Gap: kafka.NoOffset,
		RecoveryPoint: o.RecoveryPoint, HighWatermark: o.HighWatermark, Listed: l.dir.manifest.All(manifest.Listed), HadSegments: o.HadSegments,
	}
	if gap, ok := l.Gap(); ok {
		loaded.Gap = gap
	}
	l.reportLoss(loaded.Loss())
	// Above a stale recovery point, recovery would trust new records that were never flushed.
	if l.LogEnd() < o.RecoveryPoint {
		return l.owner.LowerRecoveryPoint(l.RecoveryPoint())
	}
	return nil
}

// fenceCorruption keeps the known corrupt ranges from affecting leader epoch lookups and new appends.
func (l *loader) fenceCorruption() error {
	l.findHiddenEpochs()
	return l.corruptions.rollPast(l.options.NowMs)
}

// reportLoss tells the owner about the first evidence of a loss. An empty reason does nothing.
func (l *loader) reportLoss(reason string) {
	if reason != "" && l.loss == nil && l.options.DetectLoss && !planted.Is(planted.TrustLostLog) {
		l.loss = &Loss{Reason: reason}
		l.owner.Lost(*l.loss)
	}
}

// restoreCorruptions examines the marked offsets that loading the log has not explained, and removes the markers of those that are intact.
func (l *loader) restoreCorruptions() error {
	all := *l.segments.Load()
	for _, at := range slices.Clone(l.corruptions.markers.offsets) {
		if i := floor(all, at); i >= 0 && at < l.LogEnd() {
			if err := l.restoreCorruption(all[i], at); err != nil {
				return err
			}
		}
	}
	return l.corruptions.dropMarkers()
}

func (l *loader) restoreCorruption(s *segment, marked kafka.Offset) error {
	if _, known := s.corruptionAt(marked); known {
		return nil
	}
	found, err := l.corruptions.examine(l.stateOf(s), examination{from: marked, missing: []kafka.Offset{marked}})
	l.corruptions.add(s, found)
	return err
}

// findHiddenEpochs sets l.corruptions.hidden for a log that was just loaded.
func (l *loader) findHiddenEpochs() {
	for _, c := range slices.Backward(l.corruptions.All()) {
		if n := len(l.corruptions.hidden); n > 0 && l.corruptions.hidden[n-1].from == c.To {
			l.corruptions.hidden[n-1].from = c.From
		} else if e := l.epochs.At(c.To); e != l.epochs.At(c.To-1) && !slices.Contains(l.confirmedEpochs, kafka.EpochStart{Epoch: e, Start: c.To}) &&
			!l.headerShowsEpoch(c) {
			l.corruptions.hidden = append(l.corruptions.hidden, hiddenEpochs{c.From, c.To})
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
	return err == nil && h.After() == c.after() && h.Base == c.From && h.Epoch == l.epochs.At(c.From)
}

// flushRecovered flushes a log with flush.messages=1 after recovery. A kill can leave records in the page cache that were still waiting for their flush.
// It also flushes any log whose manifest is new, because its rolled segments have no markers, and a gap that a power loss left there would be legal.
// It leaves the recovery point as it is, because the files that a later recovery point needs cannot be written on a full disk. It does not
// touch partition.metadata either, from which the owner has yet to learn whether the log was replaced.
func (l *loader) flushRecovered() error {
	if l.config.Load().FlushMessages != 1 && l.origin == manifest.Own || l.RecoveryPoint() >= l.LogEnd() {
		return nil
	}
	w := pendingWork{names: true}
	all := *l.segments.Load()
	for _, s := range all[max(floor(all, l.RecoveryPoint()), 0):] {
		w.segments = append(w.segments, s)
		w.sizes = append(w.sizes, s.size.Load())
	}
	err := l.syncPending(w)
	if err == nil && l.dir.newDir {
		err = vfs.SyncDir(l.dir.FS, l.dir.FS.PathDir(l.dir.Path))
	}
	return l.failFlush(err)
}
