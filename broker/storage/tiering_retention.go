package storage

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// SetCopiedEnd records that the local records below end are in remote storage, according to the catalog. lastEpoch is the leader epoch
// of the record before end. If the log has another epoch there, it was truncated after the caller examined it, and the call has no effect. An end at
// or below LocalStart means that no local record is remote.
func (t *Tiering) SetCopiedEnd(end kafka.Offset, lastEpoch kafka.LeaderEpoch) {
	l := t.log
	l.appending.Lock()
	defer l.appending.Unlock()
	switch {
	case end <= l.LocalStart() || !l.config.Load().Tiered:
		t.copied.Store(0)
	case t.endsEpoch(end, lastEpoch):
		t.copied.Store(int64(end))
	}
}

// endsEpoch reports whether the log has a record of the given leader epoch before an offset. Log.appending must be held.
func (t *Tiering) endsEpoch(end kafka.Offset, epoch kafka.LeaderEpoch) bool {
	return end <= t.log.LogEnd() && epoch != kafka.NoEpoch && t.log.epochs.At(end-1) == epoch
}

// CopiedEnd returns the first local offset that is not known to be in remote storage. It is at least LocalStart.
func (t *Tiering) CopiedEnd() kafka.Offset {
	return max(kafka.Offset(t.copied.Load()), t.log.LocalStart())
}

// CopiedSize returns the size of the local segments whose records are all in remote storage.
func (t *Tiering) CopiedSize() int64 {
	all := *t.log.segments.Load()
	return sizeOf(all[:max(floor(all, kafka.Offset(t.copied.Load())), 0)])
}

// flushCopied flushes the log if it has copied records that are not durable. A segment may be deleted only after a flush, because recovery could no
// longer derive its leader epochs and its producer state. Log.appending must not be held.
func (t *Tiering) flushCopied() {
	if kafka.Offset(t.copied.Load()) > t.log.RecoveryPoint() {
		_ = t.log.Flush() // A failure takes the log offline and is reported there.
	}
}

// applyLocalRetention is DeleteOldSegments for a log that may be tiered. It deletes the segments below the proven start, and selects the segments
// that exceed the local limits (see DeleteVerified). It never changes the log start offset. Log.appending must be held.
func (t *Tiering) applyLocalRetention(nowMs int64) ([]string, error) {
	l := t.log
	expired, err := t.expiredLocalEnd(nowMs)
	if err != nil {
		return nil, l.searchFailed(err)
	}
	t.expired.Store(int64(expired))
	below := l.deletions.ProvenStart()
	if planted.Is(planted.DeleteLocalWithoutCopy) {
		below = max(below, min(expired, l.RecoveryPoint(), l.HighWatermark()))
	}
	paths, err := t.deleteLocal(max(floor(*l.segments.Load(), below), 0)) // This comes first, because a roll fails on a full disk.
	if err != nil {
		return paths, err
	}
	due, err := t.rollDue(nowMs)
	if err != nil {
		return paths, l.searchFailed(err)
	}
	if due {
		if _, err := l.roll(l.LogEnd(), nowMs); err != nil {
			return paths, l.fail(fmt.Errorf("roll log %s: %w", l.options.Partition, err))
		}
	}
	return paths, nil
}

// expiredLocalEnd returns the end of the sealed segments that exceed the local limits, whether or not they are copied. Log.appending must be held.
func (t *Tiering) expiredLocalEnd(nowMs int64) (kafka.Offset, error) {
	all, c := *t.log.segments.Load(), t.log.Config()
	if !c.Tiered || c.Held {
		return 0, nil
	}
	maximum, n := len(all)-1, max(floor(all, t.log.LogStart()), 0)
	limitMs, limitBytes := c.localLimits()
	if limitBytes >= 0 {
		for excess := sizeOf(all[n:]) - limitBytes; n < maximum && excess >= all[n].size.Load(); n++ {
			excess -= all[n].size.Load()
		}
	}
	for ; limitMs >= 0 && n < maximum; n++ {
		if age, err := t.localAge(all[n], nowMs); err != nil || age <= limitMs {
			return all[n].base, err
		}
	}
	return all[n].base, nil
}

// localAge returns the time since a segment's last record. Local retention loses nothing, so a backfill need not stay on disk. A timestamp in the future would
// keep all later segments there, so the arrival replaces it, as it does an unknown one.
func (t *Tiering) localAge(s *segment, nowMs int64) (int64, error) {
	largest, err := t.log.timeOf(s)
	if largest.Timestamp < 0 || largest.Timestamp > nowMs || s.unread != nil {
		return nowMs - s.arrival.ms.Load(), err
	}
	return nowMs - largest.Timestamp, err
}

// rollDue reports whether the active segment must be rolled, because only sealed segments are copied and expired. Log.appending must be held.
func (t *Tiering) rollDue(nowMs int64) (bool, error) {
	s, c := t.log.active(), t.log.Config()
	if !c.Tiered || s.size.Load() == 0 {
		return false, nil
	}
	limitMs, limitBytes := c.localLimits()
	if limitBytes == 0 { // As in Apache Kafka, the size limit applies only to segments that fit entirely into the excess.
		return true, nil
	}
	if limitMs >= 0 {
		if age, err := t.localAge(s, nowMs); err != nil || age > limitMs {
			return err == nil, err
		}
	}
	if c.CopyDisabled || c.MaxUncopiedMs < 0 {
		return false, nil
	}
	first, err := t.log.firstWritten(s)
	if first < 0 || first > nowMs {
		first = s.createdMs
	}
	return err == nil && nowMs-first > c.MaxUncopiedMs, err
}

// deleteLocal removes the first n segments of a log that may be tiered, and returns the paths of their files. Log.appending must be held.
func (t *Tiering) deleteLocal(n int) (paths []string, err error) {
	l := t.log
	// This applies also without a deletion, so that a log that has just become tiered stops relying on its checkpoints.
	if !l.fresh() && l.config.Load().EnablesTiering() || n > 0 {
		err = l.deletions.markTiered()
	}
	if all := *l.segments.Load(); err == nil && n > 0 && all[n].base > l.LogStart() {
		err = t.persistSnapshot(all[n].base)
	}
	if err == nil && n > 0 {
		paths, err = l.deleteFirst(n)
	}
	if err != nil {
		return paths, l.fail(fmt.Errorf("delete local segments of %s: %w", l.options.Partition, err))
	}
	return paths, nil
}

// persistSnapshot makes the producer snapshot at the base offset of a segment durable before the earlier segments are deleted. It rebuilds a snapshot that a
// crash has torn, because recovery does not. Log.appending must be held.
func (t *Tiering) persistSnapshot(base kafka.Offset) error {
	l := t.log
	_, _, err := l.snapshots.read(base)
	if err == nil {
		return l.snapshots.sync(base)
	}
	if !snapshotLost(err) {
		return err
	}
	data, err := l.producers.planReplay(base, base).snapshot()
	if err == nil {
		err = l.snapshots.store(base, data)
	}
	if FaultOf(err) == CorruptionFault || vfs.Exhausted(err) { // Retaining the segments would resolve neither.
		t.requestSnapshot(base)
		l.logger.Warn("cannot rebuild producer snapshot", "partition", l.options.Partition.String(), "offset", int64(base), "error", err)
		return nil
	}
	return err
}
