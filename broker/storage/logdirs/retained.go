package logdirs

import (
	"fmt"
	"slices"
	"sync"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The broker can retain the log of a deleted topic for a while so that the topic can be restored. The directory gets the usual -delete name, and a
// description from which Restore restores the log. A directory without a description is deleted as usual, and Apache Kafka deletes it in either case.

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

// retainedMetadata is the description of a retained log.
type retainedMetadata struct {
	RetainedLog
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

// retainedEntry is the state of a retained log on this broker. Retained.mu guards its mutable fields.
type retainedEntry struct {
	RetainedLog
	parent      *directory
	name        string // name of the log's directory
	untilMs     int64  // on the nowMs clock, like the next two fields
	heldUntilMs int64
	persistedMs int64
	detaching   bool // being restored or deleted, and about to leave Retained.byID
	// promised is true from Hold until ReleaseHolds, because a restored topic may rely on the log. promiseSaved is the value in the description.
	promised, promiseSaved bool
}

// Retained owns the retained logs of deleted topics, and the list of purged topics. It is safe for concurrent use.
type Retained struct {
	*environment
	logs *Dirs
	// nextEvictionMs is when disk space is next checked. Only maintain uses it.
	nextEvictionMs int64
	// describing keeps a restored log from opening its manifest while sync writes it. It is acquired before mu.
	describing sync.Mutex

	mu   sync.RWMutex
	byID map[retainedID]*retainedEntry
	// purged lists the topics whose logs must not be retained, oldest first. purgedChanged is true until savePurged has written it.
	purged        Purges
	purgedChanged bool
}

// retain closes the log of e, renames its directory and registers it as retained. done is false if the directory was never created.
func (r *Retained) retain(e *logEntry, k RetainedLog, keepMs int64) (done bool, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.gone = true
	k.Directory, k.LogStart, k.LogEnd, k.HighWatermark, k.RecoveryPoint = e.parent.ID, e.start, kafka.NoOffset, e.high, e.recovery
	k.LeftMs = keepMs
	k.Whole = e.clean // applies if the log has not been opened since startup
	if l := e.log.Load(); l == nil {
		k.Size, _ = storage.SizeIn(r.o.FS, r.o.FS.PathJoin(e.parent.Path, e.name)) // The size is only informational.
	} else if !r.closeLog(l, &k) {
		r.logs.dropTopicIDs(e.parent, e)
		return false, nil
	}
	r.logs.Cleaner.dropCleaned(e)
	retained := &retainedEntry{RetainedLog: k, parent: e.parent, name: e.name, persistedMs: r.nowMs(), untilMs: r.nowMs() + k.LeftMs}
	id, err := kafka.RandomUUID(r.o.Random)
	name := dirName(e.partition, deleting, id)
	if err == nil {
		err = r.closed(e).describe(name, retainedMetadata{RetainedLog: k}, false)
	}
	if err != nil {
		r.o.Logger.Warn("cannot retain the log of a deleted topic", "partition", e.partition.String(), "error", err)
		return true, r.logs.rename(e, deleting)
	}
	if err := r.renameIn(e.parent, e.name, name); err != nil {
		return true, err
	}
	retained.name, e.name = name, name
	r.add(retained)
	return true, nil
}

// add registers a retained log. A partition has two retained logs if the disk of the first was unavailable while the topic was restored and
// deleted again. The newer log wins and the older one is deleted.
func (r *Retained) add(k *retainedEntry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := retainedID{k.TopicID, k.Partition}
	if other := r.byID[id]; other != nil {
		if other.PartitionEpoch > k.PartitionEpoch {
			k, other = other, k
		}
		r.deleter.addDir(other.parent, other.name, 0, aging.ScaleMs(foundDelayMs))
	}
	r.byID[id] = k
}

// closeLog closes an open log and records its state in k. It reports whether the log has a directory.
func (r *Retained) closeLog(l *storage.Log, k *RetainedLog) bool {
	_ = l.CreateDir() // An empty log may have no directory yet. logFailed handles a failure.
	k.Transactions += len(l.Producers().Open())
	k.LogStart, k.LogEnd, k.HighWatermark, k.Size = l.LogStart(), l.LogEnd(), l.HighWatermark(), l.Size()
	intact, err := l.CloseWithoutSync()
	r.logs.closedRemoved(l, err)
	k.Whole, k.RecoveryPoint = intact, l.RecoveryPoint()
	return l.DirCreated()
}

// writeMetadata describes a retained log under the name that its directory has or is about to get.
func (r *Retained) writeMetadata(k *retainedEntry, name string, sync bool) error {
	return r.removed(k.parent, k.name).describe(name, retainedMetadata{k.RetainedLog, k.promised}, sync)
}

// readRetained reads the description of a deleted directory. It returns nil if the log is not retained, and an error if that is unknown.
func readRetained(fs vfs.FS, j *journal.Journal, logDir, name string) (*retainedMetadata, error) {
	var note retainedMetadata
	c := closedLog{fs: fs, path: fs.PathJoin(logDir, name), expected: j.Expectation(name).Position}
	if err := c.readDescription(&note); err != nil || note.TopicID.IsZero() || note.LeftMs <= 0 && !note.Promised {
		return nil, err
	}
	return &note, nil
}

// RetainedIn lists the retained logs in a log directory that is not open. It omits a log whose description is unreadable, which would become a stray.
func RetainedIn(fs vfs.FS, logDir string) (logs []RetainedLog, _ error) {
	names, err := fs.List(logDir)
	if err != nil {
		return nil, fmt.Errorf("list log directory %s: %w", logDir, err)
	}
	for _, name := range names {
		if _, kind := parseDirName(name); kind != deleting {
			continue
		}
		if note, _ := readRetained(fs, journal.New(fs, logDir), logDir, name); note != nil {
			logs = append(logs, note.RetainedLog)
		}
	}
	return logs, nil
}

// load registers a deleted directory that was found at startup as a retained log, or schedules its deletion. If its description is unreadable,
// a restored topic may rely on the log, so it becomes a stray.
func (r *Retained) load(e *logEntry) error {
	note, err := readRetained(r.o.FS, e.parent.journal, e.parent.Path, e.name)
	if err != nil {
		r.o.Logger.Warn("cannot read the description of a retained log, renaming the log to a stray", "path", r.o.FS.PathJoin(e.parent.Path, e.name), "error", err)
		return r.logs.Strays.addAtStartup(e, deletion.StrayUnknown)
	}
	if note == nil {
		r.deleter.addDir(e.parent, e.name, 0, aging.ScaleMs(foundDelayMs))
		return nil
	}
	now := r.nowMs()
	// A killed process may have written a promise without an fsync, so it counts as saved only after the next sync.
	k := &retainedEntry{RetainedLog: note.RetainedLog, parent: e.parent, name: e.name, persistedMs: now, untilMs: now + note.LeftMs, promised: note.Promised}
	if k.promised {
		k.heldUntilMs = now + holdMs // The restore request may still be under way.
	}
	if r.isPurged(&k.RetainedLog) {
		k.untilMs = k.heldUntilMs
	}
	r.add(k)
	return nil
}

// List returns the logs of deleted topics that can be restored.
func (r *Retained) List() []RetainedLog {
	now := r.nowMs()
	r.mu.RLock()
	defer r.mu.RUnlock()
	all := make([]RetainedLog, 0, len(r.byID))
	for _, k := range r.byID {
		if k.parent.failure.Load() == nil && k.untilMs > now {
			one := k.RetainedLog
			one.LeftMs, one.Synced = k.untilMs-now, k.Synced && (!k.promised || k.promiseSaved)
			all = append(all, one)
		}
	}
	return all
}

// Bytes returns the total size of the records in retained logs.
func (r *Retained) Bytes() (sum int64) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, k := range r.byID {
		sum += k.Size
	}
	return sum
}

// Hold protects the retained logs of a topic regardless of their window and of disk space, because a restore is imminent. The hold is durable once the
// logs are listed as synced. It lasts for at least two minutes, and until ReleaseHolds.
func (r *Retained) Hold(topic kafka.TopicID) {
	until := r.nowMs() + holdMs
	r.each(topic, func(k *retainedEntry) { k.promised, k.heldUntilMs, k.untilMs = true, until, max(k.untilMs, until) })
}

// EndedHolds reports whether any hold has outlasted its restore request, and returns the time to pass to ReleaseHolds.
func (r *Retained) EndedHolds() (asOfMs int64, found bool) {
	now := r.nowMs()
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, k := range r.byID {
		if k.promised && k.heldUntilMs <= now {
			return now, true
		}
	}
	return now, false
}

// ReleaseHolds releases the holds that EndedHolds found, except for the logs that are needed. The caller must have confirmed its metadata in between.
// needed must not call Dirs or its owners.
func (r *Retained) ReleaseHolds(asOfMs int64, needed func(kafka.TopicID, kafka.PartitionID) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, k := range r.byID {
		if k.promised && k.heldUntilMs <= asOfMs {
			if k.promised = needed(id.topic, id.partition); k.promised {
				k.heldUntilMs = asOfMs + holdMs
			}
		}
	}
}

func (r *Retained) each(topic kafka.TopicID, do func(*retainedEntry)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, k := range r.byID {
		if id.topic == topic && !k.detaching {
			do(k)
		}
	}
}

// restore is Dirs.Restore for a retained log.
func (r *Retained) restore(p kafka.TopicPartition, topic kafka.TopicID) (bool, error) {
	id := retainedID{topic, p.Partition}
	r.mu.Lock()
	k := r.byID[id]
	if k == nil || k.detaching || r.logs.entry(p) != nil || k.parent.failure.Load() != nil {
		r.mu.Unlock()
		return false, nil
	}
	k.detaching = true
	r.mu.Unlock()
	r.describing.Lock()
	defer r.describing.Unlock()
	name := dirName(p, current, kafka.UUID{})
	err := persistTopicID(r.o.FS, r.o.FS.PathJoin(k.parent.Path, k.name), topic) // The log may have been deleted before its first flush.
	if r.checkFsync(k.parent, err); err == nil {
		err = r.logs.restoreDir(k.parent, k.name, name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		k.detaching = false
		return false, err
	}
	delete(r.byID, id)
	if at := slices.IndexFunc(r.purged, func(p PurgedTopic) bool { return p.TopicID == topic }); at >= 0 {
		r.purged, r.purgedChanged = slices.Delete(r.purged, at, at+1), true
	}
	r.logs.makeCurrent(&logEntry{
		partition: p, parent: k.parent, name: name, recovery: k.RecoveryPoint, start: k.LogStart, high: k.HighWatermark,
		clean: k.Whole && k.Synced, restored: true,
	}, false)
	r.o.Logger.Info("restored the log of a deleted topic", "partition", p.String(), "path", k.parent.Path)
	return true, nil
}
