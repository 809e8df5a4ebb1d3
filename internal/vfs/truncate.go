package vfs

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// truncater is implemented by operating system files. Pebble's File interface omits it, because Pebble never truncates a file.
type truncater interface{ Truncate(size int64) error }

// OpenReadWrite opens a file for reading and writing, creating it if necessary.
func OpenReadWrite(fs FS, path string) (File, error) {
	return fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
}

// Truncate truncates f, which is open at path, to size bytes and returns the file to use from then on. The new size is durable only after a Sync.
//
// If the file system cannot truncate, as with the in-memory one, Truncate writes the remaining bytes to a new file, fsyncs it and atomically renames
// it to path. f then still has the old contents, and the caller must close it.
func Truncate(fs FS, f File, path string, size int64) (File, error) {
	if t, ok := f.(truncater); ok {
		return f, t.Truncate(size)
	}
	kept := make([]byte, size)
	if _, err := f.ReadAt(kept, 0); err != nil && !errors.Is(err, io.EOF) {
		return f, fmt.Errorf("read the first %d bytes of %s: %w", size, path, err)
	}
	if err := Replace(fs, path, kept); err != nil {
		return f, err
	}
	g, err := OpenReadWrite(fs, path)
	if err != nil {
		return f, err
	}
	return g, nil
}
