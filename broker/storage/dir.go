package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/wal"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/watched"
)

// Creating a log does no disk I/O, because a topic may have thousands of partitions. Each of these steps happens only when it is needed:
//
//	NewEmpty       The log exists in memory.
//	create         Creates the directory and partition.metadata without an fsync. It runs
//	               shortly afterwards in the background, or as part of the first append.
//	first append   Has the owner make the topic ID durable, together with the IDs of all
//	               other new logs, then creates the segment file. A log that starts at a
//	               later offset fsyncs partition.metadata and its name instead.
//	first Flush    Fsyncs partition.metadata, the directory's entries and the directory's
//	               own name before the recovery point advances past the log start offset.
//
// A crash before the first append may leave no directory, or one without a topic ID. Such a directory has no records, so logdirs.Dirs.Stray deletes it and
// the log is created again. A record never reaches the disk before the topic ID does. Otherwise a power loss could turn the only surviving copy of
// acknowledged records into a stray.

// partitionDir is the directory of a log. All of the log's file I/O goes through its FS, which feeds the stall detection of the disk.
type partitionDir struct {
	sidecar.Dir
	name      string // the last element of Path
	partition kafka.TopicPartition
	topicID   kafka.TopicID
	files     *Files
	wal       *wal.WAL
	logger    *slog.Logger
	rebuilds  *atomic.Int64 // may be nil
	checkName func() error  // Owner.CheckDirName
	// manifest has the log's state. Open replaces it before the log is shared.
	manifest *manifest.Manifest
	opened   editlog.Position          // the last edit that Open has read
	announce func(ManifestExpectation) // calls Owner.ManifestCommitted

	// announcing guards the next two fields. announced is the last sequence number that the owner knows of, and obsolete lists the files of an earlier release
	// that are still needed, because the manifest that replaces them is not durable.
	announcing sync.Mutex
	announced  uint64
	obsolete   []string

	// appendWait and flushWait track the running append and the running calls of CompleteFlush. They are separate because appends to the page cache
	// continue while an fsync hangs.
	appendWait, flushWait watched.Wait
	sharedWait            *watched.Wait // Options.SharedWait
	disk                  *diskspace.Disk

	// The remaining fields tell what is not durable yet. Log.appending guards them.

	uncreated bool // The directory does not exist.
	newDir    bool // The directory's own name or its partition.metadata may not be fsynced.
	idSynced  bool // persistTopicID has fsynced partition.metadata, so Flush need not.
	newFiles  bool // The directory has entries that are not fsynced.
}

func newPartitionDir(o Options) *partitionDir {
	d := &partitionDir{
		name: o.Files.FS().PathBase(o.Dir), partition: o.Partition, topicID: o.TopicID, files: o.Files, wal: o.WAL, logger: o.Logger, rebuilds: o.Rebuilds,
		sharedWait: cmp.Or(o.SharedWait, new(watched.Wait)), disk: o.Disk,
	}
	if d.checkName = (Standalone{}).CheckDirName; o.Owner != nil {
		d.checkName = o.Owner.CheckDirName
	}
	if d.logger == nil {
		d.logger = slog.New(slog.DiscardHandler)
	}
	d.Dir = sidecar.Dir{FS: watched.Wrap(o.Files.FS(), o.Disk, &d.appendWait, &d.flushWait), Path: o.Dir}
	d.manifest = &manifest.Manifest{File: editlog.New(d.FS, d.At(sidecar.Manifest.Name), o.ManifestID)}
	return d
}

// file returns a handle for a file in the directory, without any file I/O.
func (d *partitionDir) file(name string) *filecache.File { return d.files.FileIn(d.FS, d.At(name)) }

// shared calls f, which waits for fsyncs that all logs of the log directory share. Each of them gets the full stall timeout.
func (d *partitionDir) shared(f func() error) error {
	return d.sharedWait.Through(d.disk, f, &d.appendWait, &d.flushWait)
}

