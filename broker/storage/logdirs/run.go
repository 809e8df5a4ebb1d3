package logdirs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// Run performs the background tasks of the log directories until ctx is done. It recovers logs after an unclean shutdown, writes checkpoints, flushes
// logs, applies retention, removes deleted directories, and handles failed and full disks. Call Run once, and call Close after it returns.
func (d *Dirs) Run(ctx context.Context) {
	var work sync.WaitGroup
	for _, dir := range d.dirs {
		work.Go(func() { d.awaitConfig(ctx); d.recoverAll(ctx, dir) })
		if dir.wal != nil {
			work.Go(func() { d.maintainWAL(ctx, dir) })
		}
	}
	work.Go(func() { d.flushWanted(ctx) })
	work.Go(func() { d.files.RunWriteback(ctx) })
	work.Go(func() { d.runDirCreator(ctx) })
	work.Go(func() { d.awaitConfig(ctx); d.Retention.run(ctx) })
	work.Go(func() { d.every(ctx, d.o.Times.ProducerExpiry, func() { d.Retention.expireProducers(ctx) }) })
	work.Go(func() {
		d.every(ctx, d.o.Times.Probe, func() {
			d.flushOld(ctx)
			d.Retention.expedite()
			d.deleter.deleteDue()
			_ = d.retryRemovals() // diskError has logged any error.
			d.reopenExhausted()
			d.retryPendingDirs()
			d.retryFailedOpens(ctx)
			d.findVanished()
			d.syncJournals()
		})
	})
	work.Go(func() { d.every(ctx, d.o.Times.Probe, d.Retained.maintain) }) // separate, because it waits for fsyncs
	work.Go(func() { d.every(ctx, d.o.Times.Probe, d.reclaim) })
	work.Go(func() { d.reconcileTiering(ctx) })
	work.Go(func() { d.Cleaner.run(ctx) })
	d.runCheckpoints(ctx)
	work.Wait()
}

func (d *Dirs) awaitConfig(ctx context.Context) {
	if d.o.Metadata != nil {
		d.o.Metadata.AwaitPublished(ctx)
	}
}

// runCheckpoints periodically writes the checkpoints, and handles directory failures.
func (d *Dirs) runCheckpoints(ctx context.Context) {
	tick := func(every time.Duration) clock.Timer { return d.o.Clock.NewTimer(every) }
	high, recovery, start := tick(d.o.Times.HighWatermark), tick(d.o.Times.RecoveryPoint), tick(d.o.Times.LogStart)
	defer high.Stop()
	defer recovery.Stop()
	defer start.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case dir := <-d.failures:
			d.handleFailure(dir)
		case <-high.C():
			d.checkpointAll(checkpoint.HighWatermark)
			high.Reset(d.o.Times.HighWatermark)
		case <-recovery.C():
			d.checkpointAll(checkpoint.RecoveryPoint)
			recovery.Reset(d.o.Times.RecoveryPoint)
		case <-start.C():
			d.checkpointAll(checkpoint.LogStart)
			start.Reset(d.o.Times.LogStart)
		}
	}
}

// every calls f repeatedly until ctx is done, and waits for interval before each call.
func (env *environment) every(ctx context.Context, interval time.Duration, f func()) {
	for env.pause(ctx, interval) {
		f()
	}
}

// pause waits for a duration. It returns false if ctx is done first.
func (env *environment) pause(ctx context.Context, duration time.Duration) bool {
	return loop.Sleep(ctx, env.o.Clock, duration)
}

// recoverAll opens all logs of a directory that was not shut down cleanly, so that the next shutdown can be clean. It also opens those that await their import,
// because only the journal knows why they have no manifest.
func (d *Dirs) recoverAll(ctx context.Context, dir *directory) {
	defer d.markRecovered(dir)
	todo := d.listAll(func(e *logEntry) bool {
		return e.parent == dir && e.log.Load() == nil && (!dir.clean || dir.journal.AwaitsImport(e.partition.String()))
	})
	if len(todo) == 0 {
		return
	}
	from := d.o.Clock.Now()
	if dir.clean {
		d.o.Logger.Info("importing logs", "path", dir.Path, "logs", len(todo))
	} else {
		d.o.Logger.Info("recovering logs after unclean shutdown", "path", dir.Path, "logs", len(todo))
	}
	loop.ForEach(todo, max(d.tuning.Load().RecoveryThreads, 1), func(e *logEntry) {
		if ctx.Err() == nil {
			_, _ = d.open(e) // open logs any error.
		}
	})
	d.o.Logger.Info("log recovery complete", "path", dir.Path, "logs", len(todo), "took", d.o.Clock.Now().Sub(from))
}

