package logdirs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/loop"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/vfs"
)

// Cleaner compacts logs (LogCleaner). It also grants the claims that keep any two rewrites of one log apart. It is safe for concurrent use.
type Cleaner struct {
	*environment
	logs  *Dirs
	tuned chan struct{} // signaled when the tuning changes, which may change the number of cleaners
	early chan struct{} // signaled to scan before the backoff has elapsed

	mu sync.RWMutex
	// checkpoints records how far each log of a directory has been compacted. It is the content of cleaner-offset-checkpoint.
	checkpoints map[*directory]checkpoint.Offsets
	// failed contains the uncleanable logs. busy contains the logs that are being compacted, each with a function that aborts the compaction.
	failed map[*storage.Log]*uncleanable
	busy   map[*storage.Log]context.CancelFunc
	// Values for CleanerStats.
	scannedAt time.Time
	dirty     float64
	took      time.Duration
}

// CleanerStats contains the statistics of the log cleaner.
type CleanerStats struct {
	// Uncleanable is the number of logs whose compaction failed, for example because of a corrupt segment. UncleanableBytes is the sum of their dirty
	// bytes.
	Uncleanable      int
	UncleanableBytes int64
	// DirtyRatio is the highest dirty ratio of any log in the last scan, whether or not the log was due. SinceScan is the time since that scan, or 0
	// before the first scan.
	DirtyRatio float64
	SinceScan  time.Duration
	// Took is the duration of the last completed round.
	Took time.Duration
}

// Stats returns the statistics of the log cleaner.
func (c *Cleaner) Stats() CleanerStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := CleanerStats{DirtyRatio: c.dirty, Took: c.took}
	s.Uncleanable, s.UncleanableBytes = c.countUncleanable()
	if !c.scannedAt.IsZero() {
		s.SinceScan = c.o.Clock.Now().Sub(c.scannedAt)
	}
	return s
}

// run keeps the number of running cleaners equal to log.cleaner.threads until ctx is done.
func (c *Cleaner) run(ctx context.Context) {
	var (
		work    sync.WaitGroup
		running []context.CancelFunc
	)
	defer work.Wait()
	for ctx.Err() == nil {
		for len(running) < c.tuning.Load().Cleaner.Threads {
			one, stop := context.WithCancel(ctx)
			running = append(running, stop)
			work.Go(func() { c.runOne(ctx, one) })
		}
		for maximum := max(c.tuning.Load().Cleaner.Threads, 0); len(running) > maximum; running = running[:len(running)-1] {
			running[len(running)-1]()
		}
		loop.Await(ctx, c.o.Clock, c.tuned, loop.Forever)
	}
}

// runOne compacts logs, dirtiest first. Canceling ctx aborts the current compaction. Canceling one stops this cleaner after the current compaction.
func (c *Cleaner) runOne(ctx, one context.Context) {
	for one.Err() == nil {
		loop.Await(one, c.o.Clock, c.early, c.tuning.Load().Cleaner.Backoff)
		for one.Err() == nil && c.cleanDirtiest(ctx, one) {
		}
	}
}

// cleanDirtiest compacts the logs that are due, dirtiest first, and reports whether the caller should look for more. One confirmation covers all of them,
// so that the metadata log does not grow with the number of rounds. It stops early once the next scan is due, or one is canceled.
func (c *Cleaner) cleanDirtiest(ctx, one context.Context) (more bool) {
	due := c.dueLogs()
	if len(due) == 0 {
		return false
	}
	permits, _ := c.logs.Retention.confirm(ctx)
	untilMs := c.nowMs() + c.tuning.Load().Cleaner.Backoff.Milliseconds()
	for _, s := range due {
		permit, ok := permits(s.entry.parent)
		if !ok || !permit.Confirmed && !permit.Customary || one.Err() != nil || more && c.nowMs() > untilMs {
			break
		}
		more = c.clean(ctx, s, permit) || more
	}
	return more
}

