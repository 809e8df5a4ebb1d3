package wal

import (
	"errors"
	"io/fs"
	"slices"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/vfs"
)

// DirName is the subdirectory of a log directory that holds the WAL files. Apache Kafka fails to start if a log directory has a subdirectory that is not
// named after a partition.
var DirName = sidecar.WAL.Name

// markFiles are empty files in the log directory. kvorum versions without a WAL ignore DirName, but they parse these names as two copies of one
// partition, and fail to start. Their error message contains the name, so the name says what to do. No topic name contains '+'.
var markFiles = []string{sidecar.WALMark.With("0"), sidecar.WALMark.With("00")}

// PinFile keeps the mark files in a log directory that has no WAL, because the cluster uses another feature that those versions lack. It holds an
// explanation for the operator.
var PinFile = sidecar.RequiredRelease.Name

// IsMark reports whether an entry of a log directory belongs to the WAL.
func IsMark(name string) bool { return name == DirName || slices.Contains(markFiles, name) }

func createMarkFiles(fsys vfs.FS, logDir string) error {
	for _, name := range markFiles {
		if err := (sidecar.Dir{FS: fsys, Path: logDir}).Create(name); err != nil {
			return err
		}
	}
	return nil
}

// createMark durably creates the WAL's subdirectory and the mark files.
func createMark(fsys vfs.FS, logDir string) error {
	if err := createMarkFiles(fsys, logDir); err != nil {
		return err
	}
	if err := fsys.MkdirAll(fsys.PathJoin(logDir, DirName), 0o755); err != nil {
		return err
	}
	return vfs.SyncDir(fsys, logDir)
}

// removeMark durably removes the mark, except for pinned mark files. The WAL files must have been removed durably.
func removeMark(fsys vfs.FS, logDir string) error {
	if err := fsys.RemoveAll(fsys.PathJoin(logDir, DirName)); err != nil {
		return err
	}
	keep, err := pinned(fsys, logDir)
	if err != nil {
		return err
	}
	for _, name := range markFiles {
		if keep {
			break
		}
		if err := fsys.Remove(fsys.PathJoin(logDir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return vfs.SyncDir(fsys, logDir)
}

func pinned(fsys vfs.FS, logDir string) (bool, error) {
	_, err := fsys.Stat(fsys.PathJoin(logDir, PinFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Pin durably creates the mark files, and keeps them until Unpin, also across restarts. note becomes the content of PinFile.
func (w *WAL) Pin(note string) error {
	s := &w.files
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := createMarkFiles(s.fs, s.logDir); err != nil {
		return err
	}
	return vfs.Replace(s.fs, s.fs.PathJoin(s.logDir, PinFile), []byte(note))
}

// Unpin undoes Pin. The mark files remain for as long as the WAL needs them.
func (w *WAL) Unpin() error {
	s := &w.files
	s.mu.Lock()
	defer s.mu.Unlock()
	if found, err := pinned(s.fs, s.logDir); !found {
		return err
	}
	// If the process stops after this, the next replay removes the mark files.
	if err := s.fs.Remove(s.fs.PathJoin(s.logDir, PinFile)); err != nil || s.marked {
		return err
	}
	return removeMark(s.fs, s.logDir)
}
