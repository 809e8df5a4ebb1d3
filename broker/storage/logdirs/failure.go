package logdirs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/aging"
	"kvorum/internal/backoff"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

// offline returns an error if the directory has failed, and nil otherwise.
func (dir *directory) offline() error {
	if dir.failure.Load() != nil {
		return errcode.New(errcode.KafkaStorageError, "log directory %s is offline", dir.Path)
	}
	return nil
}

// logFailed is called by a log that went offline because of a storage error. The log's locks are held.
func (d *Dirs) logFailed(e *logEntry, l *storage.Log, cause error) {
	switch storage.FaultOf(cause) {
	case storage.DiskFault:
		d.fail(e.parent, cause)
		return
	case storage.CorruptionFault, storage.LimitFault:
		d.MarkRepairNeeded()
		return // Only this log is offline, and it has logged the error.
	}
	d.mu.Lock()
	d.exhausted[l] = true
	d.mu.Unlock()
	d.reportExhaustion(e.parent, "the log is offline and will be reopened", cause)
}

// reportExhaustion records that an operation in a directory ran out of disk space or file descriptors. It logs at most once a minute, because every
// other write to the directory fails in the same way.
func (env *environment) reportExhaustion(dir *directory, then string, err error) {
	if dir.disk != nil && vfs.NoSpace(err) {
		dir.disk.RecordNoSpace()
	}
	now, last := env.nowMs(), dir.exhaustionLoggedMs.Load()
	if last != 0 && now-last < exhaustionLogIntervalMs || !dir.exhaustionLoggedMs.CompareAndSwap(last, now) {
		return
	}
	env.o.Logger.Error("out of disk space or file descriptors; "+then, "path", dir.Path, "error", err)
}

// exhaustionLogIntervalMs is the minimum interval between log messages about resource exhaustion in one directory.
const exhaustionLogIntervalMs = 60_000

// diskError handles an I/O error on a file that does not belong to a log. err may be nil.
func (env *environment) diskError(dir *directory, err error) {
	if vfs.Exhausted(err) {
		env.reportExhaustion(dir, "the write will be retried", err)
	} else if err != nil {
		env.fail(dir, err)
	}
}

// diskErrorf is like diskError for an error that it formats, and returns that error.
func (env *environment) diskErrorf(dir *directory, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	env.diskError(dir, err)
	return err
}

// checkFsync takes a directory offline if err is a failed fsync. It is for operations that are retried after any other error.
func (env *environment) checkFsync(dir *directory, err error) {
	if vfs.SyncFailed(err) {
		env.fail(dir, err)
	}
}

// fail takes a directory offline. Run then takes its logs offline and notifies the owner.
func (env *environment) fail(dir *directory, err error) {
	if dir.wal != nil {
		dir.wal.Fail(err)
	}
	if dir.failure.CompareAndSwap(nil, &err) {
		env.o.Logger.Error("log directory is offline; fix the error or replace the disk, and restart the broker",
			"path", dir.Path, "directory", dir.ID.String(), "error", err)
		env.failures <- dir // The channel has one slot per directory, so this never blocks.
	}
}

// handleFailure takes the logs of a failed directory offline.
func (d *Dirs) handleFailure(dir *directory) {
	cause := *dir.failure.Load()
	for _, e := range d.listAll(func(e *logEntry) bool { return e.parent == dir }) {
		if l := e.log.Load(); l != nil {
			l.Fail(cause)
			d.clearPending(l)
		}
		if e.future { // Abandon the move. A restart with this directory finds the future log again.
			d.Moves.detach(e.partition)
		}
	}
	d.o.Events.Failed(dir.ID, cause)
}

// probe takes a directory offline if a write to it fails. When one log fails to open, this distinguishes a corrupt log from a failed disk.
func (d *Dirs) probe(dir *directory) {
	d.diskError(dir, d.writeCheckpoint(dir, checkpoint.RecoveryPoint, true))
}

// clearPending removes a log from all sets of pending work.
func (d *Dirs) clearPending(l *storage.Log) {
	d.Cleaner.forgetUncleanable(l)
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.unflushed, l)
	delete(d.exhausted, l)
}

