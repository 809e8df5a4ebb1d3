package logdirs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/loop"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
)

// earlyRetentionMs is the interval of the additional retention checks while a disk needs space, a confirmation has failed, or a claim is waiting.
const earlyRetentionMs = 10_000

// Retention deletes expired records and producers. It is also the shell around deletion.Permits, which Cleaner shares. It is safe for concurrent use.
type Retention struct {
	jumps clock.JumpMeter
	*environment
	logs   *Dirs
	due    atomic.Bool   // a confirmation has failed, or a claim is waiting
	early  chan struct{} // signaled to run a check before its interval has elapsed
	lastMs atomic.Int64  // time of the last check

	mu      sync.Mutex
	permits deletion.Permits
	// failure is the reason why the last confirmation failed, or nil.
	failure error
	// clockLead is how far this broker's clock was ahead of the last confirmation.
	clockLead time.Duration
	// unconfirmed has the logs from which records were deleted without a confirmation. An entry is removed once its policy has been confirmed.
	unconfirmed map[*storage.Log]deletion.Policy
	// blocked has a problem for each log whose last retention check stopped at a future timestamp.
	blocked []problem.Problem
}

// run applies retention periodically until ctx is done.
func (r *Retention) run(ctx context.Context) {
	for delay := r.o.Times.FirstRetention; ; delay = r.o.Times.Retention {
		if loop.Await(ctx, r.o.Clock, r.early, delay); ctx.Err() != nil {
			return
		}
		r.apply(ctx)
		r.lastMs.Store(r.nowMs())
	}
}

// expedite triggers an early retention check if one is needed.
func (r *Retention) expedite() {
	if r.nowMs()-r.lastMs.Load() < earlyRetentionMs {
		return
	}
	if r.due.Load() || slices.ContainsFunc(r.dirs, func(dir *directory) bool { return dir.needsSpace() && dir.offline() == nil }) {
		loop.Wake(r.early)
	}
}

// selected is a log with a selection of records that waits for a permit.
type selected[T any] struct {
	entry     *logEntry
	log       *storage.Log
	selection T
}

// apply selects the expired records of all logs, obtains one confirmation, and deletes them.
func (r *Retention) apply(ctx context.Context) {
	r.due.Store(false)
	var expired []selected[storage.Expiry]
	for _, e := range r.logs.list(nil) {
		if ctx.Err() != nil {
			return
		}
		l, err := r.logs.open(e)
		if err != nil {
			continue // The error was logged when it first occurred.
		}
		r.deleteOld(e, l)
		if !r.governed(l) {
			continue
		}
		if x, ok, _ := l.SelectExpired(r.wallMs()); ok { // logFailed handles an error.
			expired = append(expired, selected[storage.Expiry]{e, l, x})
		}
	}
	var unconfirmed permitFunc
	if len(expired) > 0 || r.confirmationOverdue() {
		permits, confirmed := r.confirm(ctx)
		for _, s := range expired {
			if permit, ok := permits(s.entry.parent); ok && ctx.Err() == nil {
				r.expire(s, permit)
			}
		}
		if !confirmed {
			unconfirmed = permits
		}
	}
	r.shortenAll(ctx, unconfirmed)
	r.findBlocked(ctx)
}

// findBlocked records the logs whose retention has stopped at a future timestamp.
func (r *Retention) findBlocked(ctx context.Context) {
	var found []problem.Problem
	for _, e := range r.logs.list(nil) {
		if l := e.log.Load(); l != nil && r.governed(l) && ctx.Err() == nil {
			if blocked, _ := l.RetentionBlocked(r.wallMs()); blocked { // logFailed handles an error.
				found = append(found, problem.RetentionBlocked(e.partition.String()))
			}
		}
	}
	slices.SortFunc(found, func(a, b problem.Problem) int { return slices.Compare(a.Partitions, b.Partitions) })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked = found
}

// deleteOld removes the segments of a log that need no permit.
func (r *Retention) deleteOld(e *logEntry, l *storage.Log) {
	paths, _ := l.DeleteOldSegments(r.wallMs())
	r.segmentsDeleted(e, l, paths)
}

func (r *Retention) expire(s selected[storage.Expiry], permit deletion.Permit) {
	from := s.log.LogStart()
	paths, _ := s.log.Expire(s.selection, permit)
	periodic.Retention.DoneIf(len(paths) > 0)
	r.recordDeletion(s.log, from, s.selection.Policy(), permit)
	r.segmentsDeleted(s.entry, s.log, paths)
}

