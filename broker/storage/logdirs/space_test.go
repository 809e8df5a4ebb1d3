package logdirs

import (
	"bytes"
	"log/slog"
	"math"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
)

// gauge is a 1 GiB disk whose free space the test controls.
type gauge struct{ free atomic.Int64 }

func (g *gauge) watch(t *testing.T, path string, limits diskspace.Limits) *diskspace.Disk {
	t.Helper()
	d, err := diskspace.Open(path, diskspace.Options{
		Limits: limits, Logger: slog.New(slog.DiscardHandler),
		Measure: func(string) (diskspace.Usage, error) {
			return diskspace.Usage{Free: g.free.Load(), Total: 1 << 30}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestLowDiskSpace checks that new logs avoid a disk that is low on space, and that deletions and retention on that disk do not wait for their usual
// delays.
func TestLowDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := pebblevfs.NewMem()
		o := dirsOptions(t, mem, "/a", "/b")
		var space gauge
		space.free.Store(1 << 30)
		disk := space.watch(t, "/a", diskspace.Limits{MinFree: 16 << 20})
		o.Disks = map[string]*diskspace.Disk{"/a": disk}
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		old := mustCreate(t, d, part("old", 0))
		mustCreate(t, d, part("on-b", 0))
		mustCreate(t, d, part("gone", 0))
		if !strings.HasPrefix(old.Dir(), "/a") {
			t.Fatal(old.Dir())
		}
		appendN(t, old, 1, 1, 100, 0)
		old.SetHighWatermark(1)
		time.Sleep(time.Minute) // Wait until the first retention check has run.
		kept := old.Config()
		kept.Delete, kept.RetentionBytes = true, 0
		old.SetConfig(kept)
		if err := d.Delete(part("gone", 0)); err != nil {
			t.Fatal(err)
		}
		space.free.Store(10 << 20)
		disk.Refresh()
		time.Sleep(2 * time.Second)
		if old.LogStart() != 1 {
			t.Error("retention did not run early while the disk is low on space")
		}
		for _, name := range mustList(t, mem, "/a") {
			if strings.HasSuffix(name, "-delete") {
				t.Errorf("%s was not deleted early while the disk is low on space", name)
			}
		}
		for n := range 4 {
			if l := mustCreate(t, d, part("new", n)); !strings.HasPrefix(l.Dir(), "/b") {
				t.Errorf("log was created in %s, which is low on space", l.Dir())
			}
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}

func mustList(t *testing.T, fs pebblevfs.FS, dir string) []string {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// lines collects log output and counts occurrences of a text.
type lines struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(p)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.all.String(), text)
}

// TestDiskFullForEachFileType fails the writes to one type of file at a time with ENOSPC. The directory must not fail, and the broker must log the
// condition only once a minute. Once there is space again, all acknowledged records must be present and appends must succeed, without intervention.
func TestDiskFullForEachFileType(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{
		".log", ".index", ".timeindex", ".snapshot", "leader-epoch-checkpoint", "partition.metadata",
		"recovery-point-offset-checkpoint", "replication-offset-checkpoint", "log-start-offset-checkpoint", "cleaner-offset-checkpoint",
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { fillKind(t, kind) })
		})
	}
}

