package logdirs

import (
	"context"
	"errors"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// lowSpaceRetentionMs is the interval of the additional retention checks while a disk is low on space.
const lowSpaceRetentionMs = 10_000

// runRetention applies retention periodically until ctx is done.
func (d *Dirs) runRetention(ctx context.Context) {
	timer := d.o.Clock.NewTimer(d.o.Times.FirstRetention)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		case <-d.lowSpace:
		}
		d.applyRetention(ctx)
		d.lastRetentionMs.Store(d.nowMs())
		timer.Reset(d.o.Times.Retention)
	}
}

// expediteRetention triggers an early retention check if a disk is low on space.
func (d *Dirs) expediteRetention() {
	if d.nowMs()-d.lastRetentionMs.Load() < lowSpaceRetentionMs {
		return
	}
	for _, dir := range d.dirs {
		if dir.low() && dir.offline() == nil {
			signal(d.lowSpace)
			return
		}
	}
}

// applyRetention applies retention to each log in turn.
func (d *Dirs) applyRetention(ctx context.Context) {
	for _, e := range d.list(nil) {
		if ctx.Err() != nil {
			return
		}
		l, err := d.open(e)
		if err != nil {
			continue // The error was logged when it first occurred.
		}
		d.deleteOld(e, l)
		if e.parent.low() {
			d.shorten(ctx, e, l)
		}
	}
}

// deleteOld applies retention to a log.
func (d *Dirs) deleteOld(e *logEntry, l *storage.Log) {
	paths, err := l.DeleteOldSegments(d.wallMs())
	if len(paths) == 0 || err != nil && l.Err() != nil {
		return // logFailed handles an error.
	}
	d.o.Logger.Info("deleted segments due to retention", "partition", e.partition.String(), "log_start", int64(l.LogStart()),
		"local_start", int64(l.LocalStart()), "files", len(paths))
	d.scheduleFileDeletes(e.parent, paths, l.Config().FileDeleteDelayMs)
}

// expireProducers expires idle producers in all open logs. Any other log expires them once it has been opened.
func (d *Dirs) expireProducers() {
	for _, e := range d.listAll(nil) {
		if l := e.log.Load(); l != nil {
			l.ExpireProducers(d.wallMs())
		}
	}
}

// scheduleFileDeletes schedules the deletion of files.
func (d *Dirs) scheduleFileDeletes(parent *directory, paths []string, delayMs int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, path := range paths {
		d.pendingDeletes = append(d.pendingDeletes, pendingDelete{parent: parent, path: path, atMs: d.nowMs() + delayMs})
	}
}

// DeleteRecords durably advances the log start offset of a partition (see Log.DeleteRecordsTo). It writes the log start offset checkpoint before it
// returns, so that deleted records cannot reappear.
func (d *Dirs) DeleteRecords(p kafka.TopicPartition, to kafka.Offset) (kafka.Offset, error) {
	l, err := d.Get(p)
	if err != nil {
		return 0, err
	}
	start, err := l.DeleteRecordsTo(to)
	if err != nil {
		return start, err
	}
	return start, d.saveStart(p)
}

// shorten deletes the excess of the first segment of a log whose disk is low on space. If that is not possible now, the next retention check tries
// again.
func (d *Dirs) shorten(ctx context.Context, e *logEntry, l *storage.Log) {
	x, ok := l.FindExcess(d.wallMs())
	if !ok || !e.parent.disk.Borrow(x.Rest) {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	d.mu.Lock()
	claimed := d.claim(l, stop)
	d.mu.Unlock()
	if !claimed {
		return
	}
	defer d.doneCleaning(l)
	switch err := d.replaceFirst(ctx, e, l, x); {
	case vfs.NoSpace(err):
		d.reportExhaustion(e.parent, "retention is paused", err)
	case err != nil && !errors.Is(err, storage.ErrRewriteAborted) && l.Err() == nil:
		d.o.Logger.Warn("cannot shorten segment to free disk space", "partition", e.partition.String(), "error", err)
	}
}

// replaceFirst replaces the first segment of a log with the part of it that must be kept.
func (d *Dirs) replaceFirst(ctx context.Context, e *logEntry, l *storage.Log, x storage.Excess) error {
	nowMs := d.wallMs()
	if err := l.PrepareShorten(x, nowMs); err != nil {
		return err
	}
	if x.Rest == 0 {
		d.deleteOld(e, l)
		return nil
	}
	// Persist the log start offset and the recovery point first. After a crash, the log then keeps its new start offset and recovery starts after this
	// segment, from a snapshot that still contains the producers of the deleted records.
	if err := l.Flush(); err != nil {
		return err
	}
	for _, name := range []string{checkpoint.LogStart, checkpoint.RecoveryPoint} {
		if err := d.writeCheckpoint(e.parent, name, false); err != nil {
			d.checkFsync(e.parent, err)
			return err
		}
	}
	paths, err := l.Shorten(ctx, x, nowMs)
	d.scheduleFileDeletes(e.parent, paths, l.Config().FileDeleteDelayMs)
	if err != nil {
		return err
	}
	d.runPendingDeletes() // The next log may need the space.
	d.o.Logger.Info("shortened segment due to retention", "partition", e.partition.String(), "log_start", int64(l.LogStart()),
		"bytes", x.Bytes)
	return nil
}
