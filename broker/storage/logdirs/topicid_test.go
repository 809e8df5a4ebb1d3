package logdirs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

func TestFirstAppendsShareTheirFsyncs(t *testing.T) {
	const partitions = 200
	var syncs atomic.Int32
	o := dirsOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
			syncs.Add(1)
		}
		return nil
	})), "/a")
	o.OpenFiles = 2 * partitions // A smaller file cache would fsync the segments in order to close them.
	d := mustOpenDirs(t, o)
	for i := range 2 * partitions {
		mustCreate(t, d, part("t", i))
	}
	appendToEach := func(when string, first int) {
		t.Helper()
		var logs []*storage.Log
		for i := range partitions {
			logs = append(logs, mustCreate(t, d, part("t", first+i)))
		}
		syncs.Store(0)
		for _, l := range logs {
			appendN(t, l, 1, 1, 10, 0)
		}
		if n := syncs.Load(); n != 2 {
			t.Errorf("%s: the first appends to %d logs took %d fsyncs, want 2", when, partitions, n)
		}
	}
	appendToEach("new logs", 0)
	mustSucceed(t, d.Close(1))
	d = mustOpenDirs(t, o)
	appendToEach("empty logs after a restart", partitions)
	mustSucceed(t, d.Close(1))
}

// signedTopic returns the ID of the nth topic of a test. The IDs do not resemble each other.
func signedTopic(n byte) (id kafka.TopicID) {
	for i := range id {
		id[i] = n
	}
	return id
}

// appendSigned creates a log if necessary, and appends a record whose value is the topic ID.
func appendSigned(t *testing.T, d *Dirs, p kafka.TopicPartition, topic kafka.TopicID) *storage.Log {
	t.Helper()
	l, err := d.Create(p, topic, defaultConfig(), d.dirs[0].ID)
	mustSucceed(t, err)
	b := batch.NewBuilder(batch.Compression{})
	b.Add(testNow, nil, []byte(topic.String()))
	_, err = l.AppendLeader(b.AppendTo(nil, 0, 0), 0, storage.AppendOptions{NowMs: testNow})
	mustSucceed(t, err)
	return l
}

// signatureIn returns the value of the first record in a partition directory, or "" if there is none.
func signatureIn(fsys vfs.FS, dir string) string {
	data, _ := vfs.ReadStart(fsys, dir+"/00000000000000000000.log", 1<<20)
	if b, _, err := batch.Next(data); err == nil && b.CheckCRC() == nil {
		if it := b.Records(); it.Next() {
			return string(it.Record().Value)
		}
	}
	return ""
}

