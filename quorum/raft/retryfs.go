package raft

import (
	"os"
	"path/filepath"
	"strings"
	"sync"

	pebblevfs "github.com/cockroachdb/pebble/vfs"

	"kvorum/internal/vfs"
)

// retryFS makes writes to the Raft log block and retry while the disk is full, as vfs.WithNoSpaceRetry does for the metadata store. Configuring a custom file
// system in dragonboat would disable its fast fsync path. retryFS therefore replaces the default file system of dragonboat's Pebble version, which no
// other code uses.
type retryFS struct {
	pebblevfs.FS
	onFull sync.Map // directory → func(); other directories are not monitored
}

var defaultRetryFS = func() *retryFS {
	p := &retryFS{FS: pebblevfs.Default}
	pebblevfs.Default = p
	return p
}()

// watch enables retries for writes under a directory. onFull is the callback of vfs.RetryNoSpace. Calling end disables retries for files that are opened
// afterward.
func (p *retryFS) watch(dir string, onFull func()) (end func()) {
	dir = filepath.Clean(dir) + string(filepath.Separator)
	p.onFull.Store(dir, onFull)
	return func() { p.onFull.Delete(dir) }
}

// of returns the callback for a write to path that hits a full disk, or nil if such a write should fail.
func (p *retryFS) of(path string) (onFull func()) {
	p.onFull.Range(func(dir, f any) bool {
		if strings.HasPrefix(filepath.Clean(path), dir.(string)) {
			onFull = f.(func())
		}
		return onFull == nil
	})
	return onFull
}

func (p *retryFS) try(path string, write func() error) error {
	if onFull := p.of(path); onFull != nil {
		return vfs.RetryNoSpace(onFull, write)
	}
	return write()
}

func (p *retryFS) open(path string, open func() (pebblevfs.File, error)) (f pebblevfs.File, err error) {
	err = p.try(path, func() (err error) {
		f, err = open()
		return err
	})
	if onFull := p.of(path); err == nil && onFull != nil {
		f = pebblevfs.WithFd(f, retryFile{f, onFull})
	}
	return f, err
}

// Create creates an empty file.
func (p *retryFS) Create(name string) (pebblevfs.File, error) {
	return p.open(name, func() (pebblevfs.File, error) { return p.FS.Create(name) })
}

// ReuseForWrite renames a file and opens it for writing.
func (p *retryFS) ReuseForWrite(from, to string) (pebblevfs.File, error) {
	return p.open(to, func() (pebblevfs.File, error) { return p.FS.ReuseForWrite(from, to) })
}

// Link creates a hard link.
func (p *retryFS) Link(from, to string) error {
	return p.try(to, func() error { return p.FS.Link(from, to) })
}

// Rename renames a file.
func (p *retryFS) Rename(from, to string) error {
	return p.try(to, func() error { return p.FS.Rename(from, to) })
}

// MkdirAll creates a directory and any missing parents.
func (p *retryFS) MkdirAll(dir string, mode os.FileMode) error {
	return p.try(dir, func() error { return p.FS.MkdirAll(dir, mode) })
}

type retryFile struct {
	pebblevfs.File
	onFull func()
}

// Write writes b. After a partial write to a full disk, it resumes with the remaining bytes.
func (f retryFile) Write(b []byte) (n int, err error) {
	err = vfs.RetryNoSpace(f.onFull, func() error {
		written, err := f.File.Write(b[n:])
		n += written
		return err
	})
	return n, err
}