func fillKind(t *testing.T, kind string) {
	fs := &faultyFS{FS: pebblevfs.NewMem(), part: kind}
	o := dirsOptions(t, fs, "/a")
	var space gauge
	var logged lines
	space.free.Store(1 << 30)
	fs.free.Store(1 << 30)
	disk := space.watch(t, "/a", diskspace.Limits{MinFree: 16 << 20})
	o.Disks, o.Logger = map[string]*diskspace.Disk{"/a": disk}, slog.New(slog.NewTextHandler(&logged, nil))
	eventsOf(&o).failed = func(_ kafka.DirectoryID, err error) { t.Errorf("the directory failed: %v", err) }
	d := mustOpenDirs(t, o)
	stop := runDirs(d)
	small := storage.NewLogConfig(config.Layers{}, nil)
	small.SegmentBytes, small.FlushMessages = 1000, math.MaxInt64
	want := map[kafka.TopicPartition][]byte{}
	write := func(p kafka.TopicPartition, epoch kafka.LeaderEpoch, times int) {
		for range times {
			l, err := d.Create(p, topicA, small, kafka.DirectoryUnassigned)
			if err != nil {
				continue
			}
			data := storagetest.Records(1, 300, testNow)
			if _, err := l.AppendLeader(data, epoch, storage.AppendOptions{NowMs: testNow}); err == nil {
				want[p] = append(want[p], data...)
				l.SetHighWatermark(l.LogEnd())
			}
		}
	}
	old, created := part("old", 0), part("made", 0) // The second is created while the disk is full.
	write(old, 0, 10)
	fs.set(syscall.ENOSPC)
	space.free.Store(0)
	for epoch := range 30 {
		for _, p := range []kafka.TopicPartition{old, created} {
			write(p, kafka.LeaderEpoch(epoch+1), 5)
			if l, err := d.Get(p); err == nil {
				_ = l.Flush() // It may fail.
			}
		}
		time.Sleep(10 * time.Second)
		disk.Refresh()
	}
	if n := logged.count("out of disk space or file descriptors"); n > 6 {
		t.Errorf("got %d log lines in 5 minutes, want at most 6", n)
	}
	fs.set(nil)
	space.free.Store(1 << 30)
	disk.Refresh()
	time.Sleep(2 * time.Minute) // A failed open is retried after at most a minute.
	for _, p := range []kafka.TopicPartition{old, created} {
		before := len(want[p])
		write(p, 100, 5)
		if len(want[p]) == before {
			t.Errorf("appends to %s still fail after space was freed", p)
		}
		if got := storagetest.ReadAll(t, mustGet(t, d, p), 1<<20); !bytes.Equal(got, want[p]) {
			t.Errorf("got %d bytes from %s, want %d", len(got), p, len(want[p]))
		}
	}
	stop()
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

func TestDiskFaultsListsLowAndFullDirectories(t *testing.T) {
	var space gauge
	disk := space.watch(t, "/a", diskspace.Limits{MinFree: 16 << 20})
	d := &Dirs{dirs: []*directory{{disk: disk}, {disk: disk}, {}}} // online, offline and unmonitored
	d.dirs[1].failure.Store(&os.ErrNotExist)
	for _, c := range []struct {
		free      int64
		low, full int
	}{{1 << 30, 0, 0}, {10 << 20, 1, 0}, {0, 0, 1}} {
		space.free.Store(c.free)
		disk.Refresh()
		if stalled, low, full := d.DiskFaults(); len(stalled) > 0 || len(low) != c.low || len(full) != c.full {
			t.Errorf("%d bytes free: got stalled %v, low %v and full %v", c.free, stalled, low, full)
		}
	}
}

func TestNeedsSpaceBeforeWritesAreRejected(t *testing.T) {
	o := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b")
	var space gauge
	space.free.Store(1 << 30)
	disk := space.watch(t, "/b", diskspace.Limits{MinFree: 16 << 20})
	o.Disks = map[string]*diskspace.Disk{"/b": disk}
	d := mustOpenDirs(t, o)
	for _, c := range []struct {
		freeMiB    int64
		maxPercent int
		want       bool
	}{{1000, 80, false}, {205, 80, false}, {204, 80, true}, {204, 99, false}, {30, 99, true}, {10, 99, true}, {1000, 80, false}} {
		space.free.Store(c.freeMiB << 20)
		if disk.Refresh(); d.NeedsSpace(c.maxPercent) != c.want {
			t.Errorf("%+v: got %v", c, !c.want)
		}
	}
	mustSucceed(t, d.Close(1))
}
