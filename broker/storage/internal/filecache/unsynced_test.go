package filecache

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/vfs"
)

// forgetfulFS treats write errors as Linux may: one fsync reports the error, and closing the file discards it.
type forgetfulFS struct {
	vfs.FS
	failed map[string]bool // the files whose writeback has failed
	synced []string
}

type forgetfulFile struct {
	vfs.File
	fs   *forgetfulFS
	path string
}

func (fs *forgetfulFS) OpenReadWrite(path string, category pebblevfs.DiskWriteCategory, _ ...pebblevfs.OpenOption) (vfs.File, error) {
	if err := fs.MkdirAll(fs.PathDir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := fs.FS.OpenReadWrite(path, category)
	return &forgetfulFile{File: f, fs: fs, path: path}, err
}

func (f *forgetfulFile) Truncate(int64) error { return nil }

func (f *forgetfulFile) SyncData() error {
	f.fs.synced = append(f.fs.synced, f.path)
	if f.fs.failed[f.path] {
		delete(f.fs.failed, f.path)
		return syscall.EIO
	}
	return nil
}

func (f *forgetfulFile) Close() error {
	delete(f.fs.failed, f.path)
	return f.File.Close()
}

const testLimit = 128

func newForgetfulCache() (*Cache, *forgetfulFS) {
	fs := &forgetfulFS{FS: pebblevfs.NewMem(), failed: map[string]bool{}}
	return New(fs, testLimit), fs
}

func write(h *File) error {
	_, err := h.WriteAt([]byte("record"), 0)
	return err
}

// writeFiles writes to n new files of a log directory, and returns them.
func writeFiles(t *testing.T, c *Cache, logDir string, n int) (files []*File) {
	t.Helper()
	for i := range n {
		files = append(files, c.File(fmt.Sprintf("%s/orders-%d/0.log", logDir, i)))
		if err := write(files[i]); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func TestWriteErrorSurvivesUntilTheNextSync(t *testing.T) {
	modifications := map[string]func(*File) error{"write": write, "truncation": func(h *File) error { return h.Truncate(0) }}
	for name, modify := range modifications {
		t.Run(name, func(t *testing.T) {
			c, fs := newForgetfulCache()
			h := c.File("/logs/orders-0/0.log")
			if err := modify(h); err != nil {
				t.Fatal(err)
			}
			fs.failed[h.Name()] = true
			var readers []*File
			for i := range 3 * testLimit { // The clock passes the file several times, and the cache ends up over its limit.
				readers = append(readers, c.File(fmt.Sprint("/logs/old-0/", i)))
				if _, err := readers[i].Acquire(); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := h.Acquire(); err != nil {
				t.Fatal(err)
			}
			h.Release()
			for _, r := range readers {
				r.Release()
			}
			if err := h.CloseIfIdle(); err != nil || len(fs.synced) > 0 {
				t.Fatalf("reading other files returned %v, and fsynced %q", err, fs.synced)
			}
			for range 2 {
				if err := h.Sync(); !vfs.SyncFailed(err) || !errors.Is(err, syscall.EIO) {
					t.Errorf("Sync returned %v", err)
				}
			}
		})
	}
}

func TestWritersKeepUnsyncedFilesWithinTheLimit(t *testing.T) {
	c, fs := newForgetfulCache()
	const written = 4 * testLimit
	files := writeFiles(t, c, "/logs", written)
	if want := written - maxUnsynced(testLimit); c.Open() > testLimit || len(fs.synced) != want || fs.synced[0] != files[0].Name() {
		t.Errorf("%d files are open after %d fsyncs, want at most %d after %d, starting with the oldest file", c.Open(), len(fs.synced), testLimit, want)
	}
	fs.synced = nil
	if err := write(files[written-1]); err != nil || len(fs.synced) > 0 {
		t.Errorf("another write to an unsynced file returned %v, and fsynced %q", err, fs.synced)
	}
	for i, h := range files {
		end := h.Invalidate
		if i%2 == 0 {
			end = h.Sync
		}
		if err := errors.Join(end(), h.CloseIfIdle()); err != nil {
			t.Fatal(err)
		}
	}
	if c.Open() != 0 || c.unsynced.count != 0 {
		t.Errorf("%d files are open and %d are unsynced after all were fsynced or removed", c.Open(), c.unsynced.count)
	}
}

func TestFailedFsyncOfTheOldestFileStaysInItsLogDirectory(t *testing.T) {
	c, fs := newForgetfulCache()
	oldest := writeFiles(t, c, "/failing", maxUnsynced(testLimit))[0]
	fs.failed[oldest.Name()] = true
	writeFiles(t, c, "/healthy", testLimit)
	if err := write(c.File("/failing/payments-0/0.log")); !vfs.SyncFailed(err) {
		t.Errorf("the write that exceeded the limit returned %v", err)
	}
	if err := errors.Join(oldest.CloseIfIdle(), oldest.Sync()); !vfs.SyncFailed(err) {
		t.Errorf("the owner's Sync returned %v", err)
	}
}
