package wal

import (
	"errors"
	"io/fs"
	"slices"

	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/vfs"
)

// DirName is the subdirectory of a log directory that holds the WAL files. It is also the WAL's mark: Apache Kafka fails to start if a log directory has
// a subdirectory that is not named after a partition.
var DirName = sidecar.WAL.Name

// IsMark reports whether an entry of a log directory belongs to the WAL.
func IsMark(name string) bool { return name == DirName || slices.Contains(importer.WALMarks, name) }

// createMark durably creates the WAL's subdirectory.
func createMark(fsys vfs.FS, logDir string) error {
	if err := fsys.MkdirAll(fsys.PathJoin(logDir, DirName), 0o755); err != nil {
		return err
	}
	return vfs.SyncDir(fsys, logDir)
}

// removeMark durably removes the WAL's subdirectory. The WAL files must have been removed durably.
func removeMark(fsys vfs.FS, logDir string) error {
	if err := fsys.RemoveAll(fsys.PathJoin(logDir, DirName)); err != nil {
		return err
	}
	return vfs.SyncDir(fsys, logDir)
}

// removeObsoleteMarks needs no fsync, because the next replay removes a file that a power loss brings back.
func removeObsoleteMarks(fsys vfs.FS, logDir string) error {
	for _, name := range importer.WALMarks {
		path := fsys.PathJoin(logDir, name)
		_, err := fsys.Stat(path)
		if err == nil {
			err = fsys.Remove(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
