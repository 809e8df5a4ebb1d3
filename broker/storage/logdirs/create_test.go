package logdirs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// TestCreateTouchesNoFile checks that a new log exists only in memory until a background task creates its directory, and that its segment file is
// created with the first record.
func TestCreateTouchesNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := pebblevfs.NewMem()
		d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
		before := storagetest.ListAll(t, mem, "/a")
		l := mustCreate(t, d, part("t", 0))
		for i := range 20 {
			mustCreate(t, d, part("u", i))
		}
		if l.LogEnd() != 0 || l.LogStart() != 0 || l.Size() != 0 || l.SegmentCount() != 1 {
			t.Errorf("new log is not empty: offsets %d to %d, %d bytes", l.LogStart(), l.LogEnd(), l.Size())
		}
		if s, err := l.Read(0, 100, 100, true); err != nil || s.Len() != 0 {
			t.Errorf("read a new log: %d bytes, %v", s.Len(), err)
		}
		if err := errors.Join(l.Flush(), l.Roll(testNow)); err != nil {
			t.Fatal(err)
		}
		if err := d.Delete(part("u", 19)); err != nil {
			t.Fatal(err)
		}
		if after := storagetest.ListAll(t, mem, "/a"); len(after) != len(before) {
			t.Fatalf("Create touched the disk: got %v, want %v", after, before)
		}
		stop := runDirs(d)
		time.Sleep(time.Second)
		synctest.Wait()
		if n := len(storagetest.ListAll(t, mem, "/a")) - len(before); n != 20 {
			t.Errorf("got %d new directories, want 20", n)
		}
		if names := storagetest.ListAll(t, mem, "/a/t-0"); len(names) != 1 || names[0] != checkpoint.PartitionMetadata {
			t.Errorf("directory of a new log: got %v, want only partition.metadata", names)
		}
		appendN(t, l, 1, 1, 10, 0)
		if names := storagetest.ListAll(t, mem, "/a/t-0"); len(names) != 2 {
			t.Errorf("directory after the first record: got %v, want 2 files", names)
		}
		mustCreate(t, d, part("late", 0))
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		for dir, want := range map[string]string{
			"/a/t-0": ".index .log .timeindex kvorum-manifest leader-epoch-checkpoint partition.metadata", "/a/late-0": "partition.metadata",
		} {
			var kinds []string
			for _, name := range storagetest.ListAll(t, mem, dir) {
				kinds = append(kinds, strings.TrimLeft(name, "0123456789"))
			}
			slices.Sort(kinds)
			if got := strings.Join(kinds, " "); got != want {
				t.Errorf("%s has %q after a clean shutdown, want %q", dir, got, want)
			}
		}
	})
}

// TestBackgroundCreationYieldsToFirstAppends checks that the background task pauses while logs receive their first records, but not indefinitely.
func TestBackgroundCreationYieldsToFirstAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const idle, busy = 20, 3 * maxCreatePauses
		d := mustOpenDirs(t, dirsOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpMkdirAll && strings.Contains(op.Path, "idle") {
				time.Sleep(createDelay / 10)
			}
			return nil
		})), "/a"))
		for i := range idle {
			mustCreate(t, d, part("idle", i))
		}
		stop := runDirs(d)
		created := func() int { return strings.Count(strings.Join(storagetest.ListAll(t, d.o.FS, "/a"), " "), "idle") }
		time.Sleep(createDelay + time.Millisecond)
		for i := range busy {
			appendN(t, mustCreate(t, d, part("busy", i)), 1, 1, 10, 0)
			if time.Sleep(createDelay / 2); i == busy/2 && created() != 1 {
				t.Errorf("%d directories were created during the first appends, want 1", created())
			}
		}
		if created() != idle {
			t.Errorf("got %d directories after the longest pause, want %d", created(), idle)
		}
		stop()
		mustSucceed(t, d.Close(1))
	})
}

