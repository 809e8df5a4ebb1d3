package logdirs

import (
	"context"

	"kvorum/broker/internal/loop"
	"kvorum/broker/storage"
)

// noteUnflushed queues a log for a background flush. The log's locks are held.
func (d *Dirs) noteUnflushed(l *storage.Log) {
	d.mu.Lock()
	d.unflushed[l] = true
	d.mu.Unlock()
	loop.Wake(d.wake)
}

// flushWanted flushes logs that have rolled a segment, so that a crash leaves little to
// recover (UnifiedLog.roll). It also flushes truncated logs. The truncation is already
// durable, and the flush syncs the remaining records and removes the truncation marker.
func (d *Dirs) flushWanted(ctx context.Context) {
	for ctx.Err() == nil {
		loop.Await(ctx, d.o.Clock, d.wake, loop.Forever)
		for l := d.nextUnflushed(); l != nil && ctx.Err() == nil; l = d.nextUnflushed() {
			_ = l.Flush() // logFailed handles a failure.
		}
	}
}

func (d *Dirs) nextUnflushed() *storage.Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	for l := range d.unflushed {
		delete(d.unflushed, l)
		return l
	}
	return nil
}

// flushOld flushes the logs whose flush.ms has elapsed.
func (d *Dirs) flushOld(ctx context.Context) {
	if !d.flushes.Load() {
		return
	}
	for _, e := range d.list(func(e *logEntry) bool { l := e.log.Load(); return l != nil && l.Config().FlushesByTime() }) {
		l, now := e.log.Load(), d.nowMs()
		if l.LogEnd() == l.RecoveryPoint() {
			e.flushedMs.Store(now)
			continue
		}
		if now-e.flushedMs.Load() < l.Config().FlushMs || ctx.Err() != nil || l.Err() != nil {
			continue
		}
		if l.Flush() == nil {
			e.flushedMs.Store(now)
		}
	}
}

// advanceRecoveryPoint requests a flush of a recovered log whose records are all durable. After another power loss, recovery would otherwise take damage
// in those records for a torn write. A log whose flush runs out of disk space goes offline for a while, which this is not worth.
func advanceRecoveryPoint(dir *directory, l *storage.Log) {
	if l.Config().FlushMessages == 1 && l.RecoveryPoint() < l.LogEnd() && !dir.low() {
		l.RequestFlush()
	}
}
