package wal

import (
	"errors"
	"io/fs"
	"slices"

	"kvorum/internal/vfs"
)

// DirName is the subdirectory of a log directory that holds the WAL files. Apache Kafka fails to start if a log directory has a subdirectory that is not
// named after a partition.
const DirName = "kvorum-wal"

// markFiles are empty files in the log directory. kvorum versions without a WAL ignore DirName, but they parse these names as two copies of one
// partition, and fail to start. Their error message contains the name, so the name says what to do. No topic name contains '+'.
var markFiles = []string{markPrefix + "-0", markPrefix + "-00"}

const markPrefix = DirName + "+DO-NOT-REMOVE+run-kvorum-storage-replay"

// IsMark reports whether an entry of a log directory belongs to the WAL.
func IsMark(name string) bool { return name == DirName || slices.Contains(markFiles, name) }

// createMark durably creates the WAL's subdirectory and the mark files.
func createMark(fsys vfs.FS, logDir string) error {
	for _, name := range markFiles {
		f, err := vfs.Create(fsys, fsys.PathJoin(logDir, name))
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	if err := fsys.MkdirAll(fsys.PathJoin(logDir, DirName), 0o755); err != nil {
		return err
	}
	return vfs.SyncDir(fsys, logDir)
}

// removeMark durably removes the mark. The WAL files must have been removed durably.
func removeMark(fsys vfs.FS, logDir string) error {
	if err := fsys.RemoveAll(fsys.PathJoin(logDir, DirName)); err != nil {
		return err
	}
	for _, name := range markFiles {
		if err := fsys.Remove(fsys.PathJoin(logDir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return vfs.SyncDir(fsys, logDir)
}
