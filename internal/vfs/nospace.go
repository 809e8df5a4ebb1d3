package vfs

import (
	"errors"
	"io/fs"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// NoSpace reports whether a write failed because the disk is full or a quota is exhausted.
func NoSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// errorDelay is how long to wait before returning an error that a retry will not fix, because Pebble retries a failed flush immediately.
const errorDelay = time.Second

// RetryNoSpace retries write for as long as it fails for lack of disk space. It calls wait after each such failure; wait returns when the next attempt
// is due.
func RetryNoSpace(wait func(), write func() error) error {
	for {
		err := write()
		switch {
		case NoSpace(err):
			wait()
			continue
		case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) && !errors.Is(err, syscall.EAGAIN):
			time.Sleep(errorDelay)
		}
		return err
	}
}

// WithNoSpaceRetry returns a file system whose writes block while the disk is full. A database on it stalls instead of failing, and resumes when space is
// available. wait is called as in RetryNoSpace. An fsync is never retried, because the data that it failed to write may be lost.
func WithNoSpaceRetry(fs FS, wait func()) FS { return retryFS{fs, wait} }

type retryFS struct {
	FS
	wait func()
}

type retryFile struct {
	File
	wait func()
}

// Unwrap returns the underlying file system.
func (p retryFS) Unwrap() vfs.FS { return p.FS }

// open opens a file for writing.
func (p retryFS) open(open func() (File, error)) (File, error) {
	var f File
	err := RetryNoSpace(p.wait, func() (err error) {
		f, err = open()
		return err
	})
	if err != nil {
		return nil, err
	}
	return retryFile{f, p.wait}, nil
}

// Create creates an empty file.
func (p retryFS) Create(name string, c vfs.DiskWriteCategory) (File, error) {
	return p.open(func() (File, error) { return p.FS.Create(name, c) })
}

// ReuseForWrite renames a file and opens it for writing.
func (p retryFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (File, error) {
	return p.open(func() (File, error) { return p.FS.ReuseForWrite(from, to, c) })
}

// OpenReadWrite opens a file, creating it if necessary.
func (p retryFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (File, error) {
	return p.open(func() (File, error) { return p.FS.OpenReadWrite(name, c, o...) })
}

// Link creates a hard link.
func (p retryFS) Link(from, to string) error {
	return RetryNoSpace(p.wait, func() error { return p.FS.Link(from, to) })
}

// Rename renames a file.
func (p retryFS) Rename(from, to string) error {
	return RetryNoSpace(p.wait, func() error { return p.FS.Rename(from, to) })
}

// MkdirAll creates a directory and its parents.
func (p retryFS) MkdirAll(dir string, mode fs.FileMode) error {
	return RetryNoSpace(p.wait, func() error { return p.FS.MkdirAll(dir, mode) })
}

// Write writes b. After a partial write to a full disk, it continues with the remaining bytes.
func (f retryFile) Write(b []byte) (n int, err error) {
	err = RetryNoSpace(f.wait, func() error {
		written, err := f.File.Write(b[n:])
		n += written
		return err
	})
	return n, err
}

// WriteAt is like Write but writes at an offset.
func (f retryFile) WriteAt(b []byte, at int64) (n int, err error) {
	err = RetryNoSpace(f.wait, func() error {
		written, err := f.File.WriteAt(b[n:], at+int64(n))
		n += written
		return err
	})
	return n, err
}