// checkSignatures starts on a crash image, and verifies that each log and stray with records has the ID of the topic that wrote them. It returns the
// number of logs whose ID only the inventory had.
func checkSignatures(t *testing.T, o Options, name string) (restored int) {
	t.Helper()
	offline := TopicIDsIn(o.FS, "/a")
	d := mustOpenDirs(t, o)
	for _, k := range d.Retained.List() {
		if _, err := d.Restore(part("restored", int(k.TopicID[0])), k.TopicID); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	for _, s := range d.All() {
		want := signatureIn(o.FS, s.Path)
		if want == "" || s.Future {
			continue
		}
		if _, ok, _ := checkpoint.ReadTopicID(o.FS, s.Path); !ok {
			restored++
		}
		if id, _, err := offline.Of(s.Partition); s.Directory == d.dirs[0].ID && id.String() != want {
			t.Fatalf("%s: an offline tool finds topic ID %s for %s, want %s (%v)", name, id, s.Path, want, err)
		}
		if id, err := d.TopicIDOf(s); id.String() != want || d.HoldsOtherTopic(s.Partition, id) {
			t.Fatalf("%s: %s has topic ID %s before it is opened, want %s (%v)", name, s.Path, id, want, err)
		}
		if s.Partition.Partition%2 == 1 { // A log that was never opened must keep its ID as a stray.
			mustSucceed(t, d.Stray(s.Partition))
			continue
		}
		l, err := d.Get(s.Partition)
		if err != nil || l.TopicID().String() != want || l.LogEnd() == 0 || len(l.Corruptions().All()) > 0 {
			t.Fatalf("%s: %s does not open with its records and topic ID %s (%v)", name, s.Path, want, err)
		}
	}
	mustSucceed(t, d.Close(1))
	// After a clean shutdown, the directory must suit Apache Kafka and earlier releases, which know only partition.metadata.
	stopped := o.FS.(*pebblevfs.MemFS).CrashClone(pebblevfs.CrashCloneCfg{})
	for _, entry := range storagetest.ListAll(t, stopped, "/a") {
		if _, kind := parseDirName(entry); kind != current && kind != stray {
			continue
		}
		if want := signatureIn(stopped, "/a/"+entry); want != "" {
			id, _ := kafka.ParseUUID(want)
			if err := checkpoint.CheckTopicID(stopped, "/a/"+entry, id); err != nil {
				t.Fatalf("%s: after a restart: %v", name, err)
			}
		}
	}
	return restored
}

// TestRecordsKeepTheirTopicIDAfterACrash simulates power losses before every write while logs that were never flushed are deleted and created again with
// another topic ID, become strays, are retained and restored, are moved, and are recovered after a kill and after a power loss.
func TestRecordsKeepTheirTopicIDAfterACrash(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	var (
		mem              = pebblevfs.NewCrashableMem()
		o                Options
		images, restored int
		checking         sync.Mutex
	)
	check := func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite || o.FS == nil {
			return nil
		}
		checking.Lock()
		defer checking.Unlock()
		for _, percent := range []int{0, 50, 70, 85, 100} {
			images++
			crashed := o
			crashed.Random = seeded(uint64(2 + images%250))
			crashed.FS = mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(uint64(images), 1))})
			restored += checkSignatures(t, crashed, fmt.Sprintf("image %d before %v of %s, %d%%", images, op.Kind, op.Path, percent))
		}
		return nil
	}
	o = dirsOptions(t, errorfs.Wrap(mem, errorfs.InjectorFunc(check)), "/a", "/b")
	d := mustOpenDirs(t, o)
	p0, p1, p2 := part("t", 0), part("t", 1), part("t", 2)
	appendSigned(t, d, p0, signedTopic(1))
	appendSigned(t, d, p1, signedTopic(1))
	mustSucceed(t, d.Delete(p0), d.Stray(p1))

	waiting, err := d.Create(p1, signedTopic(2), defaultConfig(), d.dirs[0].ID)
	mustSucceed(t, err, waiting.CreateDir())
	appendSigned(t, d, p0, signedTopic(2))
	appendSigned(t, d, p1, signedTopic(2))
	mustSucceed(t, d.DeleteAndRetain(3_600_000, RetainedLog{Topic: "t", TopicID: signedTopic(2), Partitions: 1}))
	appendSigned(t, d, p0, signedTopic(3))
	mustSucceed(t, d.CheckFiles(), d.Delete(p0))
	_, err = d.Restore(p0, signedTopic(2))
	mustSucceed(t, err)

	appendSigned(t, d, p2, signedTopic(4))
	mustSucceed(t, d.Moves.Begin(p2, d.dirs[1].ID))
	_, err = d.Moves.Finish(p2)
	mustSucceed(t, err, d.Delete(p2))
	appendSigned(t, d, p2, signedTopic(5))

	mustSucceed(t, d.unlock()) // The process is killed, and a power loss then takes one topic ID.
	mustSucceed(t, mem.Remove("/a/t-2/"+checkpoint.PartitionMetadata))
	d = mustOpenDirs(t, o)
	appendSigned(t, d, p1, signedTopic(2))
	mustSucceed(t, appendSigned(t, d, p2, signedTopic(5)).Flush(), d.CheckFiles())
	appendSigned(t, d, p0, signedTopic(2))
	mustSucceed(t, d.Close(1))
	if t.Logf("%d images, with %d topic IDs that only the inventory had", images, restored); restored < 50 {
		t.Error("too few images lack a partition.metadata")
	}
}