// clean compacts the part of a selected range that is still due under a permit, and reports whether another scan may find more to do.
func (c *Cleaner) clean(all context.Context, s selected[storage.DirtyRange], permit deletion.Permit) bool {
	ctx, stop := context.WithCancel(all)
	defer stop()
	e, l := s.entry, s.log
	if !c.claim(l, stop) {
		return false
	}
	defer c.release(l)
	r, err := l.DirtyRange(c.cleaned(e), permit.NowMs)
	if r.End = min(r.End, s.selection.End); err != nil || r.End <= r.First || !l.Config().Compacts() || !r.Due(l.Config()) {
		return false // The next scan handles an error.
	}
	r.ClockLagMs = permit.MaxLagMs
	l.Deletions().ExpireLaggingFetches(c.nowMs())
	from := c.o.Clock.Now()
	before := l.Size()
	if e.parent.disk.Step() < min(r.CleanBytes+r.DirtyBytes, l.Config().SegmentBytes) { // Smaller steps would cost more I/O.
		c.deleter.deleteEarlyOn(e.parent.disk)
	}
	end, replaced, err := l.Compact(ctx, r, c.tuning.Load().Cleaner, c.throttleOf(l, stop), permit.NowMs)
	c.deleter.addFiles(e.parent, replaced, l.Config().FileDeleteDelayMs)
	switch {
	case errors.Is(err, storage.ErrRewriteAborted) || l.Err() != nil:
		return all.Err() == nil && l.Err() == nil
	case errors.Is(err, storage.ErrNoSpace), errors.Is(err, storage.ErrSegmentInUse): // The other logs may still be able to free space.
		return false
	case vfs.NoSpace(err):
		c.reportExhaustion(e.parent, "compaction is paused", err)
		return false
	case vfs.Exhausted(err):
		c.o.Logger.Warn("out of file descriptors; compaction is paused", "partition", e.partition.String(), "error", err)
		return false
	case err != nil:
		c.markUncleanable(l, r.DirtyBytes, err)
		return true
	}
	took := c.o.Clock.Now().Sub(from)
	c.o.Logger.Info("compacted log", "partition", e.partition.String(), "from", int64(r.First), "to", int64(end),
		"bytes_before", before, "bytes_after", l.Size(), "took", took)
	c.mu.Lock()
	c.took = took
	delete(c.failed, l)
	c.mu.Unlock()
	_ = c.setCleaned(e, end)
	compactionTask(e.partition.Topic).Done()
	return true
}

// throttleOf paces the compaction of a log, and calls stop if the log is no longer to be compacted.
func (c *Cleaner) throttleOf(l *storage.Log, stop context.CancelFunc) storage.Throttle {
	return func(ctx context.Context, n int) error {
		if !l.Config().Compacts() {
			stop()
		}
		if c.o.Pace != nil {
			if err := c.o.Pace(ctx, n); err != nil {
				return err
			}
		}
		return c.throttle(ctx, n)
	}
}

// compactionTask counts the coordinators' topics separately, so that the compaction of other topics cannot hide their growth.
func compactionTask(topic string) periodic.Task {
	switch topic {
	case kafka.OffsetsTopic:
		return periodic.OffsetsCompaction
	case kafka.TransactionsTopic:
		return periodic.TransactionsCompaction
	}
	return periodic.Compaction
}

// dueLogs selects the logs that are due for compaction, dirtiest first.
func (c *Cleaner) dueLogs() (due []selected[storage.DirtyRange]) {
	var dirty float64
	for _, e := range c.logs.list(func(e *logEntry) bool {
		l := e.log.Load()
		return l != nil && l.Config().Compacts() && l.Err() == nil && c.logs.Retention.governed(l)
	}) {
		l := e.log.Load()
		if c.Busy(l) || c.logs.Moves.futureOf(e.partition) != nil {
			continue
		}
		r, err := c.selectRange(e, l)
		if c.inBackoff(l, r.DirtyBytes) {
			continue
		}
		if vfs.Exhausted(err) {
			c.reportExhaustion(e.parent, "compaction is paused", err)
			continue
		}
		if err != nil {
			c.markUncleanable(l, r.DirtyBytes, err)
			continue
		}
		dirty = max(dirty, r.Ratio())
		if r.Due(l.Config()) && e.parent.fitsStep() {
			due = append(due, selected[storage.DirtyRange]{e, l, r})
		}
	}
	slices.SortStableFunc(due, func(a, b selected[storage.DirtyRange]) int {
		return cmp.Compare(b.selection.Ratio(), a.selection.Ratio())
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scannedAt, c.dirty = c.o.Clock.Now(), dirty
	c.countUncleanable()
	return due
}

// selectRange returns the dirty range of a log. On a disk that needs space, that can include what was the active segment.
func (c *Cleaner) selectRange(e *logEntry, l *storage.Log) (storage.DirtyRange, error) {
	r, err := l.DirtyRange(c.cleaned(e), c.wallMs())
	if err != nil || !r.NeedsRoll(l.Config()) || !e.parent.fitsStep() {
		return r, err
	}
	if err := l.Roll(c.wallMs()); err != nil {
		return r, err
	}
	return l.DirtyRange(c.cleaned(e), c.wallMs())
}

// throttle delays a compaction to enforce log.cleaner.io.max.bytes.per.second.
func (c *Cleaner) throttle(ctx context.Context, n int) error {
	tuned := c.tuning.Load().Cleaner
	rate := tuned.BytesPerSecond / float64(max(tuned.Threads, 1))
	if rate <= 0 {
		return ctx.Err()
	}
	wait := time.Duration(min(float64(n)/rate*float64(time.Second), float64(time.Minute)))
	if wait >= time.Millisecond {
		c.pause(ctx, wait)
	}
	return ctx.Err()
}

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