// releaseWAL must succeed before the log's segments change other than by an append (see wal.WAL.Release).
func (d *partitionDir) releaseWAL() error {
	return d.shared(func() error { return d.wal.Release(d.name) })
}

// create creates the directory of a new log, unless the log has done so. It never adopts a directory with the records of another log.
func (d *partitionDir) create() error {
	if !d.uncreated {
		return nil
	}
	if err := d.checkName(); err != nil {
		return fmt.Errorf("create the directory of %s: %w", d.partition, err)
	}
	switch size, err := SizeIn(d.FS, d.Path); {
	case size > 0:
		return fmt.Errorf("create the directory of %s: %s already has records; restart the broker to load them", d.partition, d.Path)
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("create the directory of %s: %w", d.partition, err)
	}
	if err := d.releaseWAL(); err != nil { // An earlier log of this name is removed even if its release fails.
		return err
	}
	if err := d.FS.MkdirAll(d.Path, 0o755); err != nil {
		return fmt.Errorf("create the directory of %s: %w", d.partition, err)
	}
	if err := checkpoint.WriteTopicID(d.FS, d.Path, d.topicID); err != nil {
		return err
	}
	d.uncreated = false
	return nil
}

// persistTopicID creates the directory if necessary, and makes partition.metadata and its name durable. This method or Log.recordTopicID must
// precede the creation of any other file.
func (d *partitionDir) persistTopicID() error {
	if err := d.create(); err != nil || !d.newDir || d.idSynced {
		return err
	}
	if err := checkpoint.SyncTopicID(d.FS, d.Path); err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		return err
	}
	d.idSynced = true
	return nil
}

// recordTopicID is like persistTopicID, but prefers the owner's copy of the topic ID, which needs no fsync per log. It is for files that are followed by a
// segment file, because the copy applies only to a directory that has one. l.appending must be held.
func (l *Log) recordTopicID() error {
	if err := l.dir.create(); err != nil || !l.dir.newDir || l.dir.idSynced {
		return err
	}
	var recorded bool
	err := l.dir.shared(func() (err error) {
		recorded, err = l.owner.RecordTopicID()
		return err
	})
	if recorded || err != nil {
		return err
	}
	return l.dir.persistTopicID()
}

// CreateDir creates the directory of a new log if it does not exist yet.
func (l *Log) CreateDir() error { return l.modify(l.dir.create) }

// prepare creates the files that the first append to the first segment needs. l.appending must be held.
func (l *Log) prepare() error {
	l.dir.newFiles = true
	if err := l.recordTopicID(); err != nil {
		return err
	}
	first := l.active().log
	if _, err := first.Acquire(); err != nil { // This creates the file, which must exist before the journal lists it.
		return err
	}
	first.Release()
	l.owner.SegmentCreated(l)
	return nil
}

// fresh reports whether the log has never been appended to and has no segment file, so that it has nothing to make durable. l.appending must be held.
func (l *Log) fresh() bool { return l.active().prepare != nil }

// DirCreated reports whether the log's directory has been created.
func (l *Log) DirCreated() bool {
	l.appending.Lock()
	defer l.appending.Unlock()
	return !l.dir.uncreated
}

// logRebuild logs and counts the rebuild of a corrupt file.
func (d *partitionDir) logRebuild(path string, cause error) {
	d.logger.Warn("rebuilding corrupt file", "partition", d.partition.String(), "file", path, "error", cause)
	d.countRebuild()
}

func (d *partitionDir) countRebuild() {
	if d.rebuilds != nil {
		d.rebuilds.Add(1)
	}
}

// SizeIn returns the total size of the segment files in a partition directory, without opening the log.
func SizeIn(fs vfs.FS, path string) (int64, error) {
	names, err := fs.List(path)
	if err != nil {
		return 0, err
	}
	var size int64
	for _, name := range names {
		if !strings.HasSuffix(name, logfile.Log) {
			continue
		}
		info, err := fs.Stat(fs.PathJoin(path, name))
		if err != nil {
			return size, err
		}
		size += info.Size()
	}
	return size, nil
}
