package logdirs

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The broker can retain the log of a deleted topic for a while so that the topic can be restored. The directory gets the usual -delete name, plus a
// metadata file that describes the log. Restore uses that file to restore the log. A directory without the file is deleted as usual, and Apache Kafka
// deletes the directory in either case.

const (
	// retainedPersistMs is how often the remaining retention time is persisted. After a restart, the countdown resumes from the persisted value.
	retainedPersistMs = 3_600_000
	// retainedSyncBudgetMs limits the time per second spent on fsyncing retained logs, unless a restore is waiting for them. A topic with thousands of
	// partitions needs as many fsyncs, which compete with the fsyncs that clients wait for.
	retainedSyncBudgetMs = 300
	// holdMs is how long a log that is about to be restored is protected from deletion. It is longer than a restore request takes.
	holdMs = 120_000
	// maxRetained limits the number of retained logs, and with it the number of their files and the size of a listing. A cluster that deletes one topic
	// per minute accumulates fewer in a day.
	maxRetained = 20_000
)

// retainedMetadata is the content of sidecar.RetainedLog. Name is the name of the directory, or "" in files from earlier releases. A crash may leave the
// file behind in a restored log, and Name prevents that file from applying to a later deletion.
type retainedMetadata struct {
	RetainedLog
	Name string `json:"name,omitempty"`
	// Promised is retainedEntry.promised.
	Promised bool `json:"promised,omitempty"`
}

// RetainedLog describes the retained log of a partition whose topic was deleted.
type RetainedLog = deletion.RetainedLog

