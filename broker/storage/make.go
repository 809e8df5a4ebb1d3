package storage

import (
	"context"
	"fmt"
	"time"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/vfs"
)

// A new log costs nothing on the disk when it is made, because a topic may have
// thousands. In this order, and nothing before it is needed:
//
//	begin          the log is in memory
//	makeDir        its directory and partition.metadata, not fsynced: by the chores
//	               of Dirs soon after, or by the first append
//	first append   fsyncs partition.metadata and its name, then creates the segment's file
//	               (startAt does the same for a follower that starts at a later offset)
//	first Flush    fsyncs the names in the directory, and the directory's own, before
//	               the recovery point moves off the start
//
// A crash before the first append may leave no directory, or one without a topic ID.
// Such a directory has no records: Dirs.Stray deletes it, and the log is created again.
// A record never reaches the disk before the topic ID does. Otherwise a power loss could
// turn the only surviving copy of acknowledged records into a stray.

// Make makes the directory of a log that is new, if nothing has yet.
func (l *Log) Make() error {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil || !l.unmade {
		return err
	}
	if err := l.makeDir(); err != nil {
		return l.fail(err)
	}
	return nil
}

// prepare makes what the first segment's first append needs; appending is held.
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

// persistTopicID creates the directory if necessary, and makes partition.metadata and its name durable. It must precede the
// creation of the first segment file; appending is held.
func (l *Log) persistTopicID() error {
	if err := l.makeDir(); err != nil || !l.newDir || l.idSynced {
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

// makeDir makes the directory of a log that is new; appending is held.
func (l *Log) makeDir() error {
	if !l.unmade {
		return nil
	}
	if err := l.fs().MkdirAll(l.dir, 0o755); err != nil {
		return fmt.Errorf("make the directory of %s: %w", l.options.Partition, err)
	}
	if err := checkpoint.WriteTopicID(l.fs(), l.dir, l.options.TopicID); err != nil {
		return err
	}
	l.unmade = false
	return nil
}

// fresh reports whether nothing was ever appended to the log and it has no
// segment's file: there is nothing in it to be made durable. appending is held.
func (l *Log) fresh() bool { return l.active().prepare != nil }

// made reports whether the log's directory is there.
func (l *Log) made() bool {
	l.appending.Lock()
	defer l.appending.Unlock()
	return !l.unmade
}

// makeDelay is how long a new log waits for its directory, unless it is written to
// before. Who creates a topic of thousands of partitions has the answer by then.
const makeDelay = 100 * time.Millisecond

// makeNew makes the directories of new logs.
func (d *Dirs) makeNew(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wakeMaker:
		}
		timer := d.o.Clock.NewTimer(makeDelay)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C():
		}
		d.makeUnmade(ctx)
	}
}

// makeUnmade makes the directories of the logs that have none yet, but for those on disks
// that lack inodes: the last ones are for metadata and for what makes room.
func (d *Dirs) makeUnmade(ctx context.Context) {
	var later []*holding
	for e := d.nextUnmade(); e != nil && ctx.Err() == nil; e = d.nextUnmade() {
		if !e.home.makesFiles() {
			later = append(later, e)
			continue
		}
		_ = e.log.Load().Make() // a failure has been told to logFailed
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unmade = append(later, d.unmade...)
}

// makeWaiting has the directories made that waited for inodes.
func (d *Dirs) makeWaiting() {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if len(d.unmade) > 0 {
		signal(d.wakeMaker)
	}
}

func (d *Dirs) nextUnmade() *holding {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.unmade) == 0 {
		d.unmade = nil
		return nil
	}
	e := d.unmade[0]
	d.unmade = d.unmade[1:]
	return e
}
