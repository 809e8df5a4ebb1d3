package logdirs

import (
	"context"
	"errors"
	iofs "io/fs"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Create returns the existing log of a partition if it has the same topic ID, or else a new, empty log. Creating a log does no file I/O. Its
// directory is created shortly afterwards by Run, or by the first append, and becomes durable together with the first durable record (see
// storage.Log.CreateDir).
//
// where is the directory that the controllers assigned. For DirectoryUnassigned, Create picks the directory with the fewest logs. It does the same
// for DirectoryMigrating and for a directory that this broker no longer has, but only if all directories are online, because an offline directory may
// contain the partition (LogManager.getOrCreateLog). A directory set with Prefer takes precedence.
//
// Create returns KAFKA_STORAGE_ERROR if the directory is offline, and INCONSISTENT_TOPIC_ID if the existing log has a different topic ID.
func (d *Dirs) Create(p kafka.TopicPartition, topic kafka.TopicID, config storage.LogConfig, where kafka.DirectoryID) (*storage.Log, error) {
	e, err := d.reserve(p, topic, config, where)
	if err != nil {
		return nil, err
	}
	l, err := d.open(e)
	if err != nil {
		return nil, err
	}
	if l.TopicID() != topic {
		return nil, errcode.New(errcode.InconsistentTopicID, "the directory of %s has topic ID %s, expected %s", p, l.TopicID(),
			topic)
	}
	l.SetConfig(config)
	l.ConfirmTopic()
	return l, nil
}

// reserve returns the entry of a partition. If there is none, it adds an entry with a new log.
func (d *Dirs) reserve(p kafka.TopicPartition, topic kafka.TopicID, config storage.LogConfig, where kafka.DirectoryID) (*logEntry, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.partitions[p]; e != nil {
		if e.parent.ID != where && !where.Reserved() { // The log may be an old copy, while the replica is in an offline directory.
			if _, err := d.choose(where); err != nil {
				return nil, err
			}
		}
		return e, e.parent.offline()
	}
	if err := d.checkNotDuplicated(p); err != nil {
		return nil, err
	}
	parent, err := d.choose(where)
	if err != nil {
		return nil, err
	}
	if preferred := d.preferred[p]; preferred != nil && preferred.offline() == nil && !preferred.cordoned.Load() {
		parent = preferred
	}
	delete(d.preferred, p)
	e := &logEntry{partition: p, parent: parent, name: dirName(p, current, kafka.UUID{}), high: kafka.NoOffset, clean: true}
	if old, ok := d.failedRemovals[e.name]; ok && old.entry.parent.offline() == nil {
		// The log waits for the disk of the old directory. It gets no record in the inventory, which would describe that directory.
		e.parent = old.entry.parent
	} else {
		e.queueTopicID(topic)
	}
	e.log.Store(storage.NewEmpty(d.logOptions(e, topic, config)))
	e.flushedMs.Store(d.nowMs())
	d.partitions[p] = e
	e.parent.logs++
	d.uncreated = append(d.uncreated, e)
	loop.Wake(d.wakeCreator)
	return e, nil
}

// maxPreferred limits the number of preferred directories, because any principal that may alter the cluster can specify arbitrary partitions.
const maxPreferred = 10_000

// Prefer sets the directory in which the log of a partition is created if this broker is later assigned a replica
// (LogManager.maybeUpdatePreferredLogDir). The preference is kept in memory only and does not survive a restart. Prefer returns false if maxPreferred
// has been reached.
func (d *Dirs) Prefer(p kafka.TopicPartition, where kafka.DirectoryID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, again := d.preferred[p]; !again && len(d.preferred) >= maxPreferred {
		return false
	}
	for _, dir := range d.dirs {
		if dir.ID == where {
			d.preferred[p] = dir
		}
	}
	return true
}

// choose picks the directory for a new partition. d.mu must be held. If the assigned directory is unknown, it was lost and its disk was replaced. The
// log is then recreated in another directory, unless a directory is offline and may therefore contain it.
func (d *Dirs) choose(where kafka.DirectoryID) (*directory, error) {
	for _, dir := range d.dirs {
		if dir.ID == where {
			return dir, dir.offline()
		}
	}
	var best *directory
	for _, dir := range d.dirs {
		switch offline := dir.offline(); {
		case offline == nil && (best == nil || dir.betterThan(best)):
			best = dir
		case offline != nil && where != kafka.DirectoryUnassigned:
			return nil, errcode.New(errcode.KafkaStorageError, "the partition may be in offline log directory %s", dir.Path)
		}
	}
	if best == nil {
		return nil, errcode.New(errcode.KafkaStorageError, "all log directories of this broker are offline")
	}
	return best, nil
}

// createDelay is how long the creation of a new log's directory is deferred, unless an append comes first. A client that creates a topic with
// thousands of partitions has received its response by then.
const createDelay = 100 * time.Millisecond

// maxCreatePauses limits how often one pass over the pending directories waits for first appends, so that continuous appends cannot starve it.
const maxCreatePauses = 50

// runDirCreator creates the directories of new logs until ctx is done.
func (d *Dirs) runDirCreator(ctx context.Context) {
	for {
		loop.Await(ctx, d.o.Clock, d.wakeCreator, loop.Forever)
		if !d.pause(ctx, createDelay) {
			return
		}
		// Clients wait for first appends, which compete with this goroutine for the CPU and for the lock of the log directory's inode.
		pauses, seen := 0, d.firstAppends.Load()
		d.createPendingDirs(ctx, func() {
			for ; pauses < maxCreatePauses && seen != d.firstAppends.Load(); pauses++ {
				seen = d.firstAppends.Load()
				d.pause(ctx, createDelay)
			}
		})
	}
}

// createPendingDirs creates the directories of the logs that have none yet. It skips disks that are low on inodes, because the last inodes are
// reserved for metadata and for operations that free space. It calls between after each log.
func (d *Dirs) createPendingDirs(ctx context.Context, between func()) {
	var later []*logEntry
	for e := d.nextUncreated(); e != nil && ctx.Err() == nil; e = d.nextUncreated() {
		if !e.parent.hasInodes() {
			later = append(later, e)
			continue
		}
		if l := e.log.Load(); l != nil { // A failed move may have closed the log.
			_ = l.CreateDir() // logFailed handles a failure.
		}
		between()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.uncreated = append(later, d.uncreated...)
}

// retryPendingDirs retries the creation of directories that were deferred for lack of inodes.
func (d *Dirs) retryPendingDirs() {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if len(d.uncreated) > 0 {
		loop.Wake(d.wakeCreator)
	}
}

func (d *Dirs) nextUncreated() *logEntry {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.uncreated) == 0 {
		d.uncreated = nil
		return nil
	}
	e := d.uncreated[0]
	d.uncreated = d.uncreated[1:]
	return e
}

// Restore restores the retained log of a partition whose deleted topic exists again, possibly under another name, or the stray that was chosen for the
// topic's adoption. It reports whether there was such a log. The log is opened on first use. After an error, the caller may retry and must not create
// another log for the partition in the meantime.
func (d *Dirs) Restore(p kafka.TopicPartition, topic kafka.TopicID) (bool, error) {
	if restored, err := d.Retained.restore(p, topic); restored || err != nil {
		return restored, err
	}
	return d.Strays.adopt(p, topic)
}

// restoreDir renames the directory of a retained log or a stray to a current partition name.
func (d *Dirs) restoreDir(parent *directory, from, name string) error {
	if err := d.checkDirName(name); err != nil {
		return err
	}
	fs := d.o.FS
	// An open log takes the leader epoch checkpoint to be durable, but the deletion may have written it without an fsync.
	if err := d.syncFile(fs.PathJoin(parent.Path, from, checkpoint.EpochsFile)); err != nil && !errors.Is(err, iofs.ErrNotExist) {
		return d.diskErrorf(parent, "fsync the leader epochs of %s in log directory %s: %w", from, parent.Path, err)
	}
	if err := d.renameIn(parent, from, name); err != nil {
		return err
	}
	_ = d.syncAfterRename(parent) // If a power loss brings back the old name, its description still applies.
	d.forgetManifest(parent, from)
	return nil
}
