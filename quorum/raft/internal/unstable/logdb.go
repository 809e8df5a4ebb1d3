package unstable

import (
	"errors"
	"os"
	"path/filepath"
	_ "unsafe" // go:linkname

	pebblevfs "github.com/cockroachdb/pebble/vfs"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	dragonboatvfs "github.com/lni/vfs"

	"kvorum/internal/vfs"
)

// Hooks are the callbacks of the Raft log database.
type Hooks struct {
	// Wait is called as in vfs.RetryNoSpace, and Synced after each fsync of a file.
	Wait, Synced func()
	// Failed receives any other I/O error, and the operation then never returns. If it is nil, the error is passed to dragonboat.
	Failed func(error)
}

// check keeps an error from Pebble, which would panic.
func (h Hooks) check(err error) error {
	if err != nil && h.Failed != nil {
		halt(h.Failed, err)
	}
	return err
}

// write repeats an operation while the disk is full.
func (h Hooks) write(do func() error) error { return h.check(vfs.RetryNoSpace(h.Wait, do)) }

// LogDB returns a factory for dragonboat's standard Raft log database, with a sync mark and with writes that block while the disk is full. Check must
// have succeeded.
//
// The public way to wrap the file system is ExpertConfig.FS, which must be an ErrorFS. That puts dragonboat in a test mode in which it discards the
// panics of its Raft goroutine, so a failed fsync would leave the controller hanging instead of stopping it. The factory passes the ErrorFS to the
// database alone.
func LogDB(hooks Hooks) config.LogDBFactory { return logDBFactory{hooks} }

// The linker checks the name of this function, and TestSourceMatchesAssumptions checks its signature.
//
//go:linkname newDefaultLogDB github.com/lni/dragonboat/v4/internal/logdb.NewDefaultLogDB
func newDefaultLogDB(cfg config.NodeHostConfig, callback config.LogDBCallback, dirs, walDirs []string) (raftio.ILogDB, error)

type logDBFactory struct{ hooks Hooks }

// Name returns the name of dragonboat's default factory, which is recorded in the directory.
func (logDBFactory) Name() string { return "sharded-pebble" }

func (f logDBFactory) Create(cfg config.NodeHostConfig, callback config.LogDBCallback, dirs, walDirs []string) (raftio.ILogDB, error) {
	memtable := int(cfg.Expert.LogDB.KVWriteBufferSize)
	cfg.Expert.FS = dragonboatvfs.Wrap(retryFS{FS: cfg.Expert.FS, hooks: f.hooks, walSize: memtable + memtable/10}, noFaults{})
	db, err := newDefaultLogDB(cfg, callback, dirs, walDirs)
	if err != nil {
		return nil, err
	}
	l := &markedLog{ILogDB: db, hooks: f.hooks, mark: readSyncMark(cfg.NodeHostDir)}
	err = f.hooks.write(func() (err error) {
		l.file, err = os.OpenFile(filepath.Join(cfg.NodeHostDir, SyncMarkFile), os.O_WRONLY|os.O_CREATE, 0o640)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return l, nil
}

// noFaults disables the fault injection of an ErrorFS.
type noFaults struct{}

func (noFaults) MaybeError(dragonboatvfs.Op) error { return nil }

// retryFS is vfs.WithNoSpaceRetry for dragonboat's file system interface.
type retryFS struct {
	dragonboatvfs.FS
	hooks   Hooks
	walSize int // the number of bytes that Pebble would preallocate for a WAL file
}

func (r retryFS) Create(name string) (dragonboatvfs.File, error) {
	return r.open(name, func() (dragonboatvfs.File, error) { return r.FS.Create(name) })
}

func (r retryFS) ReuseForWrite(from, to string) (dragonboatvfs.File, error) {
	return r.open(to, func() (dragonboatvfs.File, error) { return r.FS.ReuseForWrite(from, to) })
}

// Open reports a missing table. Pebble opens tables on demand, also in the background, and panics if one is missing.
func (r retryFS) Open(name string, options ...dragonboatvfs.OpenOption) (dragonboatvfs.File, error) {
	f, err := r.FS.Open(name, options...)
	if errors.Is(err, os.ErrNotExist) && filepath.Ext(name) == ".sst" {
		return nil, r.hooks.check(err)
	}
	return f, err
}

func (r retryFS) OpenDir(name string) (dragonboatvfs.File, error) {
	f, err := r.FS.OpenDir(name)
	if err != nil {
		return nil, err // Dragonboat also uses it to test whether a directory exists.
	}
	return retryFile{File: f, writer: f, hooks: r.hooks}, nil
}

func (r retryFS) Link(from, to string) error {
	return r.hooks.write(func() error { return r.FS.Link(from, to) })
}

func (r retryFS) Rename(from, to string) error {
	return r.hooks.write(func() error { return r.FS.Rename(from, to) })
}

func (r retryFS) MkdirAll(dir string, mode os.FileMode) error {
	return r.hooks.write(func() error { return r.FS.MkdirAll(dir, mode) })
}

func (r retryFS) open(name string, open func() (dragonboatvfs.File, error)) (f dragonboatvfs.File, err error) {
	err = r.hooks.write(func() (err error) {
		f, err = open()
		return err
	})
	if err != nil {
		return nil, err
	}
	file := retryFile{File: f, writer: f, hooks: r.hooks}
	if filepath.Ext(name) == ".log" {
		// An ErrorFS hides the file descriptor, which Pebble needs to preallocate its WAL and to use fdatasync. Both reduce the commit latency.
		file.writer = pebblevfs.NewSyncingFile(f, pebblevfs.SyncingFileOptions{PreallocateSize: r.walSize})
	}
	return file, nil
}

type retryFile struct {
	dragonboatvfs.File
	writer pebblevfs.File // File, or an unbuffered wrapper around it
	hooks  Hooks
}

// Write writes b. After a partial write to a full disk, it resumes with the remaining bytes.
func (f retryFile) Write(b []byte) (n int, err error) {
	err = f.hooks.write(func() error {
		written, err := f.writer.Write(b[n:])
		n += written
		return err
	})
	return n, err
}

// Sync is never retried, because the data that it failed to write may be lost.
func (f retryFile) Sync() error {
	defer f.hooks.Synced()
	return f.hooks.check(f.writer.Sync())
}
