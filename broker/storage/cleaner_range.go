package storage

import (
	"math"

	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
)

// reclaimFraction is the part of the free space that producers need for which a whole log is rewritten early. It limits the rounds of a log whose keys
// are all different.
const reclaimFraction = 8

// DirtyRange is the part of a log that a compaction would process (LogToClean).
type DirtyRange struct {
	First kafka.Offset // first dirty offset
	End   kafka.Offset // base offset of the first uncleanable segment
	// CleanBytes is the size before First, and DirtyBytes is the size between First and End.
	CleanBytes, DirtyBytes int64
	// ActiveBytes is the size of the active segment, which a roll would make dirty. It is 0 if an earlier segment cannot be compacted yet.
	ActiveBytes int64
	// ReclaimBytes is positive if the disk needs space. That many dirty bytes are then worth a compaction, whatever their ratio.
	ReclaimBytes int64
	// ClockLagMs is how far the time of the compaction may be behind. It extends new delete horizons, which a correct clock will judge.
	ClockLagMs int64
	// overdue is true if a dirty record is older than max.compaction.lag.ms.
	overdue bool
}

// Ratio returns the dirty ratio of the log.
func (r DirtyRange) Ratio() float64 {
	if r.CleanBytes+r.DirtyBytes == 0 {
		return 0
	}
	return float64(r.DirtyBytes) / float64(r.CleanBytes+r.DirtyBytes)
}

// Due reports whether the log should be compacted now.
func (r DirtyRange) Due(c LogConfig) bool {
	return r.DirtyBytes > 0 && (r.overdue || r.Ratio() > c.MinCleanableDirtyRatio || 0 < r.ReclaimBytes && r.ReclaimBytes <= r.DirtyBytes)
}

// NeedsRoll reports whether the disk needs space, and the active segment is large enough to be compacted for that.
func (r DirtyRange) NeedsRoll(c LogConfig) bool {
	rolled := DirtyRange{CleanBytes: r.CleanBytes + r.DirtyBytes, DirtyBytes: r.ActiveBytes, ReclaimBytes: r.ReclaimBytes}
	return r.ReclaimBytes > 0 && r.ActiveBytes >= minFreed && rolled.Due(c)
}

// DirtyRange returns the range to compact (LogCleanerManager.cleanableOffsets). checkpoint is the offset that the previous round reached, or NoOffset. The
// range excludes the active segment, unstable records, and everything from the first segment that has a record younger than min.compaction.lag.ms.
func (l *Log) DirtyRange(checkpoint kafka.Offset, nowMs int64) (DirtyRange, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	all, c := *l.segments.Load(), l.Config()
	r := DirtyRange{First: checkpoint}
	if start := l.LogStart(); r.First < start || r.First > l.LogEnd() {
		r.First = start
	}
	if s := l.tiering.State(); s != tier.Local && s != tier.Entering { // The log is tiered, and its config may be out of date.
		return r, nil
	}
	closed := all[:len(all)-1]
	if disk := l.options.Disk; disk != nil && disk.Status().Shortfall() > 0 {
		r.ReclaimBytes = max(disk.Status().NeedFree/reclaimFraction, minFreed)
	}
	limit := min(l.LastStable(), all[len(all)-1].base)
	oldest := int64(math.MaxInt64)
	for _, s := range closed[max(floor(closed, r.First), 0):] {
		if c.MinCompactionLagMs > 0 {
			t, err := l.lastWritten(s)
			if err != nil {
				return r, err
			}
			if t > nowMs-c.MinCompactionLagMs {
				limit = min(limit, s.base)
			}
		}
		if s.size.Load() == 0 {
			continue
		}
		t, err := l.firstWritten(s)
		if err != nil {
			return r, err
		}
		if t > 0 {
			oldest = min(oldest, t)
		}
	}
	r.overdue = oldest < nowMs-max(c.MaxCompactionLagMs, 0)
	limit = max(limit, r.First)
	r.End = all[len(all)-1].base
	for i, s := range closed {
		if next := all[i+1].base; next > limit {
			r.End = s.base
			break
		}
		if s.base < r.First {
			r.CleanBytes += s.size.Load()
		} else {
			r.DirtyBytes += s.size.Load()
		}
	}
	if active := all[len(all)-1]; r.End == active.base {
		r.ActiveBytes = active.size.Load()
	}
	if r.End < r.First { // The range lies within one segment, so there is nothing to do.
		r.DirtyBytes, r.overdue = 0, false
	}
	return r, nil
}
