package storage

import (
	"context"
	"fmt"
	"time"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/vfs"
)

// Creating a log does no disk I/O, because a topic may have thousands of partitions. Each of these steps happens only when it is needed:
//
//	newEmptyLog    The log exists in memory.
//	createDir      Creates the directory and partition.metadata without an fsync. It runs
//	               shortly afterwards in the background, or as part of the first append.
//	first append   Fsyncs partition.metadata and its name, then creates the segment file.
//	               startAt does the same for a follower that starts at a later offset.
//	first Flush    Fsyncs the directory's entries and the directory's own name before the
//	               recovery point advances past the log start offset.
//
// A crash before the first append may leave no directory, or one without a topic ID. Such a directory has no records, so Dirs.Stray deletes it and
// the log is created again. A record never reaches the disk before the topic ID does. Otherwise a power loss could turn the only surviving copy of
// acknowledged records into a stray.

// CreateDir creates the directory of a new log if it does not exist yet.
func (l *Log) CreateDir() error {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil || !l.uncreated {
		return err
	}
	if err := l.createDir(); err != nil {
		return l.fail(err)
	}
	return nil
}

// prepare creates the files that the first append to the first segment needs. l.appending must be held.
func (l *Log) prepare() error {
	l.newFiles = true
	if err := l.persistTopicID(); err != nil {
		return err
	}
	first := l.active().log
	if _, err := first.acquire(); err != nil { // This creates the file, which must exist before the inventory lists it.
		return err
	}
	first.release()
	l.segmentCreated()
	return nil
}

// persistTopicID creates the directory if necessary, and makes partition.metadata and its name durable. It must precede the creation of the first
// segment file. l.appending must be held.
func (l *Log) persistTopicID() error {
	if err := l.createDir(); err != nil || !l.newDir || l.idSynced {
		return err
	}
	if err := checkpoint.SyncTopicID(l.fs(), l.dir); err != nil {
		return err
	}
	if err := vfs.SyncDir(l.fs(), l.dir); err != nil {
		return err
	}
	l.idSynced = true
	return nil
}

// segmentCreated tells the owner that the log has a segment file, possibly its first.
func (l *Log) segmentCreated() {
	if l.options.FirstSegment != nil {
		l.options.FirstSegment(l)
	}
}

// createDir creates the directory of a new log. l.appending must be held.
func (l *Log) createDir() error {
	if !l.uncreated {
		return nil
	}
	if err := l.fs().MkdirAll(l.dir, 0o755); err != nil {
		return fmt.Errorf("create the directory of %s: %w", l.options.Partition, err)
	}
	if err := checkpoint.WriteTopicID(l.fs(), l.dir, l.options.TopicID); err != nil {
		return err
	}
	l.uncreated = false
	return nil
}

// fresh reports whether the log has never been appended to and has no segment file, so that it has nothing to make durable. l.appending must be held.
func (l *Log) fresh() bool { return l.active().prepare != nil }

// dirExists reports whether the log's directory has been created.
func (l *Log) dirExists() bool {
	l.appending.Lock()
	defer l.appending.Unlock()
	return !l.uncreated
}

// createDelay is how long the creation of a new log's directory is deferred, unless an append comes first. A client that creates a topic with
// thousands of partitions has received its response by then.
const createDelay = 100 * time.Millisecond

// runDirCreator creates the directories of new logs until ctx is done.
func (d *Dirs) runDirCreator(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wakeCreator:
		}
		timer := d.o.Clock.NewTimer(createDelay)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C():
		}
		d.createPendingDirs(ctx)
	}
}

// createPendingDirs creates the directories of the logs that have none yet. It skips disks that are low on inodes, because the last inodes are
// reserved for metadata and for operations that free space.
func (d *Dirs) createPendingDirs(ctx context.Context) {
	var later []*logEntry
	for e := d.nextUncreated(); e != nil && ctx.Err() == nil; e = d.nextUncreated() {
		if !e.parent.hasInodes() {
			later = append(later, e)
			continue
		}
		_ = e.log.Load().CreateDir() // logFailed handles a failure.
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
		signal(d.wakeCreator)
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