// parallel calls f for every element, with at most closeConcurrency calls in flight, and returns all errors.
func parallel[T any](all []T, f func(T) error) error {
	var mu sync.Mutex
	var errs []error
	loop.ForEach(all, closeConcurrency, func(item T) {
		err := f(item)
		mu.Lock()
		defer mu.Unlock()
		errs = append(errs, err)
	})
	return errors.Join(errs...)
}

// Close flushes and closes all logs and writes the checkpoints. In each directory whose logs are all clean, it writes the clean shutdown marker with
// the broker's last epoch. Run must have returned.
func (d *Dirs) Close(epoch kafka.BrokerEpoch) error {
	errs := []error{d.retryRemovals()}
	d.createPendingDirs(context.Background(), func() {})
	d.Retained.savePurged()
	for _, dir := range d.dirs {
		errs = append(errs, d.closeDirectory(dir, epoch))
	}
	return errors.Join(append(errs, d.unlock())...)
}

// closeConcurrency is the number of logs per directory that are closed concurrently. Closing mostly waits for fsyncs, and a journaling file system
// commits concurrent fsyncs together. The number is limited because each waiting fsync occupies an OS thread.
const closeConcurrency = 64

// unflushed reports whether the log of e is open and has unflushed records.
func (e *logEntry) unflushed() bool {
	l := e.log.Load()
	return l != nil && l.LogEnd() != l.RecoveryPoint()
}

// closeDirectory closes the logs of one directory and makes them durable. If many logs have unflushed records, it first writes all of them back in
// one call, which leaves little work for the fsyncs. The recovery points still depend only on the result of each fsync.
func (d *Dirs) closeDirectory(dir *directory, epoch kafka.BrokerEpoch) error {
	all := d.listAll(func(e *logEntry) bool { return e.parent == dir })
	if len(inOrder(slices.Clone(all), (*logEntry).unflushed)) >= closeConcurrency {
		_ = vfs.WriteBack(d.o.FS, dir.Path) // The fsync of each log reports any write error.
	}
	err := parallel(all, func(e *logEntry) error {
		l := e.log.Load()
		if l == nil && e.restored && !e.clean {
			l, _ = d.open(e) // The log was restored but never opened, so it still needs recovery.
		}
		if l != nil {
			return l.Close()
		}
		return nil
	})
	if dir.wal != nil {
		err = errors.Join(err, dir.wal.Close())
	}
	if dir.offline() != nil {
		return nil // Nothing can be written, and the owner already knows of the failure.
	}
	clean := err == nil && !d.hasFailedRemoval(dir) // A removed log was not flushed.
	for _, e := range all {
		l := e.log.Load()
		clean = clean && (l == nil && e.clean || l != nil && l.Err() == nil)
	}
	for _, name := range []string{checkpoint.RecoveryPoint, checkpoint.LogStart, checkpoint.HighWatermark} {
		err = errors.Join(err, d.writeCheckpoint(dir, name, false))
	}
	err = errors.Join(err, d.checkCheckpoints(dir))
	// The journal or a description still has these IDs, so this error does not prevent a clean shutdown.
	idErr := d.settleClosedTopicIDs(dir, all)
	if clean { // Every log with a segment file has been flushed.
		dir.inventory.dropAllIDs()
	}
	dir.journal.SetClosed(epoch)
	d.journalWritten(dir, d.ensureTakenOver(dir))
	if failure := dir.journal.Rewrite(); failure != nil { // The next start relies on the edits if the shutdown is clean.
		failure = dir.journal.Sync()
		d.journalWritten(dir, failure)
		clean = clean && failure == nil
	}
	if err == nil && clean && dir.offline() == nil {
		err = checkpoint.WriteCleanShutdown(d.o.FS, dir.Path, epoch)
	}
	return errors.Join(err, idErr)
}
