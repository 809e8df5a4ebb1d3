package storage

import (
	"fmt"

	"kvorum/broker/storage/checkpoint"
)

// Creating a log does no disk I/O, because a topic may have thousands of partitions. Each of these steps happens only when it is needed:
//
//	NewEmpty       The log exists in memory.
//	createDir      Creates the directory and partition.metadata without an fsync. It runs
//	               shortly afterwards in the background, or as part of the first append.
//	first append   Fsyncs partition.metadata and its name, then creates the segment file.
//	               startAt does the same for a follower that starts at a later offset.
//	first Flush    Fsyncs the directory's entries and the directory's own name before the
//	               recovery point advances past the log start offset.
//
// A crash before the first append may leave no directory, or one without a topic ID. Such a directory has no records, so logdirs.Dirs.Stray deletes it and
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
	if _, err := first.Acquire(); err != nil { // This creates the file, which must exist before the inventory lists it.
		return err
	}
	first.Release()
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
	if err := l.syncNames(); err != nil {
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
	if err := l.releaseWAL(); err != nil { // An earlier log of this name is removed even if its release fails.
		return err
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

// DirCreated reports whether the log's directory has been created.
func (l *Log) DirCreated() bool {
	l.appending.Lock()
	defer l.appending.Unlock()
	return !l.uncreated
}
