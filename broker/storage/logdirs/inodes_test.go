package logdirs

import (
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/diskspace"
)

// inodes is a file system that can create only a limited number of directories.
type inodes struct {
	pebblevfs.FS
	free atomic.Int64
}

func (f *inodes) MkdirAll(dir string, mode os.FileMode) error {
	if f.free.Add(-1) < 0 {
		f.free.Add(1)
		return syscall.ENOSPC
	}
	return f.FS.MkdirAll(dir, mode)
}

// GetDiskUsage reports plenty of free bytes.
func (f *inodes) GetDiskUsage(string) (pebblevfs.DiskUsage, error) {
	return pebblevfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 30}, nil
}

// TestDiskWithoutInodes checks that new logs do not use the last inodes, that their directories are created once inodes are available, and that the
// broker logs about one line per minute.
func TestDiskWithoutInodes(t *testing.T) {
	t.Parallel()
	for name, counted := range map[string]int64{"inode count reported by the file system": 3200, "hidden quota": 0} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { runOutOfInodes(t, counted) }) })
	}
}

func runOutOfInodes(t *testing.T, counted int64) {
	fs := &inodes{FS: pebblevfs.NewMem()}
	fs.free.Store(1000)
	o := dirsOptions(t, fs, "/a")
	var logged lines
	logger := slog.New(slog.NewTextHandler(&logged, nil))
	disk, err := diskspace.Open("/a", diskspace.Options{
		Limits: diskspace.Limits{MinFree: 16 << 20}, Logger: logger,
		Measure: func(string) (diskspace.Usage, error) {
			return diskspace.Usage{Free: 1 << 30, Total: 1 << 30, FreeFiles: fs.free.Load(), Files: counted}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	o.Disks, o.Logger = map[string]*diskspace.Disk{"/a": disk}, logger
	d := mustOpenDirs(t, o)
	stop := runDirs(d)
	fs.free.Store(150)
	for n := range 300 {
		mustCreate(t, d, part("many", n))
	}
	time.Sleep(5 * time.Minute)
	if left := fs.free.Load(); counted > 0 && left < 90 || counted == 0 && left != 0 {
		t.Errorf("unexpected number of free inodes: %d", left)
	}
	if n := logged.count("\n"); n > 15 {
		t.Errorf("got %d log lines in 5 minutes, want at most 15:\n%.3000s", n, logged.all.String())
	}
	fs.free.Store(1000)
	disk.Refresh()
	time.Sleep(2 * time.Minute)
	if n := len(mustList(t, fs, "/a")); n < 300 {
		t.Errorf("only %d of 300 logs were created after inodes became available", n)
	}
	appendN(t, mustGet(t, d, part("many", 299)), 1, 1, 10, 0)
	stop()
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestRemoveDeleted checks that a startup on a full disk removes the deleted directories and nothing else.
func TestRemoveDeleted(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	for _, topic := range []string{"kept", "gone"} {
		appendN(t, mustCreate(t, d, part(topic, 0)), 1, 1, 10, 0)
	}
	if err := d.Delete(part("gone", 0)); err != nil {
		t.Fatal(err)
	}
	if err := RemoveDeleted(mem, "/a", slog.New(slog.DiscardHandler)); err == nil {
		t.Error("RemoveDeleted succeeded while a broker has the directory open")
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
	if err := RemoveDeleted(mem, "/a", slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if names := strings.Join(mustList(t, mem, "/a"), " "); strings.Contains(names, "gone") || !strings.Contains(names, "kept-0") {
		t.Errorf("got directories %s, want kept-0 and no deleted directory", names)
	}
	d = mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	if got := mustGet(t, d, part("kept", 0)).LogEnd(); got != 1 {
		t.Errorf("remaining log: got log end offset %d, want 1", got)
	}
}
