package logdirs

import (
	"errors"
	"fmt"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A replica moves to another log directory of the same broker (KIP-113) through a future log in that directory, named
// <topic>-<partition>.<id>-future. The partition's owner copies the current log to the future log, and FinishMove then replaces the current log with
// it.
//
// A partition is not compacted while it has a future log. If the cleaner removed a tombstone before it was copied, the future log would keep the
// records that the tombstone deleted.

// DirectoryAt returns the ID of the log directory with the given path, as reported by DescribeLogDirs. It returns LOG_DIR_NOT_FOUND if the path is
// not in log.dirs, and KAFKA_STORAGE_ERROR if the directory is offline (LogManager.isLogDirOnline).
func (d *Dirs) DirectoryAt(path string) (kafka.DirectoryID, error) {
	for _, dir := range d.dirs {
		if dir.Path == path {
			return dir.ID, dir.offline()
		}
	}
	return kafka.DirectoryUnassigned, errcode.New(errcode.LogDirNotFound, "log directory %q not found in this broker's log.dirs", path)
}

// FutureIn returns the log directory of a partition's future log, and whether the partition has one.
func (d *Dirs) FutureIn(p kafka.TopicPartition) (Directory, bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if f := d.futures[p]; f != nil {
		return f.parent.Directory, true
	}
	return Directory{}, false
}

// Future returns the future log of a partition, opening it if necessary. It returns ErrNoLog if there is none.
func (d *Dirs) Future(p kafka.TopicPartition) (*storage.Log, error) {
	d.mu.RLock()
	f := d.futures[p]
	d.mu.RUnlock()
	if f == nil {
		return nil, fmt.Errorf("future log of %s: %w", p, ErrNoLog)
	}
	return d.open(f)
}

// CanMove returns INVALID_TOPIC_EXCEPTION if the name of the future log's directory would be too long for the file system.
func CanMove(p kafka.TopicPartition) error {
	if named, _ := parseDirName(dirName(p, future, kafka.ZeroUUID)); named != p {
		return errcode.New(errcode.InvalidTopicException, "partition name %s is too long for a future log directory", p)
	}
	return nil
}

// BeginMove creates the future log of a partition in another log directory. The partition must not have a future log yet. The new log starts at the
// log start offset of the current log, and ends at its local start offset. It is not durable before its first Flush, and does not need to be, because
// the current log still has all records.
//
// BeginMove returns KAFKA_STORAGE_ERROR if any directory is offline, because that directory may contain another future log of the partition. It also
// returns the errors of CanMove.
func (d *Dirs) BeginMove(p kafka.TopicPartition, to kafka.DirectoryID) error {
	current, err := d.Get(p)
	if err != nil {
		return err
	}
	if err := CanMove(p); err != nil {
		return err
	}
	parent, err := d.target(p, to)
	if err != nil {
		return err
	}
	return d.beginFuture(p, parent, current.TopicID(), current.Config(), current)
}

// beginFuture creates the future log of a partition. It starts like source, or at offset 0 if source is nil.
func (d *Dirs) beginFuture(p kafka.TopicPartition, parent *directory, topic kafka.TopicID, config storage.LogConfig, source *storage.Log) error {
	id, err := kafka.RandomUUID(d.o.Random)
	if err != nil {
		return fmt.Errorf("generate a future directory name for %s: %w", p, err)
	}
	f := &logEntry{partition: p, parent: parent, name: dirName(p, future, id), future: true, high: kafka.NoOffset, clean: true}
	if source != nil {
		f.start = source.LogStart()
	}
	l := storage.NewEmpty(d.logOptions(f, topic, config))
	if err := l.CreateDir(); err != nil {
		return err
	}
	// Create a segment file, so that its name records the log start offset.
	if source != nil {
		err = l.RestartAtStartOf(source)
	} else {
		err = l.TruncateFullyAndStartAt(0)
	}
	if err != nil {
		return errors.Join(err, l.Abandon(), d.o.FS.RemoveAll(l.Dir()))
	}
	f.log.Store(l)
	d.mu.Lock()
	defer d.mu.Unlock()
	if other := d.futures[p]; other != nil {
		panic(fmt.Sprintf("storage: duplicate future log of %s in %s; one already exists in %s", p, parent.Path, other.parent.Path))
	}
	d.futures[p] = f
	if e := d.partitions[p]; e != nil {
		if stop := d.cleaner.busy[e.log.Load()]; stop != nil {
			stop()
		}
	}
	return nil
}

// target returns the destination directory of a move.
func (d *Dirs) target(p kafka.TopicPartition, to kafka.DirectoryID) (parent *directory, err error) {
	for _, dir := range d.dirs {
		if err := dir.offline(); err != nil {
			return nil, errcode.New(errcode.KafkaStorageError, "cannot create a future log for %s while log directory %s is offline", p, dir.Path)
		}
		if dir.ID == to {
			parent = dir
		}
	}
	if parent == nil {
		return nil, errcode.New(errcode.LogDirNotFound, "log directory %s not found on this broker", to)
	}
	return parent, nil
}

// BeingCleaned reports whether the cleaner is compacting the log. The caller must not copy the log to a future log until that compaction has ended.
func (d *Dirs) BeingCleaned(l *storage.Log) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.cleaner.busy[l] != nil
}

