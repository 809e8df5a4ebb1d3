package metadatalog

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	kvfs "kvorum/internal/vfs"
)

// deferredSyncFS is the file system for a database that is being created. Pebble fsyncs after each of a dozen creation steps so that a crash leaves a
// usable database. That is unnecessary here, because a database that the current file does not name yet is recreated (see clearEmptyDB). All fsyncs
// are therefore skipped until syncAll syncs everything together.
type deferredSyncFS struct {
	kvfs.FS
	syncing *atomic.Bool
}

type deferredSyncFile struct {
	kvfs.File
	syncing *atomic.Bool
}

func newDeferredSyncFS(fs kvfs.FS) deferredSyncFS { return deferredSyncFS{fs, new(atomic.Bool)} }

// Unwrap returns the underlying file system.
func (d deferredSyncFS) Unwrap() vfs.FS { return d.FS }

func (d deferredSyncFS) wrap(f kvfs.File, err error) (kvfs.File, error) {
	if err != nil {
		return nil, err
	}
	return deferredSyncFile{f, d.syncing}, nil
}

// Create implements vfs.FS.
func (d deferredSyncFS) Create(name string, c vfs.DiskWriteCategory) (kvfs.File, error) {
	return d.wrap(d.FS.Create(name, c))
}

// OpenDir implements vfs.FS.
func (d deferredSyncFS) OpenDir(name string) (kvfs.File, error) { return d.wrap(d.FS.OpenDir(name)) }

// Sync implements vfs.File.
func (f deferredSyncFile) Sync() error {
	if !f.syncing.Load() {
		return nil
	}
	return f.File.Sync()
}

// SyncData implements vfs.File.
func (f deferredSyncFile) SyncData() error {
	if !f.syncing.Load() {
		return nil
	}
	return f.File.SyncData()
}

// SyncTo implements vfs.File.
func (f deferredSyncFile) SyncTo(length int64) (fullSync bool, err error) {
	if !f.syncing.Load() {
		return false, nil
	}
	return f.File.SyncTo(length)
}

// syncAll makes the database in dir durable, except for the directory entry of dir itself, and enables Pebble's own fsyncs from then on. Empty files
// need only their directory entries and are not opened. One of them is the lock file, and opening it again would drop the lock.
func (d deferredSyncFS) syncAll(dir string) error {
	d.syncing.Store(true)
	names, err := d.List(dir)
	for _, name := range names {
		path := d.PathJoin(dir, name)
		if info, statErr := d.Stat(path); statErr != nil || info.IsDir() || info.Size() == 0 {
			continue // a file that Pebble has since removed is not part of the database
		}
		f, openErr := d.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
		if openErr != nil {
			return fmt.Errorf("create metadata store: %w", openErr)
		}
		err = errors.Join(err, f.Sync(), f.Close())
	}
	return errors.Join(err, kvfs.SyncDir(d.FS, dir))
}

// clearEmptyDB removes the files of a database whose creation was interrupted by a crash. It keeps the lock file, because another process may be
// creating the database concurrently.
func clearEmptyDB(fs kvfs.FS, dir, name string) (err error) {
	path := fs.PathJoin(dir, name)
	lock, err := pebble.LockDirectory(path, fs)
	if isLocked(err) {
		return fmt.Errorf("open metadata store %s: %w (%w)", path, ErrLocked, err)
	} else if err != nil {
		return fmt.Errorf("open metadata store %s: %w", path, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	files, err := fs.List(path)
	if err != nil {
		return fmt.Errorf("open metadata store: list %s: %w", path, err)
	}
	if !neverWritten(fs, path, files) {
		return missingCurrentError(fs, dir, name)
	}
	for _, file := range files {
		if file != "LOCK" {
			err = errors.Join(err, fs.Remove(fs.PathJoin(path, file)))
		}
	}
	return err
}

// neverWritten reports whether a database has never been written to: it has no tables, and its write-ahead logs are empty.
func neverWritten(fs kvfs.FS, path string, files []string) bool {
	for _, name := range files {
		if strings.HasSuffix(name, ".sst") {
			return false
		}
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if info, err := fs.Stat(fs.PathJoin(path, name)); err != nil || info.Size() > 0 {
			return false
		}
	}
	return true
}
