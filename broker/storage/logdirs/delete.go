package logdirs

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
)

// Delete removes the logs of the given partitions and renames their directories. Run, in this or a later process, deletes the files after
// file.delete.delay.ms. The renames are durable when Delete returns. Each call fsyncs the affected log directories and may rewrite their three
// checkpoints, so callers should pass all partitions in one call. Later operations on the logs fail. Unknown partitions are skipped.
// If a rename fails on a full disk, Delete returns the error and Run retries the rename.
func (d *Dirs) Delete(ps ...kafka.TopicPartition) error {
	return d.removeLogs(deleting, ps, func(_ int, e *logEntry) (bool, error) { return d.closeAndRename(e, deleting) })
}

// DeleteAndRetain removes the logs of deleted topics like Delete, but hands them to Retained for keepMs, unless a purge covers them.
func (d *Dirs) DeleteAndRetain(keepMs int64, logs ...RetainedLog) error {
	ps := make([]kafka.TopicPartition, len(logs))
	for i, k := range logs {
		ps[i] = kafka.TopicPartition{Topic: k.Topic, Partition: k.Partition}
	}
	logs = slices.Clone(logs) // A failed rename is retried after the call has returned.
	return d.removeLogs(deleting, ps, func(i int, e *logEntry) (bool, error) {
		if d.Retained.isPurged(&logs[i]) {
			return d.closeAndRename(e, deleting)
		}
		return d.Retained.retain(e, logs[i], keepMs)
	})
}

// Stray removes logs like Delete, but renames their directories with the suffix -stray. A log may have been classified as a stray by mistake, so only
// Strays.Remove deletes it. However, a directory that has neither records nor a topic ID is deleted, because a power loss interrupted its creation.
func (d *Dirs) Stray(ps ...kafka.TopicPartition) error {
	return d.removeLogs(stray, ps, func(_ int, e *logEntry) (bool, error) { return d.closeAndRename(e, stray) })
}

// removeLogs detaches the log of each partition ps[i] and passes it to rename. Future logs get names of the given kind.
func (d *Dirs) removeLogs(kind dirKind, ps []kafka.TopicPartition, rename func(i int, e *logEntry) (done bool, err error)) error {
	var errs []error
	renamed := renames{}
	d.releaseFromWAL(ps)
	for i, p := range ps {
		errs = append(errs, d.Moves.drop(p, kind))
		if e := d.detach(p); e != nil {
			errs = append(errs, d.remove(e, renamed, func() (bool, error) { return rename(i, e) }))
		}
	}
	return errors.Join(append(errs, d.syncRenamed(renamed)...)...)
}

// renames is the set of log directories in which directories were renamed, with the logs that were removed that way.
type renames map[*directory][]*logEntry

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
		if err := d.syncAfterRename(parent); err != nil {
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

// syncAfterRename fsyncs a log directory and handles a failure.
func (env *environment) syncAfterRename(parent *directory) error {
	if err := parent.sync(); err != nil {
		return env.diskErrorf(parent, "fsync log directory %s after a rename: %w", parent.Path, err)
	}
	return nil
}

// renameIn renames a directory within a log directory, without an fsync, and handles a failure.
func (env *environment) renameIn(parent *directory, from, to string) error {
	if err := env.o.FS.Rename(env.o.FS.PathJoin(parent.Path, from), env.o.FS.PathJoin(parent.Path, to)); err != nil {
		return env.diskErrorf(parent, "rename %s to %s in log directory %s: %w", from, to, parent.Path, err)
	}
	return nil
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
		d.closedRemoved(l, l.Abandon())
		if !l.DirCreated() {
			d.dropTopicIDs(e.parent, e)
			return false, nil
		}
	}
	d.Cleaner.dropCleaned(e)
	if _, err := d.o.FS.Stat(d.o.FS.PathJoin(e.parent.Path, e.name)); errors.Is(err, os.ErrNotExist) {
		d.dropTopicIDs(e.parent, e)
		return true, nil // Another program has removed the directory.
	}
	if recorded := e.recordedTopicID(); kind == stray && !recorded.IsZero() {
		if err := persistTopicID(d.o.FS, d.o.FS.PathJoin(e.parent.Path, e.name), recorded); err != nil {
			return true, d.diskErrorf(e.parent, "flush the topic ID of stray log %s: %w", e.partition, err)
		}
	}
	if kind == stray && d.isBlank(e) {
		kind = deleting
	}
	return true, d.rename(e, kind)
}

// closedRemoved ends the pending work of a log that was closed for its removal. An error in closing it does not stop the removal.
func (d *Dirs) closedRemoved(l *storage.Log, err error) {
	if err != nil {
		d.o.Logger.Warn("cannot close removed log", "partition", l.Partition().String(), "error", err)
	}
	d.clearPending(l)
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
		described = d.Strays.writeDescription(e, name)
	}
	if err := d.renameIn(parent, e.name, name); err != nil {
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
		d.deleter.addDir(parent, name, size, d.o.Config(e.partition.Topic).FileDeleteDelayMs)
	} else {
		s := d.Strays.add(e, described)
		d.o.Logger.Warn("renamed a log to a stray", "path", fs.PathJoin(parent.Path, name), "id", s.id, "reason", described.Reason)
	}
	return nil
}

// HoldsOtherTopic reports whether the log of a partition is not known to belong to a topic. A log that has never been opened may be left from another
// topic with the same name.
func (d *Dirs) HoldsOtherTopic(p kafka.TopicPartition, topic kafka.TopicID) bool {
	e := d.entry(p)
	if e == nil {
		return false
	}
	if l := e.log.Load(); l != nil {
		return l.TopicID() != topic
	}
	id, _, err := readTopicID(d.o.FS, d.o.FS.PathJoin(e.parent.Path, dirName(p, current, kafka.UUID{})), e.recordedTopicID())
	return err != nil || id != topic
}

// KeepAsStray is like Stray for an open log whose records the caller still needs to read.
func (d *Dirs) KeepAsStray(l *storage.Log) (*storage.StrayLog, error) {
	e := d.entry(l.Partition())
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
	return l.AsStray(d.o.FS.PathJoin(e.parent.Path, e.name), d.wallMs(), &d.Strays.io), nil
}
