package logdirs

import (
	"bytes"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

// faultyFS is a file system that fails writes to the files whose path starts with below and contains part.
type faultyFS struct {
	vfs.FS
	below string
	part  string
	err   atomic.Pointer[error]
	free  atomic.Uint64
}

func (f *faultyFS) writeErr(path string) error {
	if e := f.err.Load(); e != nil && strings.HasPrefix(path, f.below) && strings.Contains(path, f.part) {
		return fmt.Errorf("write %s: %w", path, *e)
	}
	return nil
}

func (f *faultyFS) set(err error) {
	if err == nil {
		f.err.Store(nil)
		return
	}
	f.err.Store(&err)
}

func (f *faultyFS) Create(name string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.writeErr(name); err != nil {
		return nil, err
	}
	file, err := f.FS.Create(name, c)
	return &faultyFile{file, f, name}, err
}

func (f *faultyFS) OpenReadWrite(name string, c pebblevfs.DiskWriteCategory, o ...pebblevfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name, c, o...)
	if err != nil {
		return nil, err
	}
	return &faultyFile{file, f, name}, nil
}

func (f *faultyFS) GetDiskUsage(string) (pebblevfs.DiskUsage, error) {
	return pebblevfs.DiskUsage{TotalBytes: 1 << 40, UsedBytes: 1<<40 - f.free.Load(), AvailBytes: f.free.Load()}, nil
}

type faultyFile struct {
	vfs.File
	fs   *faultyFS
	name string
}

func (f *faultyFile) Write(p []byte) (int, error) {
	if err := f.fs.writeErr(f.name); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func (f *faultyFile) WriteAt(p []byte, at int64) (int, error) {
	if err := f.fs.writeErr(f.name); err != nil {
		n, _ := f.File.WriteAt(p[:len(p)/2], at) // a torn write
		return n, err
	}
	return f.File.WriteAt(p, at)
}

// TestFailedDisk checks that an I/O error in one log takes all logs of its directory offline, and none in the other directory.
func TestFailedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &faultyFS{FS: pebblevfs.NewMem(), below: "/a"}
		o := dirsOptions(t, disk, "/a", "/b")
		var failed []kafka.DirectoryID
		eventsOf(&o).failed = func(id kafka.DirectoryID, _ error) { failed = append(failed, id) }
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		onA, onA2, onB := mustCreate(t, d, part("t", 0)), (*storage.Log)(nil), mustCreate(t, d, part("t", 1))
		onA2 = mustCreate(t, d, part("t", 2))
		if !strings.HasPrefix(onA.Dir(), "/a") || !strings.HasPrefix(onB.Dir(), "/b") || !strings.HasPrefix(onA2.Dir(), "/a") {
			t.Fatal(onA.Dir(), onB.Dir(), onA2.Dir())
		}
		disk.set(syscall.EIO)
		_, err := onA.AppendLeader(storagetest.Records(1, 10, testNow), 0, storage.AppendOptions{NowMs: testNow})
		if errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Fatalf("append to a failed disk: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		synctest.Wait()
		if want := []kafka.DirectoryID{o.Directories[0].ID}; !slices.Equal(failed, want) || !slices.Equal(offlineIDs(d), want) {
			t.Fatalf("failed: %v, offline: %v", failed, offlineIDs(d))
		}
		if onA2.Err() == nil || onB.Err() != nil {
			t.Errorf("got error %v for the other log in /a and %v for the log in /b, want only the first offline", onA2.Err(), onB.Err())
		}
		if _, err := d.Create(part("t", 9), topicA, storage.LogConfig{}, o.Directories[0].ID); errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Errorf("create in the failed directory: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		appendN(t, onB, 1, 1, 10, 0)
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		if _, clean, _ := checkpoint.ReadCleanShutdown(disk, "/a"); clean {
			t.Error("the failed directory has a clean shutdown marker")
		}
		if _, clean, _ := checkpoint.ReadCleanShutdown(disk, "/b"); !clean {
			t.Error("the healthy directory has no clean shutdown marker")
		}
	})
}

// TestFullDisk checks that a log that failed to write stays offline until there is disk space, and then reopens automatically with all acknowledged
// records.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &faultyFS{FS: pebblevfs.NewMem(), below: "/a/t-0"}
		o := dirsOptions(t, disk, "/a")
		reopened := make(chan *storage.Log, 1)
		eventsOf(&o).reopened = func(l *storage.Log) { reopened <- l }
		eventsOf(&o).failed = func(_ kafka.DirectoryID, err error) { t.Errorf("the directory failed: %v", err) }
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		l := mustCreate(t, d, part("t", 0))
		want := appendN(t, l, 3, 2, 100, 1)
		l.SetHighWatermark(4)
		disk.set(syscall.ENOSPC)
		_, err := l.AppendLeader(storagetest.Records(1, 10, testNow), 1, storage.AppendOptions{NowMs: testNow})
		if errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Fatalf("append to a full disk: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		time.Sleep(10 * time.Second)
		if len(reopened) != 0 {
			t.Fatal("log was reopened while the disk was full")
		}
		disk.set(nil)
		disk.free.Store(minFree)
		again := <-reopened
		if now := mustGet(t, d, part("t", 0)); now != again || again == l {
			t.Error("Get does not return the reopened log")
		}
		if got := storagetest.ReadAll(t, again, 1<<20); !bytes.Equal(got, want) {
			t.Errorf("got %d bytes after reopening, want %d", len(got), len(want))
		}
		if hw := again.HighWatermark(); hw != 4 {
			t.Errorf("high watermark %d, want 4", hw)
		}
		appendN(t, again, 1, 1, 10, 1)
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}

