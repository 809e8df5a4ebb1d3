package storage

import (
	"cmp"
	"context"
	"fmt"

	"kvorum/broker/storage/checkpoint"
	"kvorum/protocol/errors"
)

// offline is the error of a directory that has failed; nil while it works.
func (dir *directory) offline() error {
	if dir.failure.Load() != nil {
		return errors.New(errors.KafkaStorageError, "log directory %s is offline", dir.Path)
	}
	return nil
}

// logFailed is called by a log that its disk refused something; the log's locks
// are held.
func (d *Dirs) logFailed(e *holding, l *Log, cause error) {
	switch faultOf(cause) {
	case diskFault:
		d.fail(e.home, cause)
		return
	case damageFault, limitFault:
		d.noteDamaged()
		return // the log alone is offline, and has said so
	}
	d.mu.Lock()
	d.short[l] = true
	d.mu.Unlock()
	d.shortage(e.home, "the log is opened again when there is room", cause)
}

// shortage notes that something found no room in a directory, or no descriptor, and
// logs it, at most once a minute: it is the same for whatever else is written there.
func (d *Dirs) shortage(dir *directory, then string, err error) {
	if dir.disk != nil && isFull(err) {
		dir.disk.Refused()
	}
	now, said := d.nowMs(), dir.saidMs.Load()
	if said != 0 && now-said < quietMs || !dir.saidMs.CompareAndSwap(said, now) {
		return
	}
	d.o.Logger.Error("the disk is full, or no descriptor was left; "+then, "path", dir.Path, "error", err)
}

// quietMs is how long a shortage in a directory is not logged again.
const quietMs = 60_000

// diskError judges an error about a directory's files outside of a log.
func (d *Dirs) diskError(dir *directory, err error) {
	if isShort(err) {
		d.shortage(dir, "what could not be written is tried again", err)
		return
	}
	d.fail(dir, err)
}

// fail takes a directory offline. Run does the rest: it takes its logs offline
// and tells the owner.
func (d *Dirs) fail(dir *directory, err error) {
	if dir.failure.CompareAndSwap(nil, &err) {
		d.o.Logger.Error("a log directory went offline: mend or replace its disk, and start the broker again",
			"path", dir.Path, "directory", dir.ID.String(), "error", err)
		d.failures <- dir // has room for each directory once
	}
}

// handleFailure takes the logs of a failed directory offline.
func (d *Dirs) handleFailure(dir *directory) {
	cause := *dir.failure.Load()
	for _, e := range d.listAll(func(e *holding) bool { return e.home == dir }) {
		if l := e.log.Load(); l != nil {
			l.Fail(cause)
			d.settle(l)
		}
		if e.future { // the move is over; a start with the directory finds it again
			d.mu.Lock()
			delete(d.futures, e.partition)
			d.mu.Unlock()
		}
	}
	if d.o.Failed != nil {
		d.o.Failed(dir.ID, cause)
	}
}

// probe takes a directory offline if it cannot be written: after one log could
// not be opened it is not clear whether it alone is damaged.
func (d *Dirs) probe(dir *directory) {
	if err := d.writeCheckpoint(dir, checkpoint.RecoveryPoint, true); err != nil {
		d.diskError(dir, err)
	}
}

// settle forgets that something has to be done for a log.
func (d *Dirs) settle(l *Log) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.unflushed, l)
	delete(d.short, l)
	delete(d.cleaner.failed, l)
}

