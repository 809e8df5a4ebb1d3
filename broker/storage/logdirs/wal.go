package logdirs

import (
	"context"
	"slices"
	"strings"
	"time"

	"kvorum/broker/storage/wal"
	"kvorum/internal/kafka"
)

// A burst of write-back delays the commits that producers wait for. A checkpoint therefore spreads its flushes over walCheckpointSpread, and each log is
// flushed before the 30 s after which Linux would write back all of them in one burst.
const (
	walCheckpointInterval = 20 * time.Second
	walCheckpointSpread   = 8 * time.Second
)

// openWAL replays the write-ahead log that a crash has left in a directory, and gives the directory a new one.
func (d *Dirs) openWAL(dir *directory) error {
	// After a kill, the segments have every entry. After a power loss, a corrupt write-ahead log is a loss (see verifyOpened).
	r, err := wal.Replay(d.o.FS, dir.Path, wal.ReplayOptions{SkipCorrupt: true})
	if err != nil {
		return err
	}
	if dir.walCorrupt = r.Corrupt; r.Corrupt {
		d.o.Logger.Error("the write-ahead log is corrupt, skipping its earlier entries", "path", dir.Path, "set_aside", r.SetAside, "missing", r.Missing)
	}
	if r.Marked {
		d.o.Logger.Info("replayed the write-ahead log", "path", dir.Path, "entries", r.Entries, "restored", r.Restored, "unmatched", r.Unmatched)
	}
	dir.wal = wal.New(wal.Options{
		FS: dir.shared, Dir: dir.Path, Random: d.o.Random,
		Flush:  func(name string) bool { return d.flushNamed(dir, name) },
		Failed: func(err error) { d.fail(dir, err) },
	})
	return nil
}

// recallCorruptWAL sets walCorrupt if the previous process may have set WAL files aside, and has stopped before it opened all logs.
func (dir *directory) recallCorruptWAL(names []string) {
	setAside := slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, wal.SetAsidePrefix) })
	dir.walCorrupt = dir.walCorrupt || setAside && !dir.inventory.previous.Recovered
}

// flushNamed flushes the open log in a partition directory, and reports whether it succeeded.
func (d *Dirs) flushNamed(dir *directory, name string) bool {
	p, _ := PartitionOf(name)
	e := d.entry(p)
	if e == nil || e.parent != dir {
		return false
	}
	l := e.log.Load()
	return l != nil && l.Flush() == nil
}

// maintainWAL checkpoints the write-ahead log of a directory until ctx is done. While the disk needs space, it removes the WAL files instead, and the
// logs fsync their own segments.
func (d *Dirs) maintainWAL(ctx context.Context, dir *directory) {
	select {
	case <-dir.wal.Used():
	case <-ctx.Done():
		return
	}
	lastMs, drained := d.nowMs(), false
	d.every(ctx, d.o.Times.Probe, func() {
		if dir.offline() != nil {
			return
		}
		if drained = dir.needsSpace() || drained && !dir.fitsWAL(); drained {
			d.diskError(dir, dir.wal.Drain())
			return
		}
		d.diskError(dir, dir.wal.Resume())
		if now := d.nowMs(); dir.wal.NeedsCheckpoint() || now-lastMs >= walCheckpointInterval.Milliseconds() {
			lastMs = now
			d.diskError(dir, dir.wal.Checkpoint(func(steps int) { d.pauseCheckpoint(ctx, dir, steps) }))
		}
	})
}

// fitsWAL reports whether a monitored disk has the space to resume the write-ahead log. Without that check, the space that a drain has freed would end the
// shortage, and the next entries would start it again.
func (dir *directory) fitsWAL() bool {
	s := dir.disk.Status()
	return -s.Shortfall() >= min(wal.MaxBytes, s.Total/freeShare)
}

// pauseCheckpoint waits between two of a checkpoint's flushes, unless the disk needs the space.
func (d *Dirs) pauseCheckpoint(ctx context.Context, dir *directory, steps int) {
	if !dir.needsSpace() {
		d.pause(ctx, min(walCheckpointSpread/time.Duration(steps), d.o.Times.Probe))
	}
}

// releaseFromWAL releases the logs of partitions that are about to be removed. Each log also does that when it is closed, but one call for all of them
// shares the fsyncs.
func (d *Dirs) releaseFromWAL(ps []kafka.TopicPartition) {
	names := make([]string, len(ps))
	for i, p := range ps {
		names[i] = dirName(p, current, kafka.UUID{})
	}
	for dir := range d.online {
		d.diskError(dir, dir.wal.Release(names...))
	}
}

// WALStats returns the counters of the write-ahead logs, by the path of the log directory.
func (d *Dirs) WALStats() map[string]wal.Stats {
	all := map[string]wal.Stats{}
	for _, dir := range d.dirs {
		if dir.wal != nil {
			all[dir.Path] = dir.wal.Stats()
		}
	}
	return all
}