// TestFailedOpenIsRetried checks that a log that failed to open is opened automatically once the cause is gone.
func TestFailedOpenIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := pebblevfs.NewMem()
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		want := appendN(t, mustCreate(t, d, part("t", 0)), 3, 2, 100, 1)
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		disk := &unreadable{FS: mem, suffix: ".log"}
		disk.on.Store(true)
		reopened := make(chan *storage.Log, 1)
		o.FS = disk
		eventsOf(&o).reopened = func(l *storage.Log) { reopened <- l }
		eventsOf(&o).failed = func(_ kafka.DirectoryID, err error) { t.Errorf("the directory failed: %v", err) }
		d = mustOpenDirs(t, o)
		stop := runDirs(d)
		for range 2 { // The second call returns the cached error.
			if _, err := d.Get(part("t", 0)); errcode.CodeOf(err) != errcode.KafkaStorageError {
				t.Fatalf("Get of a log that cannot be opened: got %v, want KAFKA_STORAGE_ERROR", err)
			}
		}
		time.Sleep(10 * time.Second)
		if disk.failures.Load() < 2 || disk.failures.Load() > 8 {
			t.Errorf("got %d attempts in 10 s, want 2 to 8", disk.failures.Load())
		}
		disk.on.Store(false)
		again := <-reopened
		if got := storagetest.ReadAll(t, again, 1<<20); !bytes.Equal(got, want) {
			t.Errorf("got %d bytes after the retry, want %d", len(got), len(want))
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}

// unreadable is a file system that fails to open the files with a given suffix.
type unreadable struct {
	vfs.FS
	suffix   string
	on       atomic.Bool
	failures atomic.Int64
}

func (f *unreadable) OpenReadWrite(name string, c pebblevfs.DiskWriteCategory, o ...pebblevfs.OpenOption) (vfs.File, error) {
	if f.on.Load() && strings.HasSuffix(name, f.suffix) {
		f.failures.Add(1)
		return nil, fmt.Errorf("open %s: %w", name, syscall.EMFILE)
	}
	return f.FS.OpenReadWrite(name, c, o...)
}

// readOnly is a file system that cannot create files below a path.
type readOnly struct {
	vfs.FS
	below string
}

func (f *readOnly) Create(name string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasPrefix(name, f.below) {
		return nil, &iofs.PathError{Op: "open", Path: name, Err: syscall.EROFS}
	}
	return f.FS.Create(name, c)
}

func (f *readOnly) Lock(name string) (io.Closer, error) {
	if strings.HasPrefix(name, f.below) {
		return nil, &iofs.PathError{Op: "open", Path: name, Err: syscall.EROFS}
	}
	return f.FS.Lock(name)
}

// TestReadOnlyDirectoryAtStartup checks that the other directories stay online, whether or not the lock file in the read-only directory can be
// opened.
func TestReadOnlyDirectoryAtStartup(t *testing.T) {
	for _, below := range []string{"/a/", "/a/" + writeProbe} {
		o := dirsOptions(t, &readOnly{pebblevfs.NewMem(), below}, "/a", "/b")
		d := mustOpenDirs(t, o)
		if want := []kafka.DirectoryID{o.Directories[1].ID}; !slices.Equal(d.Online(), want) {
			t.Errorf("%s is read-only: got online directories %v, want %v", below, d.Online(), want)
		}
		if err := d.Close(1); err != nil {
			t.Error(err)
		}
		o.Directories = o.Directories[:1]
		if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "log directory /a is not writable") {
			t.Errorf("single directory, %s is read-only: got %v, want a not-writable error", below, err)
		}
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
		reopened := make(chan *storage.Log, 1)
		eventsOf(&o).reopened = func(l *storage.Log) { reopened <- l }
		eventsOf(&o).failed = func(_ kafka.DirectoryID, err error) { t.Errorf("the directory failed: %v", err) }
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		l, other := mustCreate(t, d, part("t", 0)), mustCreate(t, d, part("t", 1))
		want := appendN(t, l, 3, 2, 100, 1)
		l.SetHighWatermark(6)
		if err := l.Flush(); err != nil { // The file cache does not close a file with unsynced writes.
			t.Fatal(err)
		}
		appendN(t, other, 1, 1, 10, 1) // This takes the only slot in the file cache.

		disk.on.Store(true)
		if _, err := l.Read(0, 1<<20, l.LogEnd(), true); errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Errorf("read without a file descriptor: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		if err := l.Err(); err != nil {
			t.Errorf("read without a file descriptor took the log offline: %v", err)
		}
		_, err := l.AppendLeader(storagetest.Records(1, 10, testNow), 1, storage.AppendOptions{NowMs: testNow})
		if errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Errorf("append without a file descriptor: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		disk.on.Store(false)
		if l = <-reopened; !bytes.Equal(storagetest.ReadAll(t, l, 1<<20), want) {
			t.Error("reopened log has different records")
		}
		appendN(t, l, 1, 1, 10, 1)
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}
