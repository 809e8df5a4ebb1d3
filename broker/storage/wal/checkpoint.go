package wal

import (
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/planted"
)

// pendingLog describes the entries of one partition directory.
type pendingLog struct {
	segments []pendingSegment // in the order of their appends
	releases int              // number of running calls of Release
}

// pendingSegment is a segment whose latest entry belongs to commit last.
type pendingSegment struct {
	base kafka.Offset
	last Commit
}

func (l *pendingLog) add(base kafka.Offset, c Commit) {
	if n := len(l.segments); n > 0 && l.segments[n-1].base == base {
		l.segments[n-1].last = c
		return
	}
	l.segments = append(l.segments, pendingSegment{base, c})
}

// dirtyLogs lists segments that need an fsync, by partition directory.
type dirtyLogs map[string][]pendingSegment

// dirty returns all segments that have entries. w.mu must be held.
func (w *WAL) dirty() dirtyLogs {
	all := make(dirtyLogs, len(w.logs))
	for name, l := range w.logs {
		all[name] = slices.Clone(l.segments)
	}
	return all
}

// forget drops the entries of a log up to a commit, once Replay can no longer apply them. w.mu must be held.
func (w *WAL) forget(name string, l *pendingLog, upTo Commit) {
	l.segments = slices.DeleteFunc(l.segments, func(s pendingSegment) bool { return s.last <= upTo })
	if len(l.segments) == 0 && l.releases == 0 {
		delete(w.logs, name)
	}
}

// A checkpoint flushes few logs at a time, because each concurrent fsync delays the commits that producers wait for. It flushes more if there are many
// logs, so that it keeps up.
const logsPerWorker, maxWorkers = 128, 32

// syncLogs fsyncs segments. If flush is not nil, it is tried first for each log.
func (w *WAL) syncLogs(all dirtyLogs, workers int, flush func(string) bool) error {
	if err := w.Err(); err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(workers)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		g.Go(func() error {
			if flush != nil && flush(name) {
				return nil
			}
			for _, s := range all[name] {
				if err := syncSegment(w.o.FS, segmentPath(w.o.FS, w.o.Dir, name, s.base)); err != nil {
					return w.classify(err) // The group returns only the first error, which may be a temporary one.
				}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return w.Err() // See Fail.
}

// NeedsCheckpoint reports whether the WAL has grown so much that a checkpoint should not wait for its regular interval.
func (w *WAL) NeedsCheckpoint() bool {
	return w.Stats().PendingBytes >= checkpointFiles*w.files.fileBytes
}

// Checkpoint flushes the logs that have entries, and then recycles the files that contain those entries. Commits continue concurrently. The caller must
// not hold the lock of any log, and must not call Checkpoint concurrently.
//
// If pause is not nil, it is called after each log unless the WAL is growing too fast. steps is the number of calls that follow each other.
func (w *WAL) Checkpoint(pause func(steps int)) error {
	w.mu.Lock()
	if len(w.logs) == 0 && w.stats.PendingBytes == 0 {
		w.mu.Unlock()
		return nil
	}
	var lastFile uint64
	err := w.inTurn(func() error {
		lastFile = w.files.lastWritten()
		return w.files.closeCurrent()
	})
	upTo, all, queued := w.committed, w.dirty(), int64(len(w.queue)-frameHeaderSize)
	bytes, drains := w.stats.PendingBytes-queued, w.drains
	w.mu.Unlock()
	if err == nil && !planted.Is(planted.WALSkipCheckpointFlush) {
		workers := min(1+len(all)/logsPerWorker, maxWorkers)
		err = w.syncLogs(all, workers, func(log string) bool {
			flushed := w.o.Flush != nil && w.o.Flush(log)
			if pause != nil && w.Stats().PendingBytes < unpacedFiles*w.files.fileBytes {
				pause((len(all) + workers - 1) / workers)
			}
			return flushed
		})
	}
	if err == nil {
		err = w.classify(w.files.recycle(lastFile))
	}
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	periodic.WALCheckpoint.Done()
	if w.drains == drains {
		w.stats.PendingBytes -= bytes
	}
	for name, l := range w.logs {
		w.forget(name, l, upTo)
	}
	return nil
}

// Drain makes all entries durable by fsyncing their segments, and removes the WAL files. It needs no disk space. Add then declines until Resume is called.
func (w *WAL) Drain() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inTurn(w.drain)
}

// drain implements Drain. The caller has the commit turn, and may hold the locks of a log, so Options.Flush must not be used.
func (w *WAL) drain() error {
	w.mu.Lock()
	w.mustDrain, w.suspended = true, true
	all := w.dirty()
	w.mu.Unlock()
	if err := w.syncLogs(all, maxWorkers, nil); err != nil {
		return err
	}
	if err := w.files.removeAll(); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue, w.committed, w.next = w.queue[:frameHeaderSize], w.next, w.next+1
	w.mustDrain, w.stats.PendingBytes = false, 0
	w.drains++
	for name, l := range w.logs {
		w.forget(name, l, w.committed)
	}
	return nil
}

// Resume makes Add accept entries again after a drain. It first completes a drain that has failed for lack of disk space or file descriptors.
func (w *WAL) Resume() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mustDrain {
		if err := w.inTurn(w.drain); err != nil {
			return err
		}
	}
	w.suspended = false
	return nil
}

// Release fsyncs the segments of the named partition directories and durably cancels their entries. It must succeed before the segments are changed other
// than by an append, and before the directory is renamed. It does no I/O for a log without entries, and w may be nil.
func (w *WAL) Release(logs ...string) error {
	if w == nil || planted.Is(planted.WALSkipRelease) {
		return nil
	}
	all := w.beginRelease(logs)
	if len(all) == 0 {
		return nil
	}
	var c Commit
	err := w.syncLogs(all, maxWorkers, nil)
	if err == nil {
		c = w.queueRelease(all)
		err = w.Sync(c)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for name := range all {
		l := w.logs[name]
		if l.releases--; err != nil {
			c = 0
		}
		w.forget(name, l, c)
	}
	return err
}

// beginRelease returns the segments of the logs that have entries. Add declines these logs until the release ends, because the release record would cancel an
// entry whose segment has not been fsynced.
func (w *WAL) beginRelease(logs []string) dirtyLogs {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := dirtyLogs{}
	for _, name := range logs {
		if _, repeated := all[name]; !repeated && w.logs[name] != nil {
			w.logs[name].releases++
			all[name] = slices.Clone(w.logs[name].segments)
		}
	}
	return all
}

func (w *WAL) queueRelease(all dirtyLogs) Commit {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := len(w.queue)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		w.queue = encodeHead(w.queue, releaseRecord, name)
	}
	w.stats.PendingBytes += int64(len(w.queue) - before)
	return w.next
}
