package logdirs

import (
	"context"
	"time"

	"kvorum/broker/storage"
	"kvorum/internal/clock"
)

// abortPollInterval is how often Suspend checks whether an aborted compaction has ended.
const abortPollInterval = 10 * time.Millisecond

// Suspend aborts any compaction or shortening of a log. Until resume is called, none starts, and no future log replaces the log.
func (c *Cleaner) Suspend(ctx context.Context, l *storage.Log) (resume func(), err error) {
	for {
		c.mu.Lock()
		abort := c.busy[l]
		if abort == nil {
			c.busy[l] = func() {}
		}
		c.mu.Unlock()
		if abort == nil {
			return func() { c.release(l) }, nil
		}
		if abort(); !clock.Sleep(ctx, abortPollInterval) {
			return nil, ctx.Err()
		}
	}
}

// claim marks a log as busy until release is called, and registers stop to abort the work. It returns false if the log is already busy or has a
// future log.
func (c *Cleaner) claim(l *storage.Log, stop context.CancelFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[l] != nil || c.logs.Moves.futureOf(l.Partition()) != nil {
		return false
	}
	c.busy[l] = stop
	return true
}

func (c *Cleaner) release(l *storage.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, l)
}

// abort stops the work that has claimed a log, if there is any. It does not wait for it.
func (c *Cleaner) abort(l *storage.Log) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if stop := c.busy[l]; stop != nil {
		stop()
	}
}

// Busy reports whether the cleaner is compacting the log. The caller must not copy the log to a future log until that compaction has ended.
func (c *Cleaner) Busy(l *storage.Log) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.busy[l] != nil
}
