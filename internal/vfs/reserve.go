package vfs

import (
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Reserve gives n bytes of f from position at their place on the disk before they are
// written, and leaves the file's size as it is. It does so only where that makes the
// writes cheaper and the disk is not nearly full, and reports whether it did. Truncate to the
// file's size gives back what was not written to.
func Reserve(f File, at, n int64) bool {
	return f.Fd() != vfs.InvalidFd && reserve(f.Fd(), at, n)
}

// KeepTime calls change, and gives a file of the operating system the time of modification that it had before. A time
// that cannot be kept is no error: the file only seems younger.
func KeepTime(path string, change func() error) error {
	before, unknown := os.Stat(path)
	err := change()
	if unknown == nil {
		_ = os.Chtimes(path, time.Time{}, before.ModTime())
	}
	return err
}