// retainedID identifies a retained log.
type retainedID struct {
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// retainedEntry is the state of a retained log on this broker. Dirs.mu guards its mutable fields.
type retainedEntry struct {
	RetainedLog
	parent      *directory
	name        string // name of the log's directory
	untilMs     int64  // on the nowMs clock, like the next two fields
	heldUntilMs int64
	persistedMs int64
	detaching   bool // being restored or deleted, and about to leave Dirs.retained
	partition   kafka.TopicPartition
	// promised is true from Hold until ReleaseHolds, because a restored topic may rely on the log. promiseSaved is the value in sidecar.RetainedLog.
	promised, promiseSaved bool
}

// DeleteAndRetain removes the logs of deleted topics like Delete, but retains them for keepMs, unless a purge covers them.
func (d *Dirs) DeleteAndRetain(keepMs int64, logs ...RetainedLog) error {
	var errs []error
	renamed := renames{}
	ps := make([]kafka.TopicPartition, len(logs))
	for i, k := range logs {
		ps[i] = kafka.TopicPartition{Topic: k.Topic, Partition: k.Partition}
	}
	d.releaseFromWAL(ps)
	for i, k := range logs {
		errs = append(errs, d.dropFuture(ps[i], deleting))
		e := d.detach(ps[i])
		if e == nil {
			continue
		}
		k.LeftMs = keepMs
		errs = append(errs, d.remove(e, renamed, func() (bool, error) {
			d.mu.RLock()
			purged := d.purgedTopics.Covers(&k)
			d.mu.RUnlock()
			if purged {
				return d.closeAndRename(e, deleting)
			}
			return d.retainLog(e, k)
		}))
	}
	return errors.Join(append(errs, d.syncRenamed(renamed)...)...)
}

// retainLog closes the log of e, renames its directory and registers it as retained. done is false if the directory was never created.
func (d *Dirs) retainLog(e *logEntry, k RetainedLog) (done bool, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.gone = true
	k.Directory, k.LogStart, k.LogEnd, k.HighWatermark, k.RecoveryPoint = e.parent.ID, e.start, kafka.NoOffset, e.high, e.recovery
	k.Whole = e.clean // applies if the log has not been opened since startup
	if l := e.log.Load(); l == nil {
		k.Size, _ = storage.SizeIn(d.o.FS, d.o.FS.PathJoin(e.parent.Path, e.name)) // The size is only informational.
	} else if !d.closeRetained(l, &k) {
		d.dropTopicIDs(e.parent, e)
		return false, nil
	}
	d.dropCleaned(e)
	retained := &retainedEntry{RetainedLog: k, parent: e.parent, name: e.name, partition: e.partition, persistedMs: d.nowMs(), untilMs: d.nowMs() + k.LeftMs}
	id, err := kafka.RandomUUID(d.o.Random)
	name := dirName(e.partition, deleting, id)
	if err == nil {
		err = d.writeRetainedFile(retained, name, false)
	}
	if err != nil {
		d.o.Logger.Warn("cannot retain the log of a deleted topic", "partition", e.partition.String(), "error", err)
		return true, d.rename(e, deleting)
	}
	if err := d.o.FS.Rename(d.o.FS.PathJoin(e.parent.Path, e.name), d.o.FS.PathJoin(e.parent.Path, name)); err != nil {
		err = fmt.Errorf("rename the directory of %s: %w", e.partition, err)
		d.diskError(e.parent, err)
		return true, err
	}
	retained.name, e.name = name, name
	d.mu.Lock()
	defer d.mu.Unlock()
	d.addRetained(retained)
	return true, nil
}

// addRetained registers a retained log. d.mu must be held unless d is not shared yet. A partition has two retained logs if the disk of the first was
// unavailable while the topic was restored and deleted again. The newer log wins and the older one is deleted.
func (d *Dirs) addRetained(k *retainedEntry) {
	id := retainedID{k.TopicID, k.Partition}
	if other := d.retained[id]; other != nil {
		if other.PartitionEpoch > k.PartitionEpoch {
			k, other = other, k
		}
		d.scheduleDelete(other.parent, other.name, aging.ScaleMs(foundDelayMs))
	}
	d.retained[id] = k
}

// closeRetained closes an open log and records its state in k. It reports whether the log has a directory.
func (d *Dirs) closeRetained(l *storage.Log, k *RetainedLog) bool {
	_ = l.CreateDir() // An empty log may have no directory yet. logFailed handles a failure.
	for _, p := range l.Producers().All() {
		if p.TransactionFirst != kafka.NoOffset {
			k.Transactions++
		}
	}
	k.LogStart, k.LogEnd, k.HighWatermark, k.Size = l.LogStart(), l.LogEnd(), l.HighWatermark(), l.Size()
	intact, err := l.CloseWithoutSync()
	if err != nil {
		d.o.Logger.Warn("cannot close removed log", "partition", l.Partition().String(), "error", err)
	}
	k.Whole, k.RecoveryPoint = intact, l.RecoveryPoint()
	d.clearPending(l)
	return l.DirCreated()
}

// writeRetainedFile writes the metadata file of a retained log. name is the name that the directory has or is about to get. The file is guaranteed to
// survive a power loss only if sync is true.
func (d *Dirs) writeRetainedFile(k *retainedEntry, name string, sync bool) error {
	store := d.sidecars(k.parent, k.name).StoreUnsynced
	if sync {
		store = d.sidecars(k.parent, k.name).Store
	}
	return store(sidecar.RetainedLog, retainedMetadata{k.RetainedLog, name, k.promised})
}

// readRetained reads the metadata file of a deleted directory. It returns nil if the log is not retained, and an error if that is unknown.
func readRetained(fs vfs.FS, logDir, name string) (*retainedMetadata, error) {
	text, err := sidecar.Dir{FS: fs, Path: fs.PathJoin(logDir, name)}.Read(sidecar.RetainedLog)
	// A failed write or a power loss can leave an empty file. It has no promise, because a promise is written atomically.
	if errors.Is(err, iofs.ErrNotExist) || err == nil && len(text) == 0 {
		return nil, nil
	}
	var note retainedMetadata
	if err == nil {
		err = textsum.Unmarshal(text, &note)
	}
	if err != nil || note.Name != "" && note.Name != name || note.TopicID.IsZero() || note.LeftMs <= 0 && !note.Promised {
		return nil, err
	}
	return &note, nil
}

// RetainedIn lists the retained logs in a log directory that is not open. It omits a log whose metadata file is unreadable, which would become a stray.
func RetainedIn(fs vfs.FS, logDir string) (logs []RetainedLog, _ error) {
	names, err := fs.List(logDir)
	if err != nil {
		return nil, fmt.Errorf("list log directory %s: %w", logDir, err)
	}
	for _, name := range names {
		if _, kind := parseDirName(name); kind != deleting {
			continue
		}
		if note, _ := readRetained(fs, logDir, name); note != nil {
			logs = append(logs, note.RetainedLog)
		}
	}
	return logs, nil
}

// loadDeleted registers a deleted directory that was found at startup as a retained log, or schedules its deletion. If its metadata file is unreadable,
// a restored topic may rely on the log, so it becomes a stray.
func (d *Dirs) loadDeleted(e *logEntry) error {
	note, err := readRetained(d.o.FS, e.parent.Path, e.name)
	if err != nil {
		d.o.Logger.Warn("cannot read the metadata file of a retained log, renaming the log to a stray", "path", d.o.FS.PathJoin(e.parent.Path, e.name), "error", err)
		return d.strayAtStartup(e, deletion.StrayUnknown)
	}
	if note == nil {
		d.scheduleDelete(e.parent, e.name, aging.ScaleMs(foundDelayMs))
		return nil
	}
	if note.Promised { // A killed process may have replaced the file without an fsync of its name, and a repeated hold does not write it again.
		if err := vfs.SyncDir(d.o.FS, d.o.FS.PathJoin(e.parent.Path, e.name)); err != nil {
			return err
		}
	}
	now := d.nowMs()
	k := &retainedEntry{
		RetainedLog: note.RetainedLog, parent: e.parent, name: e.name, partition: e.partition, persistedMs: now, untilMs: now + note.LeftMs,
		promised: note.Promised, promiseSaved: note.Promised,
	}
	if k.promised {
		k.heldUntilMs = now + holdMs // The restore request may still be under way.
	}
	if d.purgedTopics.Covers(&k.RetainedLog) {
		k.untilMs = k.heldUntilMs
	}
	d.addRetained(k)
	return nil
}

// RetainedLogs lists the logs of deleted topics that can be restored.
func (d *Dirs) RetainedLogs() []RetainedLog {
	now := d.nowMs()
	d.mu.RLock()
	defer d.mu.RUnlock()
	all := make([]RetainedLog, 0, len(d.retained))
	for _, k := range d.retained {
		if k.parent.failure.Load() == nil && k.untilMs > now {
			one := k.RetainedLog
			one.LeftMs, one.Synced = k.untilMs-now, k.Synced && (!k.promised || k.promiseSaved)
			all = append(all, one)
		}
	}
	return all
}

// RetainedBytes returns the total size of the records in retained logs.
func (d *Dirs) RetainedBytes() (sum int64) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, k := range d.retained {
		sum += k.Size
	}
	return sum
}