// reopenShort opens the logs again that went offline for want of room or descriptors,
// if there is some now. What was acknowledged is in their files; a batch that was written in
// part is cut off, as after a crash.
func (d *Dirs) reopenShort() {
	d.mu.RLock()
	waiting := make([]*Log, 0, len(d.short))
	for l := range d.short {
		waiting = append(waiting, l)
	}
	d.mu.RUnlock()
	for _, l := range waiting {
		d.mu.RLock()
		e := d.holdings[l.Partition()]
		if f := d.futures[l.Partition()]; f != nil && f.log.Load() == l {
			e = f
		}
		d.mu.RUnlock()
		if e == nil || e.log.Load() != l || e.home.offline() != nil {
			d.settle(l)
			continue
		}
		if !d.reopens(e.home, l.made()) {
			continue
		}
		again, err := d.reopen(e, l)
		if isShort(err) {
			d.shortage(e.home, "the log is opened again when there is room", err)
			continue
		}
		if err != nil {
			d.o.Logger.Error("a log that waited for room cannot be opened", "partition", e.partition.String(), "error", err)
			d.probe(e.home)
		}
		if again != nil && d.o.Reopened != nil && !e.future {
			d.o.Reopened(again) // without e.mu: who finishes a move waits for it with the owner's locks
		}
	}
}

// reopen replaces a log that is offline by one that is opened anew; nil if it is
// another one by now.
func (d *Dirs) reopen(e *holding, old *Log) (*Log, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.gone || e.log.Load() != old {
		return nil, nil
	}
	// The recovery point is the log's own: the checkpoint may be a minute old.
	e.start, e.recovery, e.high, e.clean = old.LogStart(), old.RecoveryPoint(), old.HighWatermark(), false
	if err := old.Close(); err != nil {
		return nil, fmt.Errorf("close the log of %s: %w", e.partition, err)
	}
	l, err := d.replace(e, old)
	if err != nil {
		return nil, err
	}
	l.SetConfig(old.Config())
	l.inherit(old)
	d.settle(old)
	d.o.Logger.Info("a log is online again", "partition", e.partition.String(), "end", int64(l.LogEnd()))
	return l, nil
}

// replace opens the log of e anew, or begins it anew if it could not even make its
// directory; e.mu is held.
func (d *Dirs) replace(e *holding, old *Log) (*Log, error) {
	if old.made() {
		return d.openLog(e)
	}
	l := begin(d.logOptions(e, old.TopicID(), old.Config()))
	if err := l.Make(); err != nil {
		return nil, cmp.Or(l.Err(), err) // what the disk said
	}
	e.log.Store(l)
	return l, nil
}

// A log that could not be opened is tried again: what was in the way may be gone,
// a limit of the system, a file that somebody has put back. A directory that has
// failed is not.
const firstRetryMs, lastRetryMs = 1_000, 60_000

// refuse notes that the log of e cannot be opened; e.mu is held.
func (d *Dirs) refuse(e *holding, err error) {
	e.err = err
	d.refused.Store(true)
	d.noteDamaged()
	e.backoffMs = min(max(2*e.backoffMs, firstRetryMs), lastRetryMs)
	e.retryMs = d.nowMs() + e.backoffMs
	d.o.Logger.Error("a log cannot be opened; it is tried again", "partition", e.partition.String(), "after_ms", e.backoffMs, "error", err)
	d.probe(e.home)
}

// retryRefused tries to open the logs again whose time has come.
func (d *Dirs) retryRefused(ctx context.Context) {
	if !d.refused.Swap(false) {
		return
	}
	for _, e := range d.listAll(func(e *holding) bool { return e.log.Load() == nil }) {
		if ctx.Err() != nil {
			return
		}
		if l := d.retry(e); l != nil && d.o.Reopened != nil && !e.future {
			d.o.Reopened(l)
		}
	}
}

// retry opens the log of e if that was refused and its time has come, else nil.
func (d *Dirs) retry(e *holding) *Log {
	if !e.mu.TryLock() {
		return nil // it is being opened for the first time
	}
	defer e.mu.Unlock()
	if e.err == nil || e.gone {
		return nil
	}
	if e.home.offline() != nil || d.nowMs() < e.retryMs {
		d.refused.Store(true)
		return nil
	}
	l, err := d.openLog(e)
	if err != nil {
		d.refuse(e, err)
		return nil
	}
	e.err, e.backoffMs = nil, 0
	d.o.Logger.Info("a log is online again", "partition", e.partition.String(), "end", int64(l.LogEnd()))
	return l
}
