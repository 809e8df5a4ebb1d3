package logdirs

import (
	"context"
	"errors"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
)

// earlyRetentionMs is the interval of the additional retention checks while a disk is low on space, a confirmation has failed, or a claim is waiting.
const earlyRetentionMs = 10_000

// runRetention applies retention periodically until ctx is done.
func (d *Dirs) runRetention(ctx context.Context) {
	timer := d.o.Clock.NewTimer(d.o.Times.FirstRetention)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		case <-d.earlyRetention:
		}
		d.applyRetention(ctx)
		d.lastRetentionMs.Store(d.nowMs())
		timer.Reset(d.o.Times.Retention)
	}
}

// expediteRetention triggers an early retention check if one is needed.
func (d *Dirs) expediteRetention() {
	if d.nowMs()-d.lastRetentionMs.Load() < earlyRetentionMs {
		return
	}
	if d.retentionDue.Load() || slices.ContainsFunc(d.dirs, func(dir *directory) bool { return dir.low() && dir.offline() == nil }) {
		signal(d.earlyRetention)
	}
}

// selected is a log with a selection of records that waits for a permit.
type selected[T any] struct {
	entry     *logEntry
	log       *storage.Log
	selection T
}

// applyRetention selects the expired records of all logs, obtains one confirmation, and deletes them.
func (d *Dirs) applyRetention(ctx context.Context) {
	d.retentionDue.Store(false)
	var expired []selected[storage.Expiry]
	for _, e := range d.list(nil) {
		if ctx.Err() != nil {
			return
		}
		l, err := d.open(e)
		if err != nil {
			continue // The error was logged when it first occurred.
		}
		d.deleteOld(e, l)
		if !d.governed(l) {
			continue
		}
		if x, ok, _ := l.SelectExpired(d.wallMs()); ok { // logFailed handles an error.
			expired = append(expired, selected[storage.Expiry]{e, l, x})
		}
	}
	var unconfirmed permitFunc
	if len(expired) > 0 || d.confirmationOverdue() {
		permits, confirmed := d.confirm(ctx)
		for _, s := range expired {
			if permit, ok := permits(s.entry.parent); ok && ctx.Err() == nil {
				d.expire(s, permit)
			}
		}
		if !confirmed {
			unconfirmed = permits
		}
	}
	d.shortenAll(ctx, unconfirmed)
	d.findBlocked(ctx)
}

// findBlocked records the logs whose retention has stopped at a future timestamp.
func (d *Dirs) findBlocked(ctx context.Context) {
	var found []problem.Problem
	for _, e := range d.list(nil) {
		if l := e.log.Load(); l != nil && d.governed(l) && ctx.Err() == nil {
			if blocked, _ := l.RetentionBlocked(d.wallMs()); blocked { // logFailed handles an error.
				found = append(found, problem.RetentionBlocked(e.partition.String()))
			}
		}
	}
	slices.SortFunc(found, func(a, b problem.Problem) int { return slices.Compare(a.Partitions, b.Partitions) })
	d.permits.mu.Lock()
	defer d.permits.mu.Unlock()
	d.permits.blocked = found
}

// deleteOld removes the segments of a log that need no permit.
func (d *Dirs) deleteOld(e *logEntry, l *storage.Log) {
	paths, _ := l.DeleteOldSegments(d.wallMs())
	d.segmentsDeleted(e, l, paths)
}

func (d *Dirs) expire(s selected[storage.Expiry], permit deletion.Permit) {
	from := s.log.LogStart()
	paths, _ := s.log.Expire(s.selection, permit)
	periodic.Retention.DoneIf(len(paths) > 0)
	d.recordDeletion(s.log, from, s.selection.Policy(), permit)
	d.segmentsDeleted(s.entry, s.log, paths)
}

// segmentsDeleted schedules the deletion of the files of removed segments. If the log has failed, logFailed has handled that, and Open deletes the files.
func (d *Dirs) segmentsDeleted(e *logEntry, l *storage.Log, paths []string) {
	if len(paths) == 0 || l.Err() != nil {
		return
	}
	d.o.Logger.Info("deleted segments due to retention", "partition", e.partition.String(), "log_start", int64(l.LogStart()),
		"local_start", int64(l.LocalStart()), "files", len(paths))
	d.scheduleFileDeletes(e.parent, paths, l.Config().FileDeleteDelayMs)
}