// segmentsDeleted schedules the deletion of the files of removed segments. If the log has failed, logFailed has handled that, and Open deletes the files.
func (r *Retention) segmentsDeleted(e *logEntry, l *storage.Log, paths []string) {
	if len(paths) == 0 || l.Err() != nil {
		return
	}
	r.o.Logger.Info("deleted segments due to retention", "partition", e.partition.String(), "log_start", int64(l.LogStart()),
		"local_start", int64(l.LocalStart()), "files", len(paths))
	r.deleter.addFiles(e.parent, paths, l.Config().FileDeleteDelayMs)
}

// expireProducers expires idle producers in all open logs. Any other log expires them once it has been opened. A forgotten producer's retries are written
// again, so this needs a confirmation like any deletion, even on a full disk.
func (r *Retention) expireProducers(ctx context.Context) {
	permitFor, confirmed := r.confirm(ctx)
	if !confirmed {
		return
	}
	for _, e := range r.logs.listAll(nil) {
		if l := e.log.Load(); l != nil {
			permit, _ := permitFor(e.parent)
			expired := l.Producers().Expire(permit.NowMs)
			periodic.ProducerExpiry.DoneIf(expired > 0)
		}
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
	return start, d.saveCheckpoint(p, checkpoint.LogStart)
}

// shortenAll deletes the excess of the first segments on the disks that need space. permits is the result of a confirmation that has just failed, or
// nil.
func (r *Retention) shortenAll(ctx context.Context, permits permitFunc) {
	var excesses []selected[storage.Excess]
	for _, e := range r.logs.list(func(e *logEntry) bool { return e.parent.needsSpace() }) {
		if l := e.log.Load(); l != nil && r.governed(l) && ctx.Err() == nil {
			if x, ok := l.FindExcess(r.wallMs()); ok {
				excesses = append(excesses, selected[storage.Excess]{e, l, x})
			}
		}
	}
	if len(excesses) > 0 && permits == nil {
		permits, _ = r.confirm(ctx)
	}
	for _, s := range excesses {
		if permit, ok := permits(s.entry.parent); ok && s.entry.parent.needsSpace() && ctx.Err() == nil {
			r.shorten(ctx, s.entry, s.log, s.selection, permit)
		}
	}
}

// shorten deletes the excess of the first segment of a log. If that is not possible now, the next retention check tries again.
func (r *Retention) shorten(ctx context.Context, e *logEntry, l *storage.Log, x storage.Excess, permit deletion.Permit) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if !r.logs.Cleaner.claim(l, stop) {
		return
	}
	defer r.logs.Cleaner.release(l)
	switch err := r.replaceFirst(ctx, e, l, x, permit); {
	case vfs.NoSpace(err):
		r.reportExhaustion(e.parent, "retention is paused", err)
	case errors.Is(err, storage.ErrNoSpace), errors.Is(err, storage.ErrSegmentInUse):
	case err != nil && !errors.Is(err, storage.ErrRewriteAborted) && l.Err() == nil:
		r.o.Logger.Warn("cannot shorten segment to free disk space", "partition", e.partition.String(), "error", err)
	}
}

// replaceFirst replaces the first segment of a log with the part of it that must be kept.
func (r *Retention) replaceFirst(ctx context.Context, e *logEntry, l *storage.Log, x storage.Excess, permit deletion.Permit) error {
	from := l.LogStart()
	x, err := l.PrepareShorten(x, permit)
	if err != nil {
		return err
	}
	r.recordDeletion(l, from, x.Policy(), permit)
	if x.Rest > 0 {
		if err := r.persistShortenedStart(e, l); err != nil {
			return err
		}
	}
	paths, err := l.Shorten(ctx, x, r.wallMs())
	r.deleter.addFiles(e.parent, paths, l.Config().FileDeleteDelayMs)
	if err != nil {
		return err
	}
	r.deleter.deleteEarlyOn(e.parent.disk) // The next log may need the space.
	r.o.Logger.Info("shortened segment due to retention", "partition", e.partition.String(), "log_start", int64(l.LogStart()),
		"bytes", x.Bytes)
	return nil
}

// persistShortenedStart persists the log start offset and the recovery point before a segment is shortened. After a crash, the log then keeps its new start
// offset, and recovery starts after this segment, from a snapshot that still contains the producers of the deleted records.
func (r *Retention) persistShortenedStart(e *logEntry, l *storage.Log) error {
	if err := l.Flush(); err != nil {
		return err
	}
	for _, name := range []string{checkpoint.LogStart, checkpoint.RecoveryPoint} {
		if err := r.logs.writeCheckpoint(e.parent, name, false); err != nil {
			r.checkFsync(e.parent, err)
			return err
		}
	}
	return nil
}
