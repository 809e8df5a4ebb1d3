//go:build linux

package powerloss

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/vfs"
)

// FS is the operating system's file system with a journal of unsynced changes.
type FS struct {
	pebblevfs.FS
	killSwitch
	dir  string // journal directory
	boot string // appended to the boot ID: the number of power losses so far
	// latency is the argument of Delay.
	latency time.Duration
	// longest is the argument of Freeze, or 0 if the disk never freezes.
	longest time.Duration
	// journalOnly is set by SyncJournalOnly.
	journalOnly bool

	mu       sync.Mutex
	inodes   map[uint64]*inode
	sequence int
	pending  []change // unsynced directory changes, oldest first
	names    *os.File
}

// New returns a file system with its journal in dir, which is created if necessary. dir must be on the same device as the files, but outside their
// directories. Changes that an earlier process left unsynced remain unsynced.
func New(dir string) (*FS, error) {
	s := &FS{FS: pebblevfs.Default, dir: dir, inodes: map[uint64]*inode{}}
	for _, sub := range []string{inodesDir, savedDir, changeTimesDir} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o755); err != nil {
			return nil, err
		}
	}
	losses, err := lossesSoFar(dir)
	if err != nil {
		return nil, err
	}
	s.boot = "/" + strconv.Itoa(losses)
	held, err := filepath.Glob(filepath.Join(dir, inodesDir, "*"))
	if err != nil {
		return nil, err
	}
	for _, d := range held {
		n, id, err := loadInode(d)
		if err != nil {
			return nil, err
		}
		if n != nil {
			s.inodes[id] = n
		}
	}
	if s.pending, err = readChanges(dir); err != nil {
		return nil, err
	}
	if len(s.pending) > 0 {
		s.sequence = s.pending[len(s.pending)-1].Sequence
	}
	s.names, err = openLines(filepath.Join(dir, namesName))
	return s, err
}

// The entries of the journal directory.
const (
	inodesDir, savedDir   = "inodes", "saved"
	namesName, lossesName = "names", "losses"
	changeTimesDir        = "change-times"
)

// SyncJournalOnly makes an fsync update the journal without waiting for the real disk. Lose undoes the same changes either way, because it consults only the
// journal. Call SyncJournalOnly before using the file system.
func (s *FS) SyncJournalOnly() { s.journalOnly = true }

// syncDisk calls the real fsync, unless SyncJournalOnly was called.
func (s *FS) syncDisk(sync func() error) error {
	if s.journalOnly {
		return nil
	}
	return sync()
}

// Unwrap returns the underlying file system.
func (s *FS) Unwrap() vfs.FS { return s.FS }

// PlaceOf returns the identity of a file. The boot ID changes with every simulated power loss.
func (s *FS) PlaceOf(path string) (vfs.Place, error) {
	p, err := vfs.PlaceOf(s.FS, path)
	p.Boot += s.boot
	return p, err
}

// Create creates an empty file, replacing any existing one.
func (s *FS) Create(path string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	return s.changeAndOpen(change{Kind: made, Path: path}, path, func() (vfs.File, error) { return s.FS.Create(path, c) })
}

// Open opens a file for reading, or for syncing data written through other handles.
func (s *FS) Open(path string, o ...pebblevfs.OpenOption) (vfs.File, error) {
	f, err := s.FS.Open(path, o...)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return f, err
	}
	return s.wrap(path, f, nil)
}

// OpenReadWrite opens a file, creating it if necessary.
func (s *FS) OpenReadWrite(path string, c pebblevfs.DiskWriteCategory, o ...pebblevfs.OpenOption) (vfs.File, error) {
	if _, err := os.Lstat(path); err == nil {
		f, err := s.FS.OpenReadWrite(path, c, o...)
		return s.wrap(path, f, err)
	}
	return s.changeAndOpen(change{Kind: made, Path: path}, path, func() (vfs.File, error) { return s.FS.OpenReadWrite(path, c, o...) })
}

// ReuseForWrite renames a file and opens it.
func (s *FS) ReuseForWrite(from, to string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	if err := s.Rename(from, to); err != nil {
		return nil, err
	}
	return s.OpenReadWrite(to, c)
}

// changeAndOpen journals a directory change that also opens a file.
func (s *FS) changeAndOpen(c change, path string, open func() (vfs.File, error)) (f vfs.File, err error) {
	err = s.change(c, path, func() (err error) { f, err = open(); return err })
	return s.wrap(path, f, err)
}

// wrap returns a handle that journals writes to f.
func (s *FS) wrap(path string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &stat); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.inodes[stat.Ino]
	if n == nil {
		n = &inode{dir: filepath.Join(s.dir, inodesDir, strconv.FormatUint(stat.Ino, 10)), generation: 1}
		s.inodes[stat.Ino] = n
	}
	n.open++
	return &file{File: f, fs: s, inode: n, id: stat.Ino, path: absolute(path)}, nil
}

// file is an open file whose writes are journaled.
type file struct {
	vfs.File
	fs    *FS
	inode *inode
	id    uint64
	path  string // as of the time when the file was opened
	at    int64  // position for Read and Write
}

func (f *file) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	f.at += int64(n)
	return n, err
}

// before must precede a change to the bytes [from, to). f.inode.mu must be held.
func (f *file) before(from, to int64) error {
	if err := f.fs.countCall(); err != nil {
		return err
	}
	return f.inode.before(f.File, from, to)
}

func (f *file) Write(p []byte) (int, error) {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if err := f.before(f.at, f.at+int64(len(p))); err != nil {
		return 0, err
	}
	n, err := f.File.Write(p)
	f.at += int64(n)
	return n, err
}

func (f *file) WriteAt(p []byte, at int64) (int, error) {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if err := f.before(at, at+int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, at)
}

// Seek sets the position for Read and Write.
func (f *file) Seek(offset int64, whence int) (int64, error) {
	at, err := f.File.(io.Seeker).Seek(offset, whence)
	if err == nil {
		f.at = at
	}
	return at, err
}

// Truncate sets the file's size.
func (f *file) Truncate(size int64) error {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := f.before(size, max(size, info.Size())); err != nil {
		return err
	}
	return f.File.(interface{ Truncate(size int64) error }).Truncate(size)
}

func (f *file) Sync() error     { return f.sync(f.File.Sync) }
func (f *file) SyncData() error { return f.sync(f.File.SyncData) }

func (f *file) sync(do func() error) error {
	f.fs.waitForStall()
	if err := f.fs.countCall(); err != nil {
		return err
	}
	if err := f.fs.injectFailure(f.path); err != nil {
		return err
	}
	return f.inode.sync(f.File, func() error { return f.fs.syncDisk(do) })
}

// SyncTo guarantees nothing, like the operating system's implementation.
func (f *file) SyncTo(int64) (fullSync bool, err error) { return false, nil }

func (f *file) Close() error {
	err := f.File.Close()
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if f.inode.open--; f.inode.open > 0 {
		return err
	}
	if f.inode.clean() {
		delete(f.fs.inodes, f.id)
	}
	return errors.Join(err, f.inode.release())
}
