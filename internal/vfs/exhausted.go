package vfs

import (
	"errors"
	"fmt"
	"syscall"
)

// Exhausted reports whether err means that the disk is full, or that no file descriptor is available. Both conditions are temporary, and neither is a disk
// failure.
func Exhausted(err error) bool { return NoSpace(err) || NoDescriptors(err) }

// NoDescriptors reports whether err means that the process or the system is out of file descriptors.
func NoDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// SyncError returns the error for an fsync of path that returned err, or nil if it succeeded. The result is never Exhausted, because even ENOSPC is permanent
// here: the kernel may have discarded the data, and a second fsync would then succeed without writing it.
func SyncError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case Exhausted(err):
		return fmt.Errorf("fsync %s: %v", path, err)
	default:
		return fmt.Errorf("fsync %s: %w", path, err)
	}
}
