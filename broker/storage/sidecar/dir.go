package sidecar

import (
	"errors"
	"io/fs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/vfs"
)

// Dir is a directory that contains files of the table.
type Dir struct {
	FS   vfs.FS
	Path string
}

// At returns the path of a file in the directory.
func (d Dir) At(name string) string { return d.FS.PathJoin(d.Path, name) }

// Sync makes the directory's entries durable.
func (d Dir) Sync() error { return vfs.SyncDir(d.FS, d.Path) }

// Create creates an empty file. It is durable after Sync.
func (d Dir) Create(name string) error { return logfile.Write(d.FS, d.At(name), nil) }

// Remove removes a file if it exists. The removal is durable after Sync.
func (d Dir) Remove(name string) error {
	if err := d.FS.Remove(d.At(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveDurably calls Remove and Sync.
func (d Dir) RemoveDurably(name string) error {
	if err := d.Remove(name); err != nil {
		return err
	}
	return d.Sync()
}