// Hold protects the retained logs of a topic regardless of their window and of disk space, because a restore is imminent. The hold is durable once the
// logs are listed as synced. It lasts for at least two minutes, and until ReleaseHolds.
func (d *Dirs) Hold(topic kafka.TopicID) {
	until := d.nowMs() + holdMs
	d.eachRetained(topic, func(k *retainedEntry) { k.promised, k.heldUntilMs, k.untilMs = true, until, max(k.untilMs, until) })
}

// EndedHolds reports whether any hold has outlasted its restore request, and returns the time to pass to ReleaseHolds.
func (d *Dirs) EndedHolds() (asOfMs int64, found bool) {
	now := d.nowMs()
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, k := range d.retained {
		if k.promised && k.heldUntilMs <= now {
			return now, true
		}
	}
	return now, false
}

// ReleaseHolds releases the holds that EndedHolds found, except for the logs that are needed. The caller must have confirmed its metadata in between.
// needed must not call Dirs.
func (d *Dirs) ReleaseHolds(asOfMs int64, needed func(kafka.TopicID, kafka.PartitionID) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, k := range d.retained {
		if k.promised && k.heldUntilMs <= asOfMs {
			if k.promised = needed(id.topic, id.partition); k.promised {
				k.heldUntilMs = asOfMs + holdMs
			}
		}
	}
}

