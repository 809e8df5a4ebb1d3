package storage

import (
	"bytes"
	"testing"
	"testing/synctest"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TestFilesInUseStayOpen checks that files in use are not evicted, and that files above the limit are closed as soon as they are released.
func TestFilesInUseStayOpen(t *testing.T) {
	c := NewFiles(pebblevfs.NewMem(), 2)
	files := []*file{c.file("/a"), c.file("/b"), c.file("/c"), c.file("/d")}
	for i, f := range files {
		if _, err := f.acquire(); err != nil {
			t.Fatal(err)
		}
		if c.Open() != i+1 || c.OverLimit() != (i+1 > 2) {
			t.Fatalf("%d files are open, over the limit: %t", c.Open(), c.OverLimit())
		}
	}
	for _, f := range files {
		f.release()
	}
	if c.Open() != 2 || c.OverLimit() {
		t.Errorf("%d files are open while none is in use, over the limit: %t", c.Open(), c.OverLimit())
	}
	for _, f := range files { // The closed files are reopened and evict others.
		if _, err := f.acquire(); err != nil {
			t.Fatal(err)
		}
		f.release()
	}
	if c.Open() != 2 {
		t.Errorf("got %d open files, want 2", c.Open())
	}
	for _, f := range files {
		if err := f.invalidate(); err != nil {
			t.Fatal(err)
		}
	}
	if c.Open() != 0 {
		t.Errorf("got %d open files after invalidating all, want 0", c.Open())
	}
}

// TestNoDescriptor checks that reads and appends fail while the process is out of file descriptors. The directory must not fail, and both operations
// must work again once a file descriptor is available.
func TestNoDescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := &faultyFS{FS: pebblevfs.NewMem()}
		base.free.Store(minFree)
		disk := &unreadable{FS: base, suffix: ".log"}
		o := dirsOptions(t, disk, "/a")
		o.OpenFiles = 1
		reopened := make(chan *Log, 1)
		o.Reopened = func(l *Log) { reopened <- l }
		o.Failed = func(_ kafka.DirectoryID, err error) { t.Errorf("the directory failed: %v", err) }
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		l, other := mustCreate(t, d, part("t", 0)), mustCreate(t, d, part("t", 1))
		want := appendN(t, l, 3, 2, 100, 1)
		l.SetHighWatermark(6)
		appendN(t, other, 1, 1, 10, 1) // This takes the only slot in the file cache.

		disk.on.Store(true)
		if _, err := l.Read(0, 1<<20, l.LogEnd(), true); errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Errorf("read without a file descriptor: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		if err := l.Err(); err != nil {
			t.Errorf("read without a file descriptor took the log offline: %v", err)
		}
		if _, err := l.AppendLeader(records(1, 10, testNow), 1, AppendOptions{NowMs: testNow}); errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Errorf("append without a file descriptor: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		disk.on.Store(false)
		if l = <-reopened; !bytes.Equal(readAll(t, l, 1<<20), want) {
			t.Error("reopened log has different records")
		}
		appendN(t, l, 1, 1, 10, 1)
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}
