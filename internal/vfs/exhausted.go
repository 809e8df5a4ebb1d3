package vfs

import (
	"errors"
	"fmt"
	"syscall"
)

// Exhausted reports whether err means that the disk is full, or that no file descriptor is available. Both conditions are temporary, and neither is a disk
// failure. It is false after a failed fsync (see SyncFailed).
func Exhausted(err error) bool { return (NoSpace(err) || NoDescriptors(err)) && !SyncFailed(err) }

// NoDescriptors reports whether err means that the process or the system is out of file descriptors.
func NoDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// SyncError returns the error for an fsync of path that returned err, or nil if it succeeded.
func SyncError(path string, err error) error {
	if err == nil {
		return nil
	}
	return &syncError{path, err}
}

// SyncFailed reports whether err contains a SyncError. The fsync must not be retried, even after ENOSPC: the kernel may have discarded the data, and a
// second fsync would then succeed without writing it.
func SyncFailed(err error) bool { return errors.As(err, new(*syncError)) }

// SyncAndClose fsyncs the open file or directory at path, and closes it.
func SyncAndClose(f File, path string) error {
	return errors.Join(SyncError(path, f.Sync()), f.Close())
}

type syncError struct {
	path string
	err  error
}

func (e *syncError) Error() string { return fmt.Sprintf("fsync %s: %v", e.path, e.err) }
func (e *syncError) Unwrap() error { return e.err }
