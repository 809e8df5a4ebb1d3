package vfs

import (
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Reserve preallocates n bytes of f starting at position at, without changing the file's size. It does so only if that makes writes cheaper and the
// disk is not nearly full, and reports whether it did. Truncating the file to its size frees the unused space.
func Reserve(f File, at, n int64) bool {
	return f.Fd() != vfs.InvalidFd && reserve(f.Fd(), at, n)
}

// KeepTime calls change and then restores the previous modification time of the operating system file at path. Failure to restore it is not an error;
// the file merely appears newer.
func KeepTime(path string, change func() error) error {
	before, unknown := os.Stat(path)
	err := change()
	if unknown == nil {
		_ = os.Chtimes(path, time.Time{}, before.ModTime())
	}
	return err
}
