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
func (l *Log) SetCopiedEnd(end kafka.Offset, lastEpoch kafka.LeaderEpoch) {
	l.appending.Lock()
	defer l.appending.Unlock()
	switch {
	case end <= l.LocalStart() || !l.config.Load().Tiered:
		l.copied.Store(0)
	case l.endsEpoch(end, lastEpoch):
		l.copied.Store(int64(end))
	}
}

// endsEpoch reports whether the log has a record of the given leader epoch before an offset. l.appending must be held.
func (l *Log) endsEpoch(end kafka.Offset, epoch kafka.LeaderEpoch) bool {
	return end <= l.LogEnd() && epoch != kafka.NoEpoch && l.EpochAt(end-1) == epoch
}

// CopiedEnd returns the first local offset that is not known to be in remote storage. It is at least LocalStart.
func (l *Log) CopiedEnd() kafka.Offset { return max(kafka.Offset(l.copied.Load()), l.LocalStart()) }

// CopiedSize returns the size of the local segments whose records are all in remote storage.
func (l *Log) CopiedSize() int64 {
	all := *l.segments.Load()
	return sizeOf(all[:max(floor(all, kafka.Offset(l.copied.Load())), 0)])
}

// flushCopied flushes the log if it has copied records that are not durable. A segment may be deleted only after a flush, because recovery could no
// longer derive its leader epochs and its producer state. l.appending must not be held.
func (l *Log) flushCopied() {
	if kafka.Offset(l.copied.Load()) > l.RecoveryPoint() {
		_ = l.Flush() // A failure takes the log offline and is reported there.
	}
}

// applyLocalRetention is DeleteOldSegments for a log that may be tiered. It deletes the segments below the proven start, and selects the segments
// that exceed the local limits (see DeleteVerified). It never changes the log start offset. l.appending must be held.
func (l *Log) applyLocalRetention(nowMs int64) ([]string, error) {
	expired, err := l.expiredLocalEnd(nowMs)
	if err != nil {
		return nil, l.searchFailed(err)
	}
	l.expired.Store(int64(expired))
	below := l.ProvenStart()
	if planted.Is(planted.DeleteLocalWithoutCopy) {
		below = max(below, min(expired, l.RecoveryPoint(), l.HighWatermark()))
	}
	paths, err := l.deleteLocal(max(floor(*l.segments.Load(), below), 0)) // This comes first, because a roll fails on a full disk.
	if err != nil {
		return paths, err
	}
	due, err := l.remoteRollDue(nowMs)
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

// expiredLocalEnd returns the end of the sealed segments that exceed the local limits, whether or not they are copied. l.appending must be held.
func (l *Log) expiredLocalEnd(nowMs int64) (kafka.Offset, error) {
	all, c := *l.segments.Load(), l.Config()
	if !c.Tiered || c.Held {
		return 0, nil
	}
	maximum, n := len(all)-1, max(floor(all, l.LogStart()), 0)
	limitMs, limitBytes := c.localLimits()
	if limitBytes >= 0 {
		for excess := sizeOf(all[n:]) - limitBytes; n < maximum && excess >= all[n].size.Load(); n++ {
			excess -= all[n].size.Load()
		}
	}
	for ; limitMs >= 0 && n < maximum; n++ {
		if age, err := l.localAge(all[n], nowMs); err != nil || age <= limitMs {
			return all[n].base, err
		}
	}
	return all[n].base, nil
}

// localAge returns the time since a segment's last record. A timestamp in the future would keep all later segments on disk, so the file's modification
// time replaces it.
func (l *Log) localAge(s *segment, nowMs int64) (int64, error) {
	t, err := l.lastWritten(s)
	if t > nowMs {
		t = s.modified
	}
	return nowMs - t, err
}

// remoteRollDue reports whether the active segment must be rolled, because only sealed segments are copied and expired. l.appending must be held.
func (l *Log) remoteRollDue(nowMs int64) (bool, error) {
	s, c := l.active(), l.Config()
	if !c.Tiered || s.size.Load() == 0 {
		return false, nil
	}
	limitMs, limitBytes := c.localLimits()
	if limitBytes == 0 { // As in Apache Kafka, the size limit applies only to segments that fit entirely into the excess.
		return true, nil
	}
	if limitMs >= 0 {
		if age, err := l.localAge(s, nowMs); err != nil || age > limitMs {
			return err == nil, err
		}
	}
	if c.CopyDisabled || c.MaxUncopiedMs < 0 {
		return false, nil
	}
	first, err := l.firstWritten(s)
	if first < 0 || first > nowMs {
		first = s.createdMs
	}
	return err == nil && nowMs-first > c.MaxUncopiedMs, err
}

// deleteLocal removes the first n segments of a log that may be tiered, and returns the paths of their files. l.appending must be held.
func (l *Log) deleteLocal(n int) (paths []string, err error) {
	// This applies also without a deletion, so that a log that has just become tiered stops relying on its checkpoints.
	if !l.fresh() && l.config.Load().usesRemote() || n > 0 {
		err = l.saveStart(l.LogStart())
	}
	if all := *l.segments.Load(); err == nil && n > 0 && all[n].base > l.LogStart() {
		err = l.persistSnapshot(all[n].base)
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
// crash has torn, because recovery does not. l.appending must be held.
func (l *Log) persistSnapshot(base kafka.Offset) error {
	_, _, err := l.readSnapshot(base)
	if err == nil {
		return l.syncSnapshot(base)
	}
	if !snapshotLost(err) {
		return err
	}
	data, err := l.planReplay(base, base).snapshot()
	if err == nil {
		err = l.storeSnapshot(base, data)
	}
	if FaultOf(err) == CorruptionFault || vfs.Exhausted(err) { // Retaining the segments would resolve neither.
		l.requestRemoteSnapshot(base)
		l.logger.Warn("cannot rebuild producer snapshot", "partition", l.options.Partition.String(), "offset", int64(base), "error", err)
		return nil
	}
	return err
}
