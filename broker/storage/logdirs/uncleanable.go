package logdirs

import (
	"time"

	"kvorum/broker/storage"
	"kvorum/internal/aging"
	"kvorum/internal/backoff"
)

const (
	// minUncleanableBackoff is the initial delay before a failed compaction is retried. The delay doubles up to maxUncleanableBackoff, because each
	// attempt reads the log up to the point of failure.
	minUncleanableBackoff = time.Minute
	maxUncleanableBackoff = time.Hour
)

// uncleanable is the state of a log whose compaction failed for a reason other than a lack of disk space or file descriptors
// (LogCleanerManager.markPartitionUncleanable). Apache Kafka does not retry such a log until the next restart.
type uncleanable struct {
	files    storage.SegmentSet // the inactive segments at the time of the failure
	cause    string             // the last error that was logged
	again    time.Time          // time of the next retry, unless the segments change earlier
	failures int
	bytes    int64 // dirty bytes
}

// markUncleanable records that the compaction of a log failed. It logs the error unless it is the same as the previous one.
func (c *Cleaner) markUncleanable(l *storage.Log, bytes int64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.failed[l]
	if u == nil {
		u = new(uncleanable)
		c.failed[l] = u
	}
	u.failures++
	pause := backoff.Schedule{Initial: aging.Scale(minUncleanableBackoff), Max: aging.Scale(maxUncleanableBackoff)}.Delay(u.failures)
	u.files, u.bytes, u.again = l.InactiveSegments(), bytes, c.o.Clock.Now().Add(pause)
	if cause := err.Error(); cause != u.cause {
		u.cause = cause
		c.o.Logger.Error("cannot compact log, will retry periodically and when its segments change",
			"partition", l.Partition().String(), "error", err)
	}
}

// inBackoff reports whether the compaction of a log has failed and must not be retried yet. bytes is the log's current number of dirty bytes.
func (c *Cleaner) inBackoff(l *storage.Log, bytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.failed[l]
	if u == nil {
		return false
	}
	u.bytes = bytes
	if !l.InactiveSegments().Extends(u.files) {
		delete(c.failed, l)
		return false
	}
	return c.o.Clock.Now().Before(u.again)
}

// countUncleanable returns the number of uncleanable logs and their dirty bytes. It drops logs that were removed or no longer use compaction. c.mu
// must be held.
func (c *Cleaner) countUncleanable() (logs int, bytes int64) {
	for l, u := range c.failed {
		if c.logs.entryOfLog(l) == nil || !l.Config().Compact {
			delete(c.failed, l)
			continue
		}
		logs++
		bytes += u.bytes
	}
	return logs, bytes
}

func (c *Cleaner) forgetUncleanable(l *storage.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.failed, l)
}
