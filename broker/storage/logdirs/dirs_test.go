package logdirs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

// seeded returns a deterministic source of random IDs.
func seeded(seed uint64) io.Reader {
	var key [32]byte
	key[0] = byte(seed)
	return rand.NewChaCha8(key)
}

// dirsOptions creates the given log directories in a file system and returns options for them.
func dirsOptions(t testing.TB, fsys vfs.FS, paths ...string) Options {
	t.Helper()
	o := Options{
		FS: fsys, OpenFiles: 64, RecoveryThreads: 2, ProducerExpirationMs: 86_400_000,
		Config: func(string) storage.LogConfig { return storage.NewLogConfig(config.Layers{}, nil) },
		Times:  DefaultTimes, Clock: clock.System, Random: seeded(1),
		Events: new(testEvents), Lost: func(kafka.TopicPartition, storage.Loss) {},
	}
	for i, path := range paths {
		if err := fsys.MkdirAll(path, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := vfs.SyncDir(fsys, fsys.PathDir(path)); err != nil {
			t.Fatal(err)
		}
		o.Directories = append(o.Directories, Directory{Path: path, ID: kafka.UUID{0xd0, byte(i + 1)}})
	}
	return o
}

func mustOpenDirs(t testing.TB, o Options) *Dirs {
	t.Helper()
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func part(topic string, n int) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: topic, Partition: kafka.PartitionID(n)}
}

var topicA = kafka.TopicID{0xaa}