// expireProducers expires idle producers in all open logs. Any other log expires them once it has been opened. A forgotten producer's retries are written
// again, so this needs a confirmation like any deletion, even on a full disk.
func (d *Dirs) expireProducers(ctx context.Context) {
	permitFor, confirmed := d.confirm(ctx)
	if !confirmed {
		return
	}
	for _, e := range d.listAll(nil) {
		if l := e.log.Load(); l != nil {
			permit, _ := permitFor(e.parent)
			expired := l.Producers().Expire(permit.NowMs)
			periodic.ProducerExpiry.DoneIf(expired > 0)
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

// DeleteRecords durably advances the log start offset of a partition (see storage.Deletions). It writes the log start offset checkpoint before it
// returns, so that deleted records cannot reappear.
func (d *Dirs) DeleteRecords(p kafka.TopicPartition, to kafka.Offset) (kafka.Offset, error) {
	l, err := d.Get(p)
	if err != nil {
		return 0, err
	}
	start, err := l.Deletions().DeleteRecordsTo(to)
	if err != nil {
		return start, err
	}
	return start, d.saveStart(p)
}

// shortenAll deletes the excess of the first segments on the disks that are low on space. permits is the result of a confirmation that has just failed, or
// nil.
func (d *Dirs) shortenAll(ctx context.Context, permits permitFunc) {
	var excesses []selected[storage.Excess]
	for _, e := range d.list(func(e *logEntry) bool { return e.parent.low() }) {
		if l := e.log.Load(); l != nil && d.governed(l) && ctx.Err() == nil {
			if x, ok := l.FindExcess(d.wallMs()); ok {
				excesses = append(excesses, selected[storage.Excess]{e, l, x})
			}
		}
	}
	if len(excesses) > 0 && permits == nil {
		permits, _ = d.confirm(ctx)
	}
	for _, s := range excesses {
		if permit, ok := permits(s.entry.parent); ok && s.entry.parent.low() && ctx.Err() == nil {
			d.shorten(ctx, s.entry, s.log, s.selection, permit)
		}
	}
}

// shorten deletes the excess of the first segment of a log. If that is not possible now, the next retention check tries again.
func (d *Dirs) shorten(ctx context.Context, e *logEntry, l *storage.Log, x storage.Excess, permit deletion.Permit) {
	if !e.parent.disk.Borrow(x.Rest) {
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
	switch err := d.replaceFirst(ctx, e, l, x, permit); {
	case vfs.NoSpace(err):
		d.reportExhaustion(e.parent, "retention is paused", err)
	case err != nil && !errors.Is(err, storage.ErrRewriteAborted) && l.Err() == nil:
		d.o.Logger.Warn("cannot shorten segment to free disk space", "partition", e.partition.String(), "error", err)
	}
}

// replaceFirst replaces the first segment of a log with the part of it that must be kept.
func (d *Dirs) replaceFirst(ctx context.Context, e *logEntry, l *storage.Log, x storage.Excess, permit deletion.Permit) error {
	from := l.LogStart()
	x, err := l.PrepareShorten(x, permit)
	if err != nil {
		return err
	}
	d.recordDeletion(l, from, x.Policy(), permit)
	if x.Rest > 0 {
		if err := d.persistShortenedStart(e, l); err != nil {
			return err
		}
	}
	paths, err := l.Shorten(ctx, x, d.wallMs())
	d.scheduleFileDeletes(e.parent, paths, l.Config().FileDeleteDelayMs)
	if err != nil {
		return err
	}
	d.runPendingDeletes() // The next log may need the space.
	d.o.Logger.Info("shortened segment due to retention", "partition", e.partition.String(), "log_start", int64(l.LogStart()),
		"bytes", x.Bytes)
	return nil
}

// persistShortenedStart persists the log start offset and the recovery point before a segment is shortened. After a crash, the log then keeps its new start
// offset, and recovery starts after this segment, from a snapshot that still contains the producers of the deleted records.
func (d *Dirs) persistShortenedStart(e *logEntry, l *storage.Log) error {
	if err := l.Flush(); err != nil {
		return err
	}
	for _, name := range []string{checkpoint.LogStart, checkpoint.RecoveryPoint} {
		if err := d.writeCheckpoint(e.parent, name, false); err != nil {
			d.checkFsync(e.parent, err)
			return err
		}
	}
	return nil
}