// reopenExhausted reopens the logs that went offline for lack of disk space or file descriptors, if the resource is available again. All acknowledged
// records are in their files. A partially written batch is truncated, as after a crash.
func (d *Dirs) reopenExhausted() {
	d.mu.RLock()
	waiting := slices.Collect(maps.Keys(d.exhausted))
	d.mu.RUnlock()
	for _, l := range waiting {
		e := d.Moves.futureOf(l.Partition())
		if e == nil || e.log.Load() != l {
			e = d.entry(l.Partition())
		}
		if e == nil || e.log.Load() != l || e.parent.offline() != nil {
			d.clearPending(l)
			continue
		}
		if !d.canReopen(e.parent, l.DirCreated()) {
			continue
		}
		again, err := d.reopen(e, l)
		if vfs.Exhausted(err) {
			d.reportExhaustion(e.parent, "the log is offline and will be reopened", err)
			continue
		}
		if err != nil {
			d.o.Logger.Error("cannot reopen log after running out of disk space or file descriptors", "partition", e.partition.String(), "error", err)
			d.probe(e.parent)
		}
		if again != nil && !e.future {
			d.o.Events.Reopened(again) // e.mu must not be held, because Moves.Finish waits for it while holding the owner's locks.
		}
	}
}

// reopen replaces an offline log with a newly opened one. It returns nil if the log has already been replaced or removed.
func (d *Dirs) reopen(e *logEntry, old *storage.Log) (*storage.Log, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.gone || e.log.Load() != old {
		return nil, nil
	}
	// Use the log's own recovery point, because the checkpoint may be a minute old.
	e.start, e.recovery, e.high, e.clean = old.LogStart(), old.RecoveryPoint(), old.HighWatermark(), false
	if err := old.Close(); err != nil {
		return nil, fmt.Errorf("close log %s: %w", e.partition, err)
	}
	l, err := d.replace(e, old)
	if err != nil {
		return nil, err
	}
	l.SetConfig(old.Config())
	l.Succeed(old)
	d.clearPending(old)
	d.o.Logger.Info("log is back online", "partition", e.partition.String(), "end", int64(l.LogEnd()))
	return l, nil
}

// replace reopens the log of e. If the old log failed to create its directory, replace creates a new, empty log. e.mu must be held.
func (d *Dirs) replace(e *logEntry, old *storage.Log) (*storage.Log, error) {
	if old.DirCreated() {
		return d.openLog(e)
	}
	l := storage.NewEmpty(d.logOptions(e, old.TopicID(), old.Config()))
	if err := l.CreateDir(); err != nil {
		return nil, cmp.Or(l.Err(), err) // Prefer the underlying I/O error.
	}
	e.log.Store(l)
	return l, nil
}

// firstRetry and lastRetry bound the backoff for a log that failed to open. The cause may be temporary, such as a system limit or a missing file
// that the operator restores. Logs in a failed directory are not retried.
const firstRetry, lastRetry = time.Second, time.Minute

// recordOpenFailure records that the log of e failed to open and schedules a retry. e.mu must be held.
func (d *Dirs) recordOpenFailure(e *logEntry, err error) {
	e.err = err
	d.openFailed.Store(true)
	d.MarkRepairNeeded()
	e.failedOpens++
	afterMs := backoff.Schedule{Initial: firstRetry, Max: aging.Scale(lastRetry)}.Delay(e.failedOpens).Milliseconds()
	e.retryMs = d.nowMs() + afterMs
	d.o.Logger.Error("cannot open log, will retry", "partition", e.partition.String(), "after_ms", afterMs, "error", err)
	d.probe(e.parent)
}

// retryFailedOpens retries the logs that failed to open and whose backoff has elapsed.
func (d *Dirs) retryFailedOpens(ctx context.Context) {
	if !d.openFailed.Swap(false) {
		return
	}
	for _, e := range d.listAll(func(e *logEntry) bool { return e.log.Load() == nil }) {
		if ctx.Err() != nil {
			return
		}
		if l := d.retry(e); l != nil && !e.future {
			d.o.Events.Reopened(l)
		}
	}
}

// retry opens the log of e if an earlier attempt failed and the backoff has elapsed. It returns nil unless it opened the log.
func (d *Dirs) retry(e *logEntry) *storage.Log {
	if !e.mu.TryLock() {
		return nil // The log is being opened for the first time.
	}
	defer e.mu.Unlock()
	if e.err == nil || e.gone {
		return nil
	}
	if e.parent.offline() != nil || d.nowMs() < e.retryMs {
		d.openFailed.Store(true)
		return nil
	}
	l, err := d.openLog(e)
	if err != nil {
		d.recordOpenFailure(e, err)
		return nil
	}
	e.err, e.failedOpens = nil, 0
	d.o.Logger.Info("log is back online", "partition", e.partition.String(), "end", int64(l.LogEnd()))
	return l
}