func mustCreate(t testing.TB, d *Dirs, p kafka.TopicPartition) *storage.Log {
	t.Helper()
	l, err := d.Create(p, topicA, storage.NewLogConfig(config.Layers{}, nil), kafka.DirectoryUnassigned)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func mustGet(t testing.TB, d *Dirs, p kafka.TopicPartition) *storage.Log {
	t.Helper()
	l, err := d.Get(p)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestDirNames(t *testing.T) {
	id := kafka.UUID{1, 2, 0xff}
	long := strings.Repeat("t", 249)
	for name, want := range map[string]struct {
		p    kafka.TopicPartition
		kind dirKind
	}{
		"orders-0":     {part("orders", 0), current},
		"my-topic-12":  {part("my-topic", 12), current},
		"a.b-delete-3": {part("a.b-delete", 3), current},
		"a-2147483647": {part("a", 2147483647), current},
		"orders-0.0102ff00000000000000000000000000-delete": {part("orders", 0), deleting},
		"a.b-1.0102ff00000000000000000000000000-future":    {part("a.b", 1), future},
		"x-9.0102ff00000000000000000000000000-stray":       {part("x", 9), stray},
		"__cluster_metadata-0":                             {},
		"recovery-point-offset-checkpoint":                 {},
		"meta.properties":                                  {},
		".lock":                                            {},
		"lost+found":                                       {},
		"remote-log-index-cache":                           {},
		"-1":                                               {},
		"a-2147483648":                                     {},
		"a--1":                                             {part("a-", 1), current},
		"a-+1":                                             {},
		"a-1-delete":                                       {},
	} {
		p, kind := parseDirName(name)
		if p != want.p || kind != want.kind {
			t.Errorf("%s was parsed as %v of kind %d", name, p, kind)
		}
	}
	for _, kind := range []dirKind{current, deleting, future, stray} {
		name := dirName(part("some-topic", 7), kind, id)
		if p, k := parseDirName(name); p != part("some-topic", 7) || k != kind {
			t.Errorf("%s was parsed as %v of kind %d", name, p, k)
		}
		if n := len(dirName(part(long, 1000), kind, id)); n > maxDirName {
			t.Errorf("directory name of %d bytes exceeds the limit", n)
		}
	}
}

func TestCreateGetDelete(t *testing.T) {
	mem := vfs.FS(pebblevfs.NewCrashableMem())
	o := dirsOptions(t, mem, "/a", "/b")
	d := mustOpenDirs(t, o)
	for i := range 6 {
		mustCreate(t, d, part("t", i))
	}
	count := map[kafka.DirectoryID]int{}
	for _, s := range d.All() {
		count[s.Directory]++
		if id, err := d.TopicIDOf(s); id != topicA || err != nil {
			t.Errorf("%v has topic ID %v, %v", s, id, err)
		}
	}
	if count[o.Directories[0].ID] != 3 || count[o.Directories[1].ID] != 3 {
		t.Errorf("got distribution %v, want 3 logs per directory", count)
	}
	if l := mustCreate(t, d, part("t", 0)); l != mustGet(t, d, part("t", 0)) {
		t.Error("second Create returned a different log")
	}
	if _, err := d.Create(part("t", 0), kafka.TopicID{0xbb}, storage.LogConfig{},
		kafka.DirectoryUnassigned); errcode.CodeOf(err) != errcode.InconsistentTopicID {
		t.Errorf("Create with another topic ID: got %v, want INCONSISTENT_TOPIC_ID", err)
	}
	assigned, err := d.Create(part("u", 0), topicA, storage.NewLogConfig(config.Layers{}, nil), o.Directories[1].ID)
	if err != nil || !strings.HasPrefix(assigned.Dir(), "/b/") {
		t.Fatalf("assigned to /b: %v, %v", assigned, err)
	}
	replaced, err := d.Create(part("u", 1), topicA, storage.NewLogConfig(config.Layers{}, nil), kafka.DirectoryID{9})
	if err != nil || !strings.HasPrefix(replaced.Dir(), "/a/") {
		t.Errorf("assigned to a directory whose disk was replaced: %v, %v", replaced, err)
	}
	if _, err := d.Get(part("u", 2)); !errors.Is(err, ErrNoLog) {
		t.Errorf("Get of an unknown partition: got %v, want ErrNoLog", err)
	}
	old := mustGet(t, d, part("t", 1))
	appendN(t, old, 1, 1, 10, 0)
	appendN(t, mustGet(t, d, part("t", 2)), 1, 1, 10, 0)
	if err := errors.Join(d.Delete(part("t", 1)), d.Delete(part("t", 1)), d.Stray(part("t", 2))); err != nil {
		t.Fatal(err)
	}
	_, err = old.AppendLeader(storagetest.Records(1, 10, testNow), 0, storage.AppendOptions{NowMs: testNow})
	if code := errcode.CodeOf(err); code != errcode.KafkaStorageError && code != errcode.NotLeaderOrFollower {
		t.Errorf("append to a deleted log: %v", err)
	}
	// A recreated partition is independent of the old directory.
	if l := mustCreate(t, d, part("t", 1)); l.LogEnd() != 0 {
		t.Errorf("new log: got log end offset %d, want 0", l.LogEnd())
	}
	names := storagetest.ListAll(t, mem, "/a", "/b")
	if n := storagetest.CountSuffix(names, "-delete"); n != 1 {
		t.Errorf("%d deleted directories in %v", n, names)
	}
	if n := storagetest.CountSuffix(names, "-stray"); n != 1 {
		t.Errorf("%d stray directories in %v", n, names)
	}
	if err := d.Close(5); err != nil {
		t.Fatal(err)
	}
}

// TestCleanShutdown checks that the startup after Close trusts all files and opens no log.
func TestCleanShutdown(t *testing.T) {
	mem := vfs.FS(pebblevfs.NewCrashableMem())
	o := dirsOptions(t, mem, "/a", "/b")
	d := mustOpenDirs(t, o)
	want := map[kafka.TopicPartition][]byte{}
	for i := range 4 {
		l := mustCreate(t, d, part("t", i))
		want[part("t", i)] = appendN(t, l, 5, 2, 100, 3)
		l.SetHighWatermark(kafka.Offset(i + 1))
	}
	if err := d.Close(42); err != nil {
		t.Fatal(err)
	}
	for range 2 { // The second startup follows a run that opened no log.
		d = mustOpenDirs(t, o)
		if got := cleanEpoch(d); got != 42 {
			t.Errorf("previous broker epoch: got %d, want 42", got)
		}
		for _, e := range d.list(nil) {
			if e.log.Load() != nil {
				t.Errorf("%s was opened at startup", e.partition)
			}
		}
		if _, clean, _ := checkpoint.ReadCleanShutdown(mem, "/a"); clean {
			t.Error("clean shutdown marker was not removed")
		}
		if err := d.Close(42); err != nil {
			t.Fatal(err)
		}
	}
	d = mustOpenDirs(t, o)
	for i := range 4 {
		l := mustGet(t, d, part("t", i))
		if got := storagetest.ReadAll(t, l, 1<<20); !bytes.Equal(got, want[part("t", i)]) {
			t.Errorf("log %d has %d bytes, want %d", i, len(got), len(want[part("t", i)]))
		}
		if hw := l.HighWatermark(); hw != kafka.Offset(i+1) {
			t.Errorf("log %d has high watermark %d, want %d", i, hw, i+1)
		}
		if l.TopicID() != topicA || l.RecoveryPoint() != l.LogEnd() {
			t.Errorf("log %d: topic %v, recovery point %d", i, l.TopicID(), l.RecoveryPoint())
		}
	}
	if err := d.Close(43); err != nil {
		t.Fatal(err)
	}
}

func TestLockedDirectoryFailsOpen(t *testing.T) {
	mem := vfs.FS(pebblevfs.NewMem())
	o := dirsOptions(t, mem, "/a", "/b")
	d := mustOpenDirs(t, o)
	if _, err := Open(o); !errors.Is(err, errLocked) {
		t.Errorf("second OpenDirs: got %v, want errLocked", err)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
	d = mustOpenDirs(t, o) // Close has released the locks.
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestTornCheckpoints checks that checkpoint files torn by a power loss are ignored and do not prevent startup.
func TestTornCheckpoints(t *testing.T) {
	mem := vfs.FS(pebblevfs.NewMem())
	o := dirsOptions(t, mem, "/a")
	d := mustOpenDirs(t, o)
	appendN(t, mustCreate(t, d, part("t", 0)), 5, 1, 10, 0)
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{checkpoint.RecoveryPoint, checkpoint.LogStart, checkpoint.HighWatermark, checkpoint.Cleaner} {
		f, err := mem.Create("/a/"+name, pebblevfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write([]byte("0\n3\nt 0 ")); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	d = mustOpenDirs(t, o)
	if l := mustGet(t, d, part("t", 0)); l.LogStart() != 0 || l.LogEnd() != 5 {
		t.Errorf("got offsets %d to %d, want 0 to 5", l.LogStart(), l.LogEnd())
	}
	if err := d.Close(2); err != nil {
		t.Fatal(err)
	}
}

// TestOneDirectoryCannotBeRead checks that the other directories stay online.
func TestOneDirectoryCannotBeRead(t *testing.T) {
	mem := vfs.FS(pebblevfs.NewMem())
	o := dirsOptions(t, mem, "/a")
	failure := errors.New("disk failed")
	o.Directories = append(o.Directories, Directory{Path: "/gone", ID: kafka.UUID{7}, Err: failure})
	var reported []kafka.DirectoryID
	eventsOf(&o).failed = func(id kafka.DirectoryID, err error) {
		if !errors.Is(err, failure) {
			t.Errorf("Failed was called with unexpected error %v", err)
		}
		reported = append(reported, id)
	}
	synctest.Test(t, func(t *testing.T) {
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		synctest.Wait()
		if !slices.Equal(reported, []kafka.DirectoryID{{7}}) || !slices.Equal(offlineIDs(d), reported) || len(d.Online()) != 1 {
			t.Errorf("reported as failed %v, offline %v, online %v", reported, offlineIDs(d), d.Online())
		}
		for _, where := range []kafka.DirectoryID{kafka.DirectoryMigrating, {9}} {
			if _, err := d.Create(part("t", 0), topicA, storage.NewLogConfig(config.Layers{}, nil), where); errcode.CodeOf(err) != errcode.KafkaStorageError {
				t.Errorf("Create in directory %s, which may be the failed one: got %v, want KAFKA_STORAGE_ERROR", where, err)
			}
		}
		mustCreate(t, d, part("t", 0))
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
	o.Directories = o.Directories[1:]
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "no usable log directory") {
		t.Errorf("all directories failed: unexpected result %v", err)
	}
}

// runDirs starts the background tasks and returns a function that stops them.
func runDirs(d *Dirs) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() { d.Run(ctx) })
	return func() { cancel(); done.Wait() }
}

// TestCheckpoints checks that each checkpoint is written at its interval, and that recovery after a crash reaches at least the checkpointed offsets.
func TestCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := pebblevfs.NewCrashableMem()
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		l := mustCreate(t, d, part("t", 0))
		appendN(t, l, 10, 1, 10, 0)
		l.SetHighWatermark(7)
		if _, err := d.DeleteRecords(part("t", 0), 3); err != nil {
			t.Fatal(err)
		}
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		expect := func(name string, want kafka.Offset) {
			t.Helper()
			got, err := checkpoint.ReadOffsets(mem.CrashClone(pebblevfs.CrashCloneCfg{}), "/a/"+name)
			if err != nil || got[part("t", 0)] != want {
				t.Errorf("%s: got %v, %v; want %d", name, got, err, want)
			}
		}
		expect(checkpoint.LogStart, 3) // DeleteRecords writes the checkpoint immediately.
		time.Sleep(o.Times.HighWatermark + time.Millisecond)
		synctest.Wait()
		expect(checkpoint.HighWatermark, 7)
		expect(checkpoint.RecoveryPoint, 0)
		time.Sleep(o.Times.RecoveryPoint)
		synctest.Wait()
		expect(checkpoint.RecoveryPoint, 10)
		if err := l.TruncateTo(8); err != nil {
			t.Fatal(err)
		}
		expect(checkpoint.RecoveryPoint, 8) // The truncation wrote it before removing any bytes.
		stop()

		o.FS = mem.CrashClone(pebblevfs.CrashCloneCfg{})
		crashed := mustOpenDirs(t, o)
		c := mustGet(t, crashed, part("t", 0))
		if c.LogStart() != 3 || c.LogEnd() < 8 || c.HighWatermark() != 7 || cleanEpoch(crashed) != kafka.NoBrokerEpoch {
			t.Errorf("after a crash: start %d, end %d, high watermark %d", c.LogStart(), c.LogEnd(), c.HighWatermark())
		}
		if err := errors.Join(crashed.Close(1), d.Close(1)); err != nil {
			t.Fatal(err)
		}
	})
}

// TestDeletedDirectoriesAreRemoved checks that this process or the next one removes deleted directories after file.delete.delay.ms.
func TestDeletedDirectoriesAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.FS(pebblevfs.NewMem())
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		mustCreate(t, d, part("t", 0))
		mustCreate(t, d, part("t", 1))
		time.Sleep(time.Second) // Wait for the directories to be created.
		if err := d.Delete(part("t", 0)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(59 * time.Second)
		if n := storagetest.CountSuffix(storagetest.ListAll(t, mem, "/a"), "-delete"); n != 1 {
			t.Errorf("%d deleted directories, want 1", n)
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if n := storagetest.CountSuffix(storagetest.ListAll(t, mem, "/a"), "-delete"); n != 0 {
			t.Errorf("%d deleted directories, want 0", n)
		}
		if err := d.Delete(part("t", 1)); err != nil {
			t.Fatal(err)
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		d = mustOpenDirs(t, o)
		stop = runDirs(d)
		time.Sleep(62 * time.Second)
		synctest.Wait()
		if n := storagetest.CountSuffix(storagetest.ListAll(t, mem, "/a"), "-delete"); n != 0 {
			t.Errorf("%d deleted directories after a restart, want 0", n)
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}

// TestUncleanShutdownIsRecovered checks that Run recovers all logs after a crash, and that the next shutdown is clean.
func TestUncleanShutdownIsRecovered(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	o := dirsOptions(t, mem, "/a")
	d := mustOpenDirs(t, o)
	for i := range 8 {
		appendN(t, mustCreate(t, d, part("t", i)), 4, 1, 50, 0)
	}
	o.FS = mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		synctest.Wait()
		for _, e := range d.list(nil) {
			if l := e.log.Load(); l == nil || l.LogEnd() != 4 {
				t.Errorf("%s was not recovered", e.partition)
			}
		}
		stop()
		if err := d.Close(2); err != nil {
			t.Fatal(err)
		}
		if _, clean, _ := checkpoint.ReadCleanShutdown(o.FS, "/a"); !clean {
			t.Error("shutdown after recovery was not clean")
		}
	})
}

func TestDescribe(t *testing.T) {
	disk := &faultyFS{FS: pebblevfs.NewMem()}
	disk.free.Store(12345)
	o := dirsOptions(t, disk, "/a", "/b")
	d := mustOpenDirs(t, o)
	size := len(appendN(t, mustCreate(t, d, part("t", 0)), 4, 1, 50, 0))
	for range 2 {
		states := d.Describe()
		if len(states) != 2 || states[0].UsableBytes != 12345 || states[0].TotalBytes != 1<<40 || states[0].Err != nil {
			t.Fatalf("%+v", states)
		}
		if r := states[0].Replicas; len(r) != 1 || r[0].Partition != part("t", 0) || r[0].SizeBytes != int64(size) || r[0].OffsetLag != 0 {
			t.Errorf("%+v, want %d bytes", r, size)
		}
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		d = mustOpenDirs(t, o) // The second pass takes the size from the files.
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

func TestGroupSync(t *testing.T) {
	synctest.Test(t, testGroupSync)
}

func testGroupSync(t *testing.T) {
	var g groupSync
	var runs, failing atomic.Int32
	failure := errors.New("no")
	var work sync.WaitGroup
	for range 50 {
		work.Go(func() {
			before := runs.Load()
			err := g.do(func() error {
				runs.Add(1)
				time.Sleep(time.Millisecond)
				if failing.Load() > 0 {
					return failure
				}
				return nil
			})
			if err != nil || runs.Load() == before {
				t.Errorf("do returned without a new call to f, or with an error: %v", err)
			}
		})
	}
	work.Wait()
	if n := runs.Load(); n == 50 {
		t.Error("no callers shared a call to f")
	}
	failing.Store(1)
	if err := g.do(func() error { return failure }); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
}
