package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Overlay returns a copy-on-write view of base. Writes, renames and removals happen only in memory and are discarded with the overlay. A database
// that was not closed cleanly can be opened for writing on it without changing the files on disk. The files in base must not change while the overlay
// is in use.
func Overlay(base FS) FS {
	return &overlay{FS: vfs.NewMem(), base: base, gone: map[string]bool{}}
}

type overlay struct {
	FS   // written files, in memory
	base FS

	mu   sync.Mutex
	gone map[string]bool // cleaned paths in base that were removed or replaced
}

// hide hides a path in base and everything below it.
func (o *overlay) hide(name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.gone[filepath.Clean(name)] = true
}

func (o *overlay) hidden(name string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for at := filepath.Clean(name); ; at = filepath.Dir(at) {
		if o.gone[at] {
			return true
		}
		if at == filepath.Dir(at) {
			return false
		}
	}
}

// layerOf returns the file system that holds name.
func (o *overlay) layerOf(name string) FS {
	if _, err := o.FS.Stat(name); err == nil || o.hidden(name) {
		return o.FS
	}
	return o.base
}

// copyUp copies a file from base to memory, where it can be modified.
func (o *overlay) copyUp(name string) error {
	if o.layerOf(name) == o.FS {
		return nil
	}
	from, err := o.base.Open(name)
	if err != nil {
		return err
	}
	defer from.Close() // opened read-only
	to, err := o.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}

// makeParent creates the parent directory of a new file in memory.
func (o *overlay) makeParent(name string) error { return o.FS.MkdirAll(o.PathDir(name), 0o755) }

// Create creates an empty file.
func (o *overlay) Create(name string, c vfs.DiskWriteCategory) (File, error) {
	if err := o.makeParent(name); err != nil {
		return nil, err
	}
	o.hide(name)
	return o.FS.Create(name, c)
}

// Open opens a file for reading.
func (o *overlay) Open(name string, opts ...vfs.OpenOption) (File, error) {
	return o.layerOf(name).Open(name, opts...)
}

// OpenReadWrite opens a file for reading and writing.
func (o *overlay) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (File, error) {
	if err := o.copyUp(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := o.makeParent(name); err != nil {
		return nil, err
	}
	return o.FS.OpenReadWrite(name, c, opts...)
}

// OpenDir opens a directory to sync it.
func (o *overlay) OpenDir(name string) (File, error) {
	if _, err := o.Stat(name); err != nil {
		return nil, err
	}
	if err := o.FS.MkdirAll(name, 0o755); err != nil {
		return nil, err
	}
	return o.FS.OpenDir(name)
}

// Link creates a hard link.
func (o *overlay) Link(from, to string) error {
	if err := errors.Join(o.copyUp(from), o.makeParent(to)); err != nil {
		return err
	}
	return o.FS.Link(from, to)
}

// Remove removes a file.
func (o *overlay) Remove(name string) error {
	if o.layerOf(name) == o.FS {
		return o.FS.Remove(name)
	}
	if _, err := o.base.Stat(name); err != nil {
		return err
	}
	o.hide(name)
	return nil
}

// RemoveAll removes a directory and its contents.
func (o *overlay) RemoveAll(name string) error {
	o.hide(name)
	return o.FS.RemoveAll(name)
}

// Rename renames a file.
func (o *overlay) Rename(from, to string) error {
	if err := errors.Join(o.copyUp(from), o.makeParent(to)); err != nil {
		return err
	}
	o.hide(to)
	return o.FS.Rename(from, to)
}

// ReuseForWrite removes an old file and creates a new one.
func (o *overlay) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (File, error) {
	if err := o.Remove(from); err != nil {
		return nil, err
	}
	return o.Create(to, c)
}

// Lock locks a file against other users of this overlay.
func (o *overlay) Lock(name string) (io.Closer, error) {
	if err := o.makeParent(name); err != nil {
		return nil, err
	}
	return o.FS.Lock(name)
}

// List lists a directory.
func (o *overlay) List(dir string) ([]string, error) {
	names, err := o.FS.List(dir)
	if o.hidden(dir) {
		return names, err
	}
	below, baseErr := o.base.List(dir)
	if baseErr != nil && (err != nil || !errors.Is(baseErr, fs.ErrNotExist)) {
		return nil, baseErr
	}
	for _, name := range below {
		if !o.hidden(o.PathJoin(dir, name)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Stat describes a file.
func (o *overlay) Stat(name string) (vfs.FileInfo, error) { return o.layerOf(name).Stat(name) }
