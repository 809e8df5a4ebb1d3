package logdirs

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
)

// Delete removes the logs of the given partitions and renames their directories. Run, in this or a later process, deletes the files after
// file.delete.delay.ms. The renames are durable when Delete returns. Each call fsyncs the affected log directories and may rewrite their three
// checkpoints, so callers should pass all partitions in one call. Later operations on the logs fail. Unknown partitions are skipped.
// If a rename fails on a full disk, Delete returns the error and Run retries the rename.
func (d *Dirs) Delete(ps ...kafka.TopicPartition) error { return d.removeLogs(deleting, ps) }

// Stray removes the log of a partition and renames its directory with the suffix -stray. The log may have been classified as a stray by mistake, so only
// RemoveStrays deletes it. However, a directory that has neither records nor a topic ID is deleted, because a power loss interrupted its creation.
func (d *Dirs) Stray(p kafka.TopicPartition) error { return d.SetAside(p) }

// SetAside is like Stray for multiple partitions. Like Delete, it fsyncs each affected log directory and updates its checkpoints once.
func (d *Dirs) SetAside(ps ...kafka.TopicPartition) error { return d.removeLogs(stray, ps) }

func (d *Dirs) removeLogs(kind dirKind, ps []kafka.TopicPartition) error {
	var errs []error
	renamed := renames{}
	d.releaseFromWAL(ps)
	for _, p := range ps {
		errs = append(errs, d.dropFuture(p, kind))
		if e := d.detach(p); e != nil {
			errs = append(errs, d.remove(e, renamed, func() (bool, error) { return d.closeAndRename(e, kind) }))
		}
	}
	return errors.Join(append(errs, d.syncRenamed(renamed)...)...)
}

// renames is the set of log directories in which directories were renamed, with the logs that were removed that way.
type renames map[*directory][]*logEntry

func (r renames) add(e *logEntry) { r[e.parent] = append(r[e.parent], e) }

// checkpointed reports whether the checkpoints must be rewritten after the removal of a log. A log that never had records has no checkpoint above 0, which
// is harmless to leave.
func (e *logEntry) checkpointed() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.log.Load()
	return max(e.start, e.recovery, e.high) > 0 || l != nil && (l.LogEnd() > 0 || l.EverTruncated())
}

// syncRenamed fsyncs the log directories and removes the renamed logs from their checkpoints and inventories.
func (d *Dirs) syncRenamed(renamed renames) (errs []error) {
	for parent, logs := range renamed {
		if err := parent.sync(); err != nil {
			err = fmt.Errorf("fsync log directory %s after a rename: %w", parent.Path, err)
			d.diskError(parent, err)
			errs = append(errs, err)
			continue
		}
		d.dropTopicIDs(parent, logs...)
		// A checkpoint of the removed log would make a new partition of the same name look truncated after a kill.
		if slices.ContainsFunc(logs, (*logEntry).checkpointed) {
			d.refreshCheckpoints(parent)
		}
	}
	return errs
}

// detach removes the entry of a partition from the inventory and from d.partitions, and returns it.
func (d *Dirs) detach(p kafka.TopicPartition) *logEntry {
	d.Forget(p)
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.partitions[p]
	if e != nil {
		delete(d.partitions, p)
		e.parent.logs--
	}
	return e
}

// closeAndRename closes the log of e and renames its directory. done is false if the directory was never created.
func (d *Dirs) closeAndRename(e *logEntry, kind dirKind) (done bool, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.gone = true
	if l := e.log.Load(); l != nil {
		if err := l.Abandon(); err != nil {
			d.o.Logger.Warn("cannot close removed log", "partition", e.partition.String(), "error", err)
		}
		d.clearPending(l)
		if !l.DirCreated() {
			d.dropTopicIDs(e.parent, e)
			return false, nil
		}
	}
	d.dropCleaned(e)
	if _, err := d.o.FS.Stat(d.o.FS.PathJoin(e.parent.Path, e.name)); errors.Is(err, os.ErrNotExist) {
		d.dropTopicIDs(e.parent, e)
		return true, nil // Another program has removed the directory.
	}
	if recorded := e.recordedTopicID(); kind == stray && !recorded.IsZero() {
		if err := persistTopicID(d.o.FS, d.o.FS.PathJoin(e.parent.Path, e.name), recorded); err != nil {
			err = fmt.Errorf("flush the topic ID of stray log %s: %w", e.partition, err)
			d.diskError(e.parent, err)
			return true, err
		}
	}
	if kind == stray && d.isBlank(e) {
		kind = deleting
	}
	return true, d.rename(e, kind)
}

// isBlank reports whether the directory of e has neither records nor a topic ID. It returns false if the directory cannot be read.
func (d *Dirs) isBlank(e *logEntry) bool {
	path := d.o.FS.PathJoin(e.parent.Path, e.name)
	_, ok, err := checkpoint.ReadTopicID(d.o.FS, path)
	if ok || err != nil && !errors.Is(err, checkpoint.ErrCorrupt) {
		return false
	}
	size, err := storage.SizeIn(d.o.FS, path)
	return err == nil && size == 0
}

