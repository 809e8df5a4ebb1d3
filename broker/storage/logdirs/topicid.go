package logdirs

import (
	"errors"
	iofs "io/fs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// Records must never survive a power loss without their topic ID. Making a partition.metadata durable takes two fsyncs, so a new log relies on a record in
// the inventory until its first flush. Two invariants make that safe:
//
//   - A current directory with a segment file has a durable partition.metadata, or the inventory has a durable record of its topic ID.
//   - A record is written only after every earlier directory of its partition has durably lost its name, and it never overrides an ID in the directory.
//
// A directory that gets a partition's name by a rename therefore needs a durable partition.metadata first. So does a stray, because the record applies only
// to the name.

// queueTopicID makes the inventory responsible for the topic ID of a log that has no segment file.
func (e *logEntry) queueTopicID(topic kafka.TopicID) {
	if !e.future && !topic.IsZero() {
		e.id.Store(e.parent.inventory.queueID(e.partition, topic))
	}
}

// recordedTopicID returns the topic ID that the inventory has for the directory of e, or the zero ID.
func (e *logEntry) recordedTopicID() kafka.TopicID {
	if r := e.id.Load(); r != nil {
		return r.topic
	}
	return kafka.TopicID{}
}

// commitTopicID implements storage.Owner.RecordTopicID.
func (d *Dirs) commitTopicID(e *logEntry) (bool, error) {
	r, dir := e.id.Load(), e.parent
	if r == nil || dir.journalFailed.Load() {
		return false, nil
	}
	durable, err := dir.inventory.commitID(r, dir.sync)
	if vfs.SyncFailed(err) {
		return false, err
	}
	d.journalWritten(dir, err)
	return durable, nil
}

// dropTopicIDs removes the records of logs in one log directory. Each log must have a durable partition.metadata, or have durably lost its directory's name.
func (d *Dirs) dropTopicIDs(dir *directory, logs ...*logEntry) {
	records := make([]*idRecord, len(logs))
	for i, e := range logs {
		records[i] = e.id.Swap(nil)
	}
	dir.inventory.dropIDs(records...)
	d.saveJournal(dir)
}

// hasSegmentFile reports whether a partition directory exists and has a segment file.
func hasSegmentFile(fs vfs.FS, path string) (bool, error) {
	names, err := fs.List(path)
	if errors.Is(err, iofs.ErrNotExist) {
		return false, nil
	}
	return len(logfile.Offsets(names, logfile.Log)) > 0, err
}

// lostTopicID reports whether a partition directory has lost the partition.metadata with a recorded ID, which may be zero. A record does not apply to a
// directory without a segment file, which may belong to a later topic whose own record was not written yet.
func lostTopicID(fs vfs.FS, path string, recorded kafka.TopicID) (bool, error) {
	if recorded.IsZero() {
		return false, nil
	}
	if err := checkpoint.CheckTopicID(fs, path, recorded); !errors.Is(err, checkpoint.ErrCorrupt) {
		return false, err
	}
	switch id, ok, err := checkpoint.ReadTopicID(fs, path); {
	case err != nil && !errors.Is(err, checkpoint.ErrCorrupt):
		return false, err
	case ok && id != recorded:
		return false, nil
	}
	return hasSegmentFile(fs, path)
}

// readTopicID is like checkpoint.ReadTopicID, but returns the recorded ID if the directory has lost its own.
func readTopicID(fs vfs.FS, path string, recorded kafka.TopicID) (id kafka.TopicID, ok bool, err error) {
	switch lost, err := lostTopicID(fs, path, recorded); {
	case err != nil:
		return id, false, err
	case lost:
		return recorded, true, nil
	}
	return checkpoint.ReadTopicID(fs, path)
}

// restoreTopicID writes a lost partition.metadata again, without an fsync. It is for a log that the inventory does not list.
func restoreTopicID(fs vfs.FS, path string, recorded kafka.TopicID) error {
	if lost, err := lostTopicID(fs, path, recorded); err != nil || !lost {
		return err
	}
	return checkpoint.WriteTopicID(fs, path, recorded)
}

// rewriteTopicID writes the lost partition.metadata of any directory again, without an fsync. It first durably discards the file's change time, so that the
// new file does not count as a replaced log, even after a crash. If no write can have been lost, another program has removed the file, and the time stays.
func (inv *inventory) rewriteTopicID(path string, topic kafka.TopicID, noLostWrites bool) error {
	p, isCurrent := PartitionOf(inv.fs.PathBase(path))
	if _, listed := inv.get(p); listed && isCurrent && !noLostWrites {
		inv.update(p, journal.Log{Topic: topic})
		if err := inv.journal.Sync(); err != nil {
			return err
		}
	}
	return checkpoint.WriteTopicID(inv.fs, path, topic)
}

// persistTopicID makes the partition.metadata of a closed log durable, if the log has a segment file.
func persistTopicID(fs vfs.FS, path string, recorded kafka.TopicID) error {
	if needed, err := hasSegmentFile(fs, path); err != nil || !needed {
		return err
	}
	if err := restoreTopicID(fs, path, recorded); err != nil {
		return err
	}
	if err := checkpoint.SyncTopicID(fs, path); err != nil {
		return err
	}
	return vfs.SyncDir(fs, path)
}

// TopicIDs reads the topic IDs of the partitions in a log directory that is not open.
type TopicIDs struct {
	fs       vfs.FS
	logDir   string
	recorded map[string]kafka.TopicID // by directory name
}

// TopicIDsIn reads the topic IDs that a log directory has for its unflushed logs. If they are unreadable, only the partitions' own files apply.
func TopicIDsIn(fs vfs.FS, logDir string) *TopicIDs {
	t := &TopicIDs{fs: fs, logDir: logDir}
	if _, clean, err := checkpoint.ReadCleanShutdown(fs, logDir); clean || err != nil {
		return t
	}
	if j, err := journal.Read(fs, logDir); err == nil {
		t.recorded = j.TopicIDs()
	}
	return t
}

// Of returns the topic ID that a broker would find for a partition. ok is false if there is none.
func (t *TopicIDs) Of(p kafka.TopicPartition) (id kafka.TopicID, ok bool, err error) {
	return readTopicID(t.fs, t.fs.PathJoin(t.logDir, p.String()), t.recorded[p.String()])
}

// Restorable reports whether the partition.metadata of a partition is lost, and a broker would restore it from the inventory.
func (t *TopicIDs) Restorable(p kafka.TopicPartition) bool {
	lost, err := lostTopicID(t.fs, t.fs.PathJoin(t.logDir, p.String()), t.recorded[p.String()])
	return lost && err == nil
}
