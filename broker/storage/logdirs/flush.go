package logdirs

import (
	"context"
	"time"

	"kvorum/broker/storage"
	"kvorum/internal/aging"
	"kvorum/internal/periodic"
	"kvorum/internal/vfs"
)

// noteUnflushed queues a log for a background flush. The log's locks are held.
func (d *Dirs) noteUnflushed(l *storage.Log) {
	d.mu.Lock()
	d.unflushed[l] = true
	d.mu.Unlock()
	signal(d.wake)
}

// flushWanted flushes logs that have rolled a segment, so that a crash leaves little to
// recover (UnifiedLog.roll). It also flushes truncated logs. The truncation is already
// durable, and the flush syncs the remaining records and removes the truncation marker.
func (d *Dirs) flushWanted(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		}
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

// A sweep spreads its flushes over sweepSpread, and the next one starts sweepPause after it.
const (
	sweepSpread = 4 * time.Minute
	sweepPause  = time.Minute
)

// sweep flushes every log of a directory that has unflushed records. After a power loss, recovery must treat damage above the recovery point as a torn
// write, and discards the records behind it. Without sweeps, that would apply to the whole active segment, which can be a week old. The operating system has
// already written most of the data, so the fsyncs are cheap.
func (d *Dirs) sweep(ctx context.Context, dir *directory) {
	dirty := d.list(func(e *logEntry) bool { return e.parent == dir && e.dirtyLog() != nil })
	for _, e := range dirty {
		if !d.pause(ctx, aging.Scale(sweepSpread)/time.Duration(len(dirty))) {
			return
		}
		// A log that lacks disk space or file descriptors for a flush goes offline for a while, which a sweep is not worth.
		if dir.low() {
			return
		}
		if l := e.dirtyLog(); l != nil && l.Err() == nil {
			err := l.Flush()
			if vfs.Exhausted(err) {
				return
			}
			periodic.FlushSweep.DoneIf(err == nil)
		}
	}
}

// dirtyLog returns the log if it is open and has unflushed records, and otherwise nil.
func (e *logEntry) dirtyLog() *storage.Log {
	if l := e.log.Load(); l != nil && l.LogEnd() != l.RecoveryPoint() {
		return l
	}
	return nil
}