// rename renames the directory of e to a name of the given kind.
func (d *Dirs) rename(e *logEntry, kind dirKind) error {
	id, err := kafka.RandomUUID(d.o.Random)
	if err != nil {
		return fmt.Errorf("generate a directory name for %s: %w", e.partition, err)
	}
	name := dirName(e.partition, kind, id)
	fs, parent := d.o.FS, e.parent
	var described strayMetadata
	if kind == stray {
		described = d.describeAsStray(e, name)
	}
	if err := fs.Rename(fs.PathJoin(parent.Path, e.name), fs.PathJoin(parent.Path, name)); err != nil {
		err = fmt.Errorf("rename the directory of %s: %w", e.partition, err)
		d.diskError(parent, err)
		return err
	}
	e.name = name
	if kind == deleting {
		var size int64
		if l := e.log.Load(); l != nil {
			size = l.Size()
		} else {
			size, _ = storage.SizeIn(fs, fs.PathJoin(parent.Path, name)) // A log that cannot be measured counts as used space until it is deleted.
		}
		d.mu.Lock()
		d.scheduleDeleteOf(size, parent, name, d.o.Config(e.partition.Topic).FileDeleteDelayMs)
		d.mu.Unlock()
	} else {
		s := d.addStray(e, described)
		d.o.Logger.Warn("renamed a log to a stray", "path", fs.PathJoin(parent.Path, name), "id", s.id, "reason", described.Reason)
	}
	return nil
}

// HoldsOtherTopic reports whether the log of a partition is not known to belong to a topic. A log that has never been opened may be left from another
// topic with the same name.
func (d *Dirs) HoldsOtherTopic(p kafka.TopicPartition, topic kafka.TopicID) bool {
	d.mu.RLock()
	e := d.partitions[p]
	d.mu.RUnlock()
	if e == nil {
		return false
	}
	if l := e.log.Load(); l != nil {
		return l.TopicID() != topic
	}
	id, _, err := readTopicID(d.o.FS, d.o.FS.PathJoin(e.parent.Path, dirName(p, current, kafka.UUID{})), e.recordedTopicID())
	return err != nil || id != topic
}

// foundDelayMs is the deletion delay for a directory that an earlier process marked for deletion. The topic's config no longer exists, so this is the
// default of file.delete.delay.ms.
const foundDelayMs = 60_000

// pendingDelete is a directory or file that is scheduled for deletion.
type pendingDelete struct {
	parent *directory
	path   string
	atMs   int64
	bytes  int64 // included in parent.deletingBytes
}

// scheduleDelete schedules the deletion of a directory. d.mu must be held.
func (d *Dirs) scheduleDelete(parent *directory, name string, delayMs int64) {
	d.scheduleDeleteOf(0, parent, name, delayMs)
}

// scheduleDeleteOf is scheduleDelete for a directory whose size is known. Describe reports the size until the directory has been deleted.
func (d *Dirs) scheduleDeleteOf(bytes int64, parent *directory, name string, delayMs int64) {
	parent.deletingBytes.Add(bytes)
	d.pendingDeletes = append(d.pendingDeletes, pendingDelete{parent, d.o.FS.PathJoin(parent.Path, name), d.nowMs() + delayMs, bytes})
}

// runPendingDeletes deletes the paths that are due. On a disk that is low on space it deletes all pending paths. A reader that holds one of the files
// can continue until it releases the file.
func (d *Dirs) runPendingDeletes() {
	now := d.nowMs()
	var due []pendingDelete
	d.mu.Lock()
	d.pendingDeletes = slices.DeleteFunc(d.pendingDeletes, func(x pendingDelete) bool {
		if x.atMs > now && !x.parent.low() {
			return false
		}
		due = append(due, x)
		return true
	})
	d.mu.Unlock()
	for _, x := range due {
		if x.parent.offline() != nil {
			continue // The next startup finds it again.
		}
		// RemoveAll also accepts a plain file, and a path that was already deleted with its directory.
		if err := d.o.FS.RemoveAll(x.path); err != nil {
			d.o.Logger.Error("cannot remove deleted files, will retry at the next startup", "path", x.path, "error", err)
		} else {
			periodic.FileDeletion.Done()
		}
		x.parent.deletingBytes.Add(-x.bytes)
	}
}

// KeepAsStray is like Stray for an open log whose records the caller still needs to read.
func (d *Dirs) KeepAsStray(l *storage.Log) (*storage.StrayLog, error) {
	d.mu.RLock()
	e := d.partitions[l.Partition()]
	d.mu.RUnlock()
	if e == nil {
		return nil, fmt.Errorf("retain %s: %w", l.Partition(), ErrNoLog)
	}
	e.mu.Lock()
	e.incomplete = true
	e.mu.Unlock()
	if err := d.Stray(l.Partition()); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return l.AsStray(d.o.FS.PathJoin(e.parent.Path, e.name), d.wallMs()), nil
}