// TestARecordedTopicIDDoesNotApply covers the directories that a record in the inventory must not be taken to describe.
func TestARecordedTopicIDDoesNotApply(t *testing.T) {
	const metadata = "/a/t-0/" + checkpoint.PartitionMetadata
	inventory := "/a/" + sidecar.Journal.Name
	for name, c := range map[string]struct {
		change func(t *testing.T, mem *pebblevfs.MemFS, d *Dirs)
		want   kafka.TopicID
	}{
		"unchanged": {func(*testing.T, *pebblevfs.MemFS, *Dirs) {}, signedTopic(1)},
		"another program has created the topic again": {func(t *testing.T, mem *pebblevfs.MemFS, _ *Dirs) {
			mustSucceed(t, checkpoint.WriteTopicID(mem, "/a/t-0", signedTopic(2)))
		}, signedTopic(2)},
		"another program has shut down cleanly": {change: func(t *testing.T, mem *pebblevfs.MemFS, _ *Dirs) {
			mustSucceed(t, checkpoint.WriteCleanShutdown(mem, "/a", 1))
		}},
		"no segment file": {change: func(t *testing.T, mem *pebblevfs.MemFS, _ *Dirs) {
			mustSucceed(t, mem.Remove("/a/t-0/00000000000000000000.log"))
		}},
		"corrupt line": {change: func(t *testing.T, mem *pebblevfs.MemFS, _ *Dirs) {
			text, err := vfs.ReadStart(mem, inventory, 1<<20)
			mustSucceed(t, err)
			overwriteFile(t, mem, inventory, strings.ReplaceAll(string(text), signedTopic(1).String(), signedTopic(2).String()))
		}},
		"the log was deleted": {change: func(t *testing.T, mem *pebblevfs.MemFS, d *Dirs) {
			mustSucceed(t, d.Delete(part("t", 0)), mem.MkdirAll("/a/t-0", 0o755), d.sidecars(d.dirs[0]).Create("t-0/00000000000000000000.log"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			o := dirsOptions(t, mem, "/a")
			d := mustOpenDirs(t, o)
			appendSigned(t, d, part("t", 0), signedTopic(1))
			mustSucceed(t, mem.Remove(metadata))
			c.change(t, mem, d)
			mustSucceed(t, d.unlock())
			d = mustOpenDirs(t, o)
			if l, err := d.Get(part("t", 0)); err != nil || l.TopicID() != c.want {
				t.Errorf("the log does not open with topic ID %s (%v)", c.want, err)
			}
			mustSucceed(t, d.Close(1))
		})
	}
}

func TestPersistTopicIDs(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	mustCreate(t, d, part("no-directory", 0))
	appendSigned(t, d, part("t", 0), topicA)
	appendSigned(t, d, part("t", 1), topicA)
	mustSucceed(t, d.unlock(), mem.Remove("/a/t-1/"+checkpoint.PartitionMetadata), mem.MkdirAll("/a/empty-0", 0o755))
	empty, err := vfs.Create(mem, "/a/empty-0/"+checkpoint.PartitionMetadata)
	mustSucceed(t, err)
	mustSucceed(t, empty.Close())
	for i, step := range []struct {
		dryRun bool
		want   int64
	}{{true, 2}, {true, 2}, {false, 2}, {true, 0}, {false, 0}} {
		if got, err := PersistTopicIDs(mem, "/a", step.dryRun); err != nil || got != step.want {
			t.Errorf("step %d: got %d restored or removed files, %v; want %d", i, got, err, step.want)
		}
	}
	image := mem.CrashClone(pebblevfs.CrashCloneCfg{})
	mustSucceed(t, checkpoint.CheckTopicID(image, "/a/t-0", topicA), checkpoint.CheckTopicID(image, "/a/t-1", topicA))
	if inv, err := readInventory(image, "/a"); err != nil || len(inv.ids) != 0 || len(inv.all()) != 2 || inv.previous != d.dirs[0].journal.Start() {
		t.Errorf("the inventory must lose only its topic IDs: %+v, %v", inv, err)
	}
}

// TestARestoredTopicIDIsNoLoss uses the operating system's files, because the inventory compares their inode change times.
func TestARestoredTopicIDIsNoLoss(t *testing.T) {
	o := dirsOptions(t, vfs.Default, t.TempDir())
	o.Lost = func(p kafka.TopicPartition, loss storage.Loss) { t.Errorf("%s reports a loss: %+v", p, loss) }
	d := mustOpenDirs(t, o)
	l := appendSigned(t, d, part("t", 0), topicA)
	// The change time has a coarse resolution, so the test makes the recorded one differ from the change time of any new file.
	d.dirs[0].inventory.update(l.Partition(), journal.Log{Topic: topicA, ChangedNs: 1})
	mustSucceed(t, d.dirs[0].journal.Save(), l.Abandon(), d.unlock())
	mustSucceed(t, vfs.Default.Remove(l.Dir()+"/"+checkpoint.PartitionMetadata))
	d = mustOpenDirs(t, o)
	if l := mustGet(t, d, part("t", 0)); l.TopicID() != topicA || l.LogEnd() != 1 || d.Rebuilds() != 0 {
		t.Errorf("got topic ID %s, log end offset %d and %d rebuilt files", l.TopicID(), l.LogEnd(), d.Rebuilds())
	}
	mustSucceed(t, d.Close(1))
}

func TestTopicIDRecordsDoNotAccumulate(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	want := func(when string, inMemory, inFile int) {
		t.Helper()
		inv := d.dirs[0].inventory
		if n := len(TopicIDsIn(mem, "/a").recorded); len(inv.ids) != inMemory || len(inv.queued) > inMemory || n != inFile {
			t.Errorf("%s: %d records in memory (%d queued) and %d in the file, want %d and %d", when, len(inv.ids), len(inv.queued), n, inMemory, inFile)
		}
	}
	for i := range 5 {
		mustCreate(t, d, part("t", i))
	}
	mustSucceed(t, d.Delete(part("t", 0)))
	want("before the first append", 4, 0)
	l := appendSigned(t, d, part("t", 1), topicA)
	want("after the first append", 4, 4)
	mustSucceed(t, l.Flush())
	want("after a flush", 3, 3)
	mustSucceed(t, d.Stray(part("t", 2)), d.DeleteAndRetain(1000, RetainedLog{Topic: "t", TopicID: topicA, Partition: 3}))
	want("after removals", 1, 1)
	mustSucceed(t, d.Close(1), checkpoint.RemoveCleanShutdown(mem, "/a"))
	want("after a clean shutdown", 0, 0)
}

// TestFirstAppendWithAFailingInventory checks that a log fsyncs its own topic ID if the inventory cannot grow, and that a failed fsync is a disk failure.
func TestFirstAppendWithAFailingInventory(t *testing.T) {
	var failing errorfs.OpKind
	var failure error
	var failures int
	fsys, syncs := countOps(errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failure != nil && op.Kind == failing && strings.Contains(op.Path, sidecar.Journal.Name) {
			failures++
			return failure
		}
		return nil
	})), errorfs.OpFileSync, checkpoint.PartitionMetadata)
	d := mustOpenDirs(t, dirsOptions(t, fsys, "/a"))
	failing, failure = errorfs.OpFileWriteAt, syscall.ENOSPC
	appendSigned(t, d, part("t", 0), topicA)
	if failures != 1 || syncs.Load() != 1 {
		t.Errorf("on a full disk: %d failed writes and %d fsyncs of partition.metadata, want 1 and 1", failures, syncs.Load())
	}
	failure = nil
	d.syncJournals()
	if appendSigned(t, d, part("t", 1), topicA); syncs.Load() != 1 {
		t.Error("the inventory is not used again after its retry")
	}
	failing, failure = errorfs.OpFileSync, syscall.EIO
	_, err := mustCreate(t, d, part("t", 2)).AppendLeader(storagetest.Records(1, 10, testNow), 0, storage.AppendOptions{NowMs: testNow})
	if err == nil || !errors.Is(d.StartupStates()[0].Err, syscall.EIO) {
		t.Errorf("after a failed fsync: the append returns %v, and the log directory has the error %v", err, d.StartupStates()[0].Err)
	}
	_ = d.Close(1) // The directory is offline.
}
