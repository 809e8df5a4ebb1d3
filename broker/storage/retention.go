package storage

import (
	"fmt"
	"slices"
)

// DeleteOldSegments removes the segments that retention no longer covers (UnifiedLog.deleteOldSegments). It always removes segments below the log start
// offset, and applies the time and size limits if cleanup.policy includes delete. It never removes records at or above the high watermark. The log
// start offset advances first, so that no reader is directed to a segment that is being removed. DeleteOldSegments renames the files to .deleted and returns
// their paths. The caller deletes them later.
//
// A crash may bring segments back, and the next retention check removes them again. The oldest segments are removed first, so that the log never has
// a gap.
//
// A tiered log applies the local limits instead, removes only segments below its copied end or its log start offset, and retains its log start offset.
// If its topic is no longer tiered, ordinary retention resumes with the check after the one that expires the remote records.
func (l *Log) DeleteOldSegments(nowMs int64) ([]string, error) {
	l.flushCopied()
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.check() != nil {
		return nil, nil // The failure has already been reported.
	}
	if err := l.leaveTiering(); err != nil {
		return nil, l.fail(err)
	}
	if err := l.expireUnreadablePrefix(nowMs); err != nil {
		return nil, err
	}
	c := l.Config() // SetConfig may enable tiered storage concurrently, and its limits must not apply to the local segments.
	if c.usesRemote() || l.MayBeTiered() {
		return l.applyLocalRetention(nowMs)
	}
	n, err := l.countOld(c, nowMs)
	if err != nil {
		return nil, l.searchFailed(err)
	}
	if n == 0 {
		return nil, nil
	}
	if n == len(*l.segments.Load()) {
		if _, err := l.roll(l.LogEnd(), nowMs); err != nil {
			return nil, l.fail(fmt.Errorf("roll log %s: %w", l.options.Partition, err))
		}
	}
	paths, err := l.deleteFirst(n, true)
	if err != nil {
		return paths, l.fail(fmt.Errorf("delete segments of %s: %w", l.options.Partition, err))
	}
	return paths, nil
}

// countOld returns the number of segments to delete from the start of the log. It applies the log start offset, then the size limit, then the time
// limit. Each rule considers only the segments that the earlier rules leave.
func (l *Log) countOld(c LogConfig, nowMs int64) (int, error) {
	all := *l.segments.Load()
	maximum, n := l.countCommitted(all), 0
	for start := l.LogStart(); n < min(maximum, len(all)-1) && all[n+1].base <= start; {
		n++
	}
	if c.Delete && c.RetentionBytes >= 0 {
		excess := sizeOf(all[n:]) - c.RetentionBytes
		for n < maximum && excess >= all[n].size.Load() {
			excess -= all[n].size.Load()
			n++
		}
	}
	if c.Delete && c.RetentionMs >= 0 {
		for ; n < maximum; n++ {
			t, err := l.lastWritten(all[n])
			if err != nil || nowMs-t <= c.RetentionMs {
				return n, err
			}
		}
	}
	return n, nil
}

// countCommitted returns the number of segments that retention may delete. These are the segments that lie entirely below the high watermark, except
// for an empty active segment.
func (l *Log) countCommitted(all []*segment) int {
	hw, last := l.HighWatermark(), len(all)-1
	n := 0
	for n < last && all[n+1].base <= hw {
		n++
	}
	if n == last && l.LogEnd() <= hw && all[last].size.Load() > 0 {
		n++
	}
	return n
}

// lastWritten returns the largest timestamp of a segment, or the file's modification time if the records have no timestamps
// (LogSegment.largestTimestamp). If some records are unreadable, it returns the later of the two.
func (l *Log) lastWritten(s *segment) (int64, error) {
	t, err := l.timeOf(s)
	if err != nil || t.Timestamp >= 0 && s.unread == nil {
		return t.Timestamp, err
	}
	return max(t.Timestamp, s.modified), nil
}

// deleteFirst removes the first n segments from the log. At least one segment must remain. If advance is false, only the local start
// offset changes. l.appending must be held.
func (l *Log) deleteFirst(n int, advance bool) ([]string, error) {
	all := *l.segments.Load()
	// If a crash brought back a segment without its last records, recovery would truncate the log there.
	if err := l.releaseWAL(); err != nil {
		return nil, err
	}
	if err := l.unlist(all[:n]); err != nil {
		return nil, err
	}
	kept := slices.Clone(all[n:])
	if advance {
		l.moveStart(kept[0].base)
	}
	l.segments.Store(&kept)
	paths, err := markDeleted(all[:n])
	if err != nil {
		return paths, err
	}
	return paths, l.dropOldSnapshots(kept[0].base)
}