// TestNewLogsSurviveACrash simulates a crash before every write operation while two partitions are created, written, flushed and rolled. A broker
// then starts on each image and creates the partitions again, as it would from the cluster metadata. The logs must be usable and contain all flushed
// records, or all written records if only the process crashed. No directory may have records without a topic ID.
func TestNewLogsSurviveACrash(t *testing.T) {
	t.Parallel()
	mem := pebblevfs.NewCrashableMem()
	var (
		o                 Options
		appended, flushed [2]kafka.Offset
		images, torn      int
		checking          sync.Mutex // Logs are closed concurrently.
	)
	checkImages := func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite || o.FS == nil {
			return nil
		}
		checking.Lock()
		defer checking.Unlock()
		for _, percent := range []int{0, 30, 70, 100} {
			images++
			image := mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(uint64(images), 1))})
			want := flushed
			if percent == 100 {
				want = appended
			}
			crashed := o
			crashed.FS = image
			name := fmt.Sprintf("image %d before %v of %s, %d%%", images, op.Kind, op.Path, percent)
			torn += checkCreated(t, crashed, name, want)
		}
		return nil
	}
	watched := errorfs.Wrap(mem, errorfs.InjectorFunc(checkImages))
	options := dirsOptions(t, watched, "/a")
	d := mustOpenDirs(t, options)
	o = options
	steps := func(i int, l *storage.Log) {
		for round := range 4 {
			appendN(t, l, 1, 2, 100, 3)
			appended[i] = l.LogEnd()
			if round%2 == 1 {
				end := l.LogEnd()
				if err := l.Flush(); err != nil {
					t.Fatal(err)
				}
				flushed[i] = end
				d.checkpointAll(checkpoint.RecoveryPoint)
			}
			if round == 2 {
				if err := l.Roll(testNow); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	early := mustCreate(t, d, part("t", 0))
	if err := early.CreateDir(); err != nil { // as the background task would
		t.Fatal(err)
	}
	steps(0, early)
	steps(1, mustCreate(t, d, part("t", 1))) // The first append creates the directory.
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
	if images < 100 || torn < 5 {
		t.Fatalf("only %d images, of which %d had a directory without a topic ID", images, torn)
	}
	t.Logf("%d images, of which %d had a directory without a topic ID", images, torn)
}

// checkCreated starts on a crash image like a broker, and returns the number of directories that had no topic ID.
func checkCreated(t *testing.T, o Options, name string, want [2]kafka.Offset) (torn int) {
	d, err := Open(o)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	for _, s := range d.All() { // Look for strays, as Publish does.
		id, err := d.TopicIDOf(s)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if id == topicA {
			continue
		}
		torn++
		if err := d.Stray(s.Partition); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if n := storagetest.CountSuffix(storagetest.ListAll(t, o.FS, "/a"), "-stray"); n > 0 {
		t.Fatalf("%s: the crash left %d directories with records but no topic ID", name, n)
	}
	for i, end := range want {
		l, err := d.Create(part("t", i), topicA, storage.NewLogConfig(config.Layers{}, nil), kafka.DirectoryUnassigned)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if l.LogEnd() < end {
			t.Fatalf("%s: %s has log end offset %d, want at least %d", name, l.Partition(), l.LogEnd(), end)
		}
		end = l.LogEnd()
		appendN(t, l, 1, 1, 50, 9)
		if err := l.Flush(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		again := o
		again.FS = o.FS.(*pebblevfs.MemFS).CrashClone(pebblevfs.CrashCloneCfg{})
		checkFlushed(t, again, name, part("t", i), end+1)
	}
	if err := d.Close(1); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return torn
}

// checkFlushed verifies that a partition has its topic ID and its records after a power loss.
func checkFlushed(t *testing.T, o Options, name string, p kafka.TopicPartition, end kafka.Offset) {
	d, err := Open(o)
	if err != nil {
		t.Fatalf("%s, second crash: %v", name, err)
	}
	l, err := d.Get(p)
	if err != nil || l.TopicID() != topicA || l.LogEnd() != end {
		t.Fatalf("%s, second crash: %s: want log end offset %d: %v", name, p, end, err)
	}
	if err := d.Close(1); err != nil {
		t.Fatalf("%s, second crash: %v", name, err)
	}
}

// TestBlankDirectoriesAreDeleted checks that Stray deletes a directory that has neither records nor a topic ID, and keeps one that has either as a
// stray.
func TestBlankDirectoriesAreDeleted(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a")
	put := func(path, content string) {
		t.Helper()
		f, err := vfs.Create(mem, path)
		if err == nil {
			_, err = f.Write([]byte(content))
		}
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{"none-0", "torn-0", "record-0", "named-0"} {
		if err := mem.MkdirAll("/a/"+dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	put("/a/torn-0/partition.metadata", "")
	put("/a/torn-0/00000000000000000000.log", "")
	put("/a/record-0/00000000000000000000.log", string(storagetest.Records(1, 10, testNow)))
	put("/a/named-0/partition.metadata", string(checkpoint.AppendTopicID(nil, topicA)))
	d := mustOpenDirs(t, o)
	for _, s := range d.All() {
		if err := d.Stray(s.Partition); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range storagetest.ListAll(t, mem, "/a") {
		switch topic, _, _ := strings.Cut(name, "-"); topic {
		case "none", "torn":
			if !strings.HasSuffix(name, "-delete") {
				t.Errorf("%s was not marked for deletion", name)
			}
		case "record", "named":
			if !strings.HasSuffix(name, "-stray") {
				t.Errorf("%s was not kept as a stray", name)
			}
		}
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestAnEpochWithoutRecordsIsNotWritten checks that becoming leader without appending needs no fsync. The epoch is checkpointed when its first record
// is flushed.
func TestAnEpochWithoutRecordsIsNotWritten(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	l := mustCreate(t, d, part("t", 0))
	stored := func() string {
		t.Helper()
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		e, err := checkpoint.ReadEpochs(mem, l.Dir())
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(e.All())
	}
	appendN(t, l, 1, 2, 10, 3)
	if got := stored(); got != "[{3 0}]" {
		t.Errorf("after the first records: %s", got)
	}
	l.AssignEpochStart(7, l.LogEnd())
	if got := stored(); got != "[{3 0}]" || l.Epochs().Latest() != 7 {
		t.Errorf("an epoch without records was checkpointed: %s, latest epoch %d", got, l.Epochs().Latest())
	}
	appendN(t, l, 1, 2, 10, 7)
	if got := stored(); got != "[{3 0} {7 2}]" {
		t.Errorf("after the epoch's first record: %s", got)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}
