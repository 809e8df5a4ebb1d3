// Package vfs is the file system interface for packages that must survive a crash. Tests substitute an in-memory implementation that can lose
// unsynced data or fail a chosen call. It is Pebble's interface, so that in a test the store's database and the files alongside it share one
// simulated disk. The package imports no other kvorum package.
package vfs

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is a file system. Writing to a file may modify the buffer, so a caller that needs the buffer afterward must write a copy.
type FS = vfs.FS

// File is an open file of an FS.
type File = vfs.File

// Default is the operating system's file system.
var Default = vfs.Default

// Create creates an empty file, replacing any existing one.
func Create(fs FS, path string) (File, error) {
	return fs.Create(path, vfs.WriteCategoryUnspecified)
}

// SyncDir fsyncs a directory, making its entries durable.
func SyncDir(fs FS, path string) error {
	d, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return SyncAndClose(d, path)
}

// ReadStart returns at most the first limit bytes of a file, which bounds the memory used for a corrupt file.
func ReadStart(fs FS, path string, limit int64) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f, limit))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return data, nil
}

// Temporary returns the path that Replace writes before it renames the file to path. A crash or an error can leave that file behind.
func Temporary(path string) string { return path + ".tmp" }

// Replace atomically and durably replaces the contents of path with data. It writes a temporary file, fsyncs it, renames it to path, and fsyncs the
// directory.
func Replace(fs FS, path string, data []byte) error {
	return ReplaceWith(fs, path, func(string) ([]byte, error) { return data, nil })
}

// ReplaceWith is Replace for contents that depend on the new file. It calls contents with the path of the temporary file.
func ReplaceWith(fs FS, path string, contents func(temporary string) ([]byte, error)) error {
	f, err := Create(fs, Temporary(path))
	if err != nil {
		return err
	}
	data, err := contents(Temporary(path))
	if err == nil {
		_, err = f.Write(append([]byte(nil), data...))
	}
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(Temporary(path), path); err != nil {
		return err
	}
	return SyncDir(fs, fs.PathDir(path))
}
