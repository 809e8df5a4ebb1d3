package logdirs

import (
	"errors"
	"fmt"
	iofs "io/fs"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// errLocked is wrapped by errors about a directory that another process has locked.
var errLocked = errors.New("directory is in use by another broker or cannot be locked")

// writeProbe is the file that shows at startup that a directory is writable.
var writeProbe = sidecar.Temporary.With("kvorum-writable")

// lockDir locks a directory for this broker. If the lock file cannot be written, for example on a disk that was remounted read-only, only that
// directory fails and the others continue to serve.
func (d *Dirs) lockDir(dir *directory) error {
	if _, err := d.o.FS.Stat(dir.Path); err != nil {
		return fmt.Errorf("open log directory %s: %w", dir.Path, err)
	}
	lock, err := d.o.FS.Lock(d.o.FS.PathJoin(dir.Path, nodedir.LockFile))
	switch {
	case errors.As(err, new(*iofs.PathError)):
		return fmt.Errorf("log directory %s is not writable: %w", dir.Path, err)
	case err != nil:
		return fmt.Errorf("lock log directory %s: %w: %w", dir.Path, errLocked, err)
	}
	if dir.handle, err = dir.shared.OpenDir(dir.Path); err != nil {
		return fmt.Errorf("open log directory %s: %w", dir.Path, errors.Join(err, lock.Close()))
	}
	dir.lock = lock
	return d.checkWritable(dir)
}

// checkWritable verifies that files can be created in a directory before anything depends on it. A full disk does not count as a failure.
func (d *Dirs) checkWritable(dir *directory) error {
	path := d.o.FS.PathJoin(dir.Path, writeProbe)
	f, err := vfs.Create(d.o.FS, path)
	if err == nil {
		err = errors.Join(f.Close(), d.o.FS.Remove(path))
	}
	if err != nil && !vfs.Exhausted(err) {
		return fmt.Errorf("log directory %s is not writable: %w", dir.Path, err)
	}
	return nil
}

// unlock releases the locks on all directories, and closes their journals.
func (d *Dirs) unlock() error {
	var err error
	for _, dir := range d.dirs {
		dir.journal.Close()
		if dir.lock != nil {
			err = errors.Join(err, dir.handle.Close(), dir.lock.Close())
			dir.lock = nil
		}
	}
	return err
}