func (d *Dirs) eachRetained(topic kafka.TopicID, do func(*retainedEntry)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, k := range d.retained {
		if id.topic == topic && !k.detaching {
			do(k)
		}
	}
}

// Restore restores the retained log of a partition whose deleted topic exists again, possibly under another name, or the stray that was chosen for the
// topic's adoption. It reports whether there was such a log. The log is opened on first use. After an error, the caller may retry and must not create
// another log for the partition in the meantime.
func (d *Dirs) Restore(p kafka.TopicPartition, topic kafka.TopicID) (bool, error) {
	id := retainedID{topic, p.Partition}
	d.mu.Lock()
	k := d.retained[id]
	if k == nil || k.detaching || d.partitions[p] != nil || k.parent.failure.Load() != nil {
		d.mu.Unlock()
		return d.adoptStray(p, topic)
	}
	k.detaching = true
	d.mu.Unlock()
	name := dirName(p, current, kafka.UUID{})
	err := persistTopicID(d.o.FS, d.o.FS.PathJoin(k.parent.Path, k.name), topic) // The log may have been deleted before its first flush.
	if d.checkFsync(k.parent, err); err == nil {
		err = d.restoreDir(k.parent, k.name, name)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		k.detaching = false
		return false, err
	}
	delete(d.retained, id)
	if at := slices.IndexFunc(d.purgedTopics, func(p PurgedTopic) bool { return p.TopicID == topic }); at >= 0 {
		d.purgedTopics, d.purgedChanged = slices.Delete(d.purgedTopics, at, at+1), true
	}
	d.partitions[p] = &logEntry{
		partition: p, parent: k.parent, name: name, recovery: k.RecoveryPoint, start: k.LogStart, high: k.HighWatermark,
		clean: k.Whole && k.Synced, restored: true,
	}
	k.parent.logs++
	d.o.Logger.Info("restored the log of a deleted topic", "partition", p.String(), "path", k.parent.Path)
	return true, nil
}

// restoreDir renames the directory of a retained log or a stray to a current partition name. It removes the metadata files only after the new name is
// durable, because a power loss could otherwise bring back the old name without them.
func (d *Dirs) restoreDir(parent *directory, from, name string) error {
	if err := d.checkDirName(name); err != nil {
		return err
	}
	fs := d.o.FS
	// An open log takes the leader epoch checkpoint to be durable, but the deletion may have written it without an fsync.
	if err := d.syncFile(fs.PathJoin(parent.Path, from, checkpoint.EpochsFile)); err != nil && !errors.Is(err, iofs.ErrNotExist) {
		err = fmt.Errorf("fsync the leader epochs of %s in log directory %s: %w", from, parent.Path, err)
		d.diskError(parent, err)
		return err
	}
	if err := fs.Rename(fs.PathJoin(parent.Path, from), fs.PathJoin(parent.Path, name)); err != nil {
		err = fmt.Errorf("rename %s to %s in log directory %s: %w", from, name, parent.Path, err)
		d.diskError(parent, err)
		return err
	}
	if err := parent.sync(); err != nil {
		d.diskError(parent, fmt.Errorf("fsync log directory %s after a rename: %w", parent.Path, err))
		return nil
	}
	for _, file := range []string{sidecar.RetainedLog.Name, sidecar.StrayLog.Name} {
		if err := d.sidecars(parent, name).Remove(file); err != nil {
			d.o.Logger.Warn("restored a log but could not remove its metadata file", "path", fs.PathJoin(parent.Path, name, file), "error", err)
		}
	}
	return nil
}
