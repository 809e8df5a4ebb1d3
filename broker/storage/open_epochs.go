package storage

import (
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
)

// hasFlushedRecords reports whether a log that is being opened has records that were flushed, which has also written the leader epoch checkpoint.
func (l *loader) hasFlushedRecords(all []*segment) bool {
	return slices.ContainsFunc(all, func(s *segment) bool {
		return s.size.Load() > 0 && (l.wasFlushed(s.base) || s.base < l.options.Cleaned)
	})
}

// epochScan is the progress of rebuildEpochs.
type epochScan struct {
	// end is the end offset of the last batch that was read, and previous is the end offset of the batch before it.
	end, previous kafka.Offset
	// damaged is true if flushed headers are corrupt, so that epochs may be missing or wrong.
	damaged bool
	// torn is true once the scan has reached writes that a crash has lost. Recovery ends the log there.
	torn bool
}

// rebuildEpochs derives the leader epochs of a log that is being opened from its batch headers, in place of a lost checkpoint file. Unlike recovery, it
// removes nothing. An epoch that follows a gap may really start earlier, so it raises LateEpochStart. damaged is true if the epochs must not be trusted.
func (l *loader) rebuildEpochs(all []*segment) (damaged bool, err error) {
	l.logger.Warn("rebuilding the leader epoch checkpoint from the local batches", "partition", l.options.Partition.String())
	l.dir.countRebuild()
	l.epochs.sum, l.epochs.dirty = 0, true
	var scan epochScan
	for i, s := range all {
		if i == 0 {
			scan.end = s.base
		}
		if scan.torn || !l.wasFlushed(scan.end) && l.hasRollMarker(scan.end, s.base) {
			break
		}
		if err := l.scanEpochs(s, &scan); err != nil {
			return false, fmt.Errorf("rebuild the leader epochs from %s: %w", s.log.Name(), err)
		}
	}
	return scan.damaged, nil
}

// wasFlushed reports whether an offset of a log that is being opened was durable before the last shutdown or crash.
func (l *loader) wasFlushed(at kafka.Offset) bool {
	return l.options.Clean || at < l.options.RecoveryPoint
}

// scanEpochs adds the epochs of one segment, up to its first corrupt header.
func (l *loader) scanEpochs(s *segment, scan *epochScan) error {
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	for h, err := range batchscan.Each(f, s.log.Name(), 0, s.size.Load()) {
		switch flushed := l.wasFlushed(max(scan.end, s.base)); {
		case batchscan.IsCorrupt(err):
			scan.stop(flushed)
			return nil
		case err != nil:
			return err
		case h.Base < scan.end: // If this batch fits after the one before last, the last one has a corrupt base offset.
			scan.stop(flushed || h.Base > scan.previous && l.wasFlushed(h.Base))
			return nil
		}
		if h.Epoch >= 0 && l.epochs.starts.TruncateAbove(h.Epoch) && l.wasFlushed(h.Base) { // The batch checksum does not cover the epoch.
			scan.damaged = true
		}
		// Deletions.current would limit the proofs to a log start offset that is not set yet.
		if state := *l.deletions.state.Load(); h.Base > max(scan.end, state.LateEpochStart) && h.Epoch > l.epochs.Latest() {
			state.LateEpochStart = h.Base
			l.deletions.state.Store(&state)
		}
		l.epochs.assign(h.Epoch, h.Base)
		scan.previous, scan.end = scan.end, h.Last+1
	}
	return nil
}

// stop records a corrupt header.
func (s *epochScan) stop(flushed bool) { s.damaged, s.torn = s.damaged || flushed, !flushed }

// storeLateEpochStart makes the LateEpochStart of a log that has been loaded durable. rebuildEpochs may have raised it, and a power loss may have taken the
// batch that started late.
func (l *loader) storeLateEpochStart() error {
	s := l.deletions.current().LimitLateEpochStart(l.LogEnd())
	l.deletions.state.Store(&s)
	if stored, _ := l.dir.manifest.Deletions(); s.LateEpochStart == stored.LateEpochStart {
		return nil
	}
	return unlessExhausted(l.deletions.store(s))
}

// suspendEpochs moves the epochs that start at or after the recovery point to l.unverifiedEpochs before recovery, because they may belong to
// truncated records. The epochs of remote records are retained, because they were durable before their segments were deleted.
func (l *loader) suspendEpochs(all []*segment) {
	from := l.options.RecoveryPoint
	if l.remotePrefix {
		from = max(from, all[0].base)
	}
	for _, e := range l.epochs.starts.All() {
		if e.Start >= from {
			e.Start = max(e.Start, all[0].base) // Retention may have deleted the segment in which the epoch started.
			l.unverifiedEpochs = append(l.unverifiedEpochs, e)
		}
	}
	l.epochs.truncateEnd(from)
}

// deriveEpoch records the epoch of a recovered batch that starts at offset base. after is the end offset of the previous batch, which may be in an earlier
// segment. Past the recovery point, the batch takes precedence over the checkpoint file, whose higher epochs date from before the log was reset.
//
// The unverified epochs that start between after and base are kept, because compaction flushed them before it removed their records. The exception is a gap
// that this log may have fetched. Earlier epochs in it can belong to truncated records, and LateEpochStart makes followers distrust it.
func (l *loader) deriveEpoch(epoch kafka.LeaderEpoch, after, base kafka.Offset) {
	if epoch < 0 {
		return
	}
	if base >= l.options.RecoveryPoint {
		l.epochs.dirty = l.epochs.starts.TruncateAbove(epoch) || l.epochs.dirty
		fetched := base <= l.deletions.current().LateEpochStart
		for _, e := range l.unverifiedEpochs {
			if after <= e.Start && e.Start <= base && (e.Epoch == epoch || e.Epoch < epoch && !fetched) {
				l.epochs.assign(e.Epoch, e.Start)
			}
		}
	}
	l.epochs.assign(epoch, base)
}