// CancelMove removes the future log of a partition, if there is one. Its files are deleted like the files of a deleted partition.
func (d *Dirs) CancelMove(p kafka.TopicPartition) error { return d.dropFuture(p, deleting) }

// StrayFuture marks a future log as a stray. It is for a future log that has an outdated topic ID, or whose partition is no longer on this broker.
func (d *Dirs) StrayFuture(p kafka.TopicPartition) error { return d.dropFuture(p, stray) }

func (d *Dirs) dropFuture(p kafka.TopicPartition, kind dirKind) error {
	f := d.detachFuture(p)
	if f == nil {
		return nil
	}
	renamed := renames{}
	if err := d.remove(f, renamed, func() (bool, error) { return d.closeAndRename(f, kind) }); err != nil || len(renamed) == 0 {
		return err
	}
	if err := f.parent.sync(); err != nil {
		err = fmt.Errorf("fsync log directory %s after a rename: %w", f.parent.Path, err)
		d.diskError(f.parent, err)
		return err
	}
	return nil
}

func (d *Dirs) detachFuture(p kafka.TopicPartition) *logEntry {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.futures[p]
	delete(d.futures, p)
	return f
}

// FinishMove replaces the current log of a partition with its future log, which must have caught up, and returns the new current log. The caller must
// ensure that neither log is appended to or truncated during the call, and that no other move of the partition starts. Later operations on the old
// log fail.
//
// Each step is durable before the next one starts:
//
//  1. The future log is closed, which syncs its records, indexes, leader epochs, producer state, directory and name.
//  2. The checkpoints of its log directory record its recovery point and log start offset.
//  3. The current directory is renamed to -delete.
//  4. The future directory is renamed to the partition's name.
//
// After a crash before step 3, both logs exist and the move continues. After a crash between steps 3 and 4, only the future log exists, and it is
// complete. Adopt then renames it, as Apache Kafka does (LogManager.recoverAbandonedFutureLogs), because the controllers already know the new
// directory. There are never two current logs, which would prevent either implementation from starting. Apache Kafka renames in the opposite order
// and can leave two.
//
// On error, FinishMove returns the log that is still current, reopened if necessary, or nil if reopening also failed.
func (d *Dirs) FinishMove(p kafka.TopicPartition) (*storage.Log, error) {
	return d.finish(p, func(e *logEntry) error {
		if e.log.Load() == nil {
			return errors.New("current log is not open")
		}
		return nil
	})
}

// finish implements FinishMove. It calls may with both entries locked, and proceeds only if may returns nil.
func (d *Dirs) finish(p kafka.TopicPartition, may func(current *logEntry) error) (*storage.Log, error) {
	d.mu.RLock()
	e, f := d.partitions[p], d.futures[p]
	d.mu.RUnlock()
	if e == nil || f == nil {
		return nil, fmt.Errorf("finish the move of %s: %w", p, ErrNoLog)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	l := e.log.Load()
	if err := may(e); err != nil {
		return l, fmt.Errorf("finish the move of %s: %w", p, err)
	}
	if l != nil && !l.DirCreated() { // A new log gets its directory in the background, and renaming a missing one would look like a disk failure.
		if err := l.CreateDir(); err != nil {
			return l, fmt.Errorf("finish the move of %s: %w", p, err)
		}
	}
	if copied := f.log.Load(); l != nil && copied != nil && e.parent != f.parent && !l.Tiering().IsLocal() && copied.LogStart() > l.LogStart() {
		return l, fmt.Errorf("finish the move of %s: the future log starts at offset %d, which would delete the remote records from offset %d",
			p, copied.LogStart(), l.LogStart())
	}
	if err := d.completeFuture(f); err != nil {
		return l, fmt.Errorf("complete the future log of %s in %s: %w", p, f.parent.Path, err)
	}
	cleaned := d.cleaned(e)
	if e.parent == f.parent { // A repair. Whichever process opens the new log must treat it as uncompacted.
		cleaned = kafka.NoOffset
		d.dropCleaned(e)
	}
	if l != nil {
		e.recovery, e.start, e.high, e.clean = l.RecoveryPoint(), l.LogStart(), l.HighWatermark(), false
	} else if err := d.lowerRecoveryPoint(e, f.recovery); err != nil { // Adopt would use this checkpoint.
		d.diskError(e.parent, err)
		return nil, err
	}
	moved, err := d.swap(e, f, l)
	if err != nil {
		return d.reinstate(e, l), err
	}
	d.dropCleaned(e)
	if cleaned != kafka.NoOffset {
		_ = d.setCleaned(moved, cleaned)
	}
	moved.mu.Lock()
	defer moved.mu.Unlock()
	opened, err := d.openLog(moved)
	if err != nil {
		d.recordOpenFailure(moved, err)
		return nil, err
	}
	if l != nil {
		opened.SetHighWatermark(e.high)
		opened.Succeed(l)
	}
	return opened, nil
}

// completeFuture closes a future log cleanly, which makes all of it durable, and adds it to the checkpoints of its directory. f.mu must be held.
func (d *Dirs) completeFuture(f *logEntry) error {
	l := f.log.Load()
	if l == nil {
		return errors.New("future log is not open")
	}
	if err := l.Close(); err != nil {
		return err
	}
	if err := l.Err(); err != nil {
		return err
	}
	f.recovery, f.start, f.high, f.clean = l.RecoveryPoint(), l.LogStart(), l.HighWatermark(), true
	f.hasStart = !l.Tiering().IsLocal()
	d.clearPending(l)
	f.log.Store(nil)
	for _, name := range []string{checkpoint.RecoveryPoint, checkpoint.LogStart} {
		if err := d.writeCheckpoint(f.parent, name, false); err != nil {
			d.diskError(f.parent, err)
			return err
		}
	}
	return nil
}

// swap performs the two renames of FinishMove. If the second fails, it undoes the first.
func (d *Dirs) swap(e, f *logEntry, l *storage.Log) (*logEntry, error) {
	if l != nil {
		if err := l.Abandon(); err != nil {
			d.o.Logger.Warn("cannot close the old log of a moved replica", "partition", e.partition.String(), "error", err)
		}
		d.clearPending(l)
	}
	id, err := kafka.RandomUUID(d.o.Random)
	if err != nil {
		return nil, fmt.Errorf("generate a directory name for %s: %w", e.partition, err)
	}
	was, gone := e.name, dirName(e.partition, deleting, id)
	if err := d.renameDir(e.parent, was, gone); err != nil {
		return nil, err
	}
	moved, err := d.install(f)
	if err != nil {
		return nil, errors.Join(err, d.renameDir(e.parent, gone, was))
	}
	e.gone = true
	d.dropTopicIDs(e.parent, e)
	d.mu.Lock()
	e.parent.logs--
	d.scheduleDelete(e.parent, gone, d.o.Config(e.partition.Topic).FileDeleteDelayMs)
	d.mu.Unlock()
	if e.parent != f.parent { // A later log of this partition in the old directory must not inherit the checkpoints.
		d.refreshCheckpoints(e.parent)
	}
	return moved, nil
}

// renameDir durably renames a directory within a log directory.
func (d *Dirs) renameDir(parent *directory, from, to string) error {
	fs := d.o.FS
	err := parent.wal.Release(from, to) // If an earlier release has failed, a replay would overwrite the log that takes the name.
	if err == nil {
		err = fs.Rename(fs.PathJoin(parent.Path, from), fs.PathJoin(parent.Path, to))
	}
	if err == nil {
		err = parent.sync()
	}
	if err != nil {
		err = fmt.Errorf("rename %s to %s in log directory %s: %w", from, to, parent.Path, err)
		d.diskError(parent, err)
	}
	return err
}

// install durably renames the directory of a future log to the partition's name and registers it as current. The log must not be open, and f.mu must
// be held.
func (d *Dirs) install(f *logEntry) (*logEntry, error) {
	name := dirName(f.partition, current, kafka.UUID{})
	if err := d.renameDir(f.parent, f.name, name); err != nil {
		return nil, err
	}
	f.gone = true
	e := &logEntry{
		partition: f.partition, parent: f.parent, name: name, recovery: f.recovery, start: f.start, hasStart: f.hasStart, high: f.high, clean: f.clean,
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.futures, f.partition)
	d.partitions[f.partition] = e
	f.parent.logs++
	return e, nil
}

// reinstate reopens the current log after a failed move. A log that was not open stays closed. e.mu must be held.
func (d *Dirs) reinstate(e *logEntry, old *storage.Log) *storage.Log {
	if old == nil {
		return nil
	}
	e.log.Store(nil)
	if e.parent.offline() != nil {
		return nil
	}
	l, err := d.openLog(e)
	if err != nil {
		d.recordOpenFailure(e, err)
		return nil
	}
	l.SetHighWatermark(e.high)
	l.Succeed(old)
	return l
}

// Adopt makes a future log current if the partition has no current log and the controllers have assigned it to the future log's directory. This state
// results from a crash or a disk failure between the two renames of FinishMove. If the controllers do not track directories, the broker decides, but
// only if all directories are online. Adopt reports whether it adopted the log.
func (d *Dirs) Adopt(p kafka.TopicPartition, topic kafka.TopicID, where kafka.DirectoryID) (bool, error) {
	d.mu.RLock()
	e, f := d.partitions[p], d.futures[p]
	d.mu.RUnlock()
	if e != nil || f == nil || f.parent.ID != where && !d.unassigned(where) {
		return false, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	id, _, err := checkpoint.ReadTopicID(d.o.FS, d.o.FS.PathJoin(f.parent.Path, f.name))
	if err != nil || id != topic || f.gone {
		return false, err
	}
	if f.log.Load() != nil {
		if err := d.completeFuture(f); err != nil {
			return false, err
		}
	}
	d.o.Logger.Warn("completing interrupted move between log directories", "partition", p.String(), "path", f.parent.Path)
	_, err = d.install(f)
	return err == nil, err
}

// unassigned reports whether the controllers have not assigned a directory and no directory that may contain the partition is offline.
func (d *Dirs) unassigned(where kafka.DirectoryID) bool {
	return (where == kafka.DirectoryMigrating || where == kafka.DirectoryUnassigned) && len(d.Online()) == len(d.dirs)
}
