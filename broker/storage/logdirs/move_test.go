package logdirs

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

var dirA, dirB = kafka.UUID{0xd0, 1}, kafka.UUID{0xd0, 2}

// moving creates a partition in /a with flushed records, and a future log in /b that has caught up. It returns the partition and the records.
func moving(t *testing.T, d *Dirs) (kafka.TopicPartition, []byte) {
	t.Helper()
	p := part("moved", 0)
	l, err := d.Create(p, topicA, storage.NewLogConfig(config.Layers{}, nil), dirA)
	if err != nil {
		t.Fatal(err)
	}
	data := appendN(t, l, 6, 3, 40, 2)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := d.Moves.Begin(p, dirB); err != nil {
		t.Fatal(err)
	}
	fill(t, d, p)
	return p, data
}

// fill copies the records that the future log lacks.
func fill(t *testing.T, d *Dirs, p kafka.TopicPartition) {
	t.Helper()
	l, future := mustGet(t, d, p), mustFuture(t, d, p)
	for future.LogEnd() < l.LogEnd() {
		s, err := l.Read(future.LogEnd(), 100, l.LogEnd(), true)
		if err != nil {
			t.Fatal(err)
		}
		data, err := s.AppendTo(nil)
		s.Release()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := future.AppendFollower(data, testNow); err != nil {
			t.Fatal(err)
		}
	}
}

func mustFuture(t *testing.T, d *Dirs, p kafka.TopicPartition) *storage.Log {
	t.Helper()
	l, err := d.Moves.Future(p)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestMoveSurvivesACrash simulates a power loss at every rename and removal of a move between log directories. The broker must be able to start with
// all flushed records, from the old log, the new log, or a complete future log alone. There must never be two current logs.
func TestMoveSurvivesACrash(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	disk := vfstest.NewCrashing(mem)
	o := dirsOptions(t, disk, "/a", "/b")
	d := mustOpenDirs(t, o)
	p, data := moving(t, d)
	disk.Images, disk.At = nil, nil
	l := mustGet(t, d, p)
	l.SetHighWatermark(11)
	if _, err := l.Deletions().DeleteRecordsTo(4); err != nil {
		t.Fatal(err)
	}
	moved, err := d.Moves.Finish(p)
	if err != nil {
		t.Fatal(err)
	}
	if at, _ := d.DirectoryOf(p); at != dirB || !strings.HasPrefix(moved.Dir(), "/b/moved-0") || moved.HighWatermark() != 11 {
		t.Fatal(at, moved.Dir(), moved.HighWatermark())
	}
	disk.TakeImages("the end")
	seen := map[string]int{}
	for i, image := range disk.Images {
		crashed := o
		crashed.FS = image
		again, err := Open(crashed)
		if err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
		state := "old"
		if adopted, err := again.Moves.Adopt(p, topicA, dirB); err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		} else if adopted {
			state = "adopted"
		} else if at, ok := again.DirectoryOf(p); !ok {
			t.Fatalf("%s: partition is missing", disk.At[i])
		} else if at == dirB {
			state = "new"
		}
		seen[state]++
		got := mustGet(t, again, p)
		if got.LogEnd() != 18 || got.TopicID() != topicA || !bytes.HasSuffix(data, storagetest.ReadAll(t, got, 1<<20)) {
			t.Fatalf("%s, %s: log does not match, log end offset %d", disk.At[i], state, got.LogEnd())
		}
		if err := again.Close(1); err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
	}
	if seen["old"] == 0 || seen["adopted"] == 0 || seen["new"] == 0 {
		t.Fatal("not every state was seen", seen)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestMoveDescribeAndCancel covers DescribeLogDirs during a move, the errors, and cancellation.
func TestMoveDescribeAndCancel(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a", "/b")
	d := mustOpenDirs(t, o)
	p, _ := moving(t, d)
	appendN(t, mustGet(t, d, p), 1, 5, 40, 2)
	want := ReplicaState{Partition: p, SizeBytes: mustFuture(t, d, p).Size(), OffsetLag: 5, Future: true}
	if got := d.Describe()[1].Replicas; len(got) != 1 || got[0] != want {
		t.Fatalf("got replicas %+v, want %+v", got, want)
	}
	if _, err := d.DirectoryAt("/c"); errcode.CodeOf(err) != errcode.LogDirNotFound {
		t.Fatal(err)
	}
	if err := d.Moves.Begin(part(strings.Repeat("t", 249), 0), dirB); !errors.Is(err, ErrNoLog) {
		t.Fatal(err)
	}
	long := part(strings.Repeat("t", 249), 0)
	mustCreate(t, d, long)
	if err := d.Moves.Begin(long, dirB); errcode.CodeOf(err) != errcode.InvalidTopicException {
		t.Fatal(err)
	}
	if d.Cleaner.claim(mustGet(t, d, p), func() {}) {
		t.Fatal("a log that is being moved is eligible for compaction")
	}
	if err := d.Moves.Cancel(p); err != nil {
		t.Fatal(err)
	}
	if got := d.Describe()[1].Replicas; len(got) != 1 || got[0].Future || got[0].Partition != long {
		t.Fatalf("unexpected replicas after cancellation: %+v", got)
	}
	if names, err := mem.List("/b"); err != nil || !strings.Contains(strings.Join(names, " "), "-delete") {
		t.Fatal(names, err)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestMoveSurvivesRestart checks that a future log keeps its records across a clean restart, without recovery, and is removed when its partition is
// deleted.
func TestMoveSurvivesRestart(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a", "/b")
	d := mustOpenDirs(t, o)
	p, data := moving(t, d)
	if err := d.Close(7); err != nil {
		t.Fatal(err)
	}
	d = mustOpenDirs(t, o)
	if cleanEpoch(d) != 7 {
		t.Fatal("shutdown was not clean")
	}
	if at, ok := d.Moves.FutureIn(p); !ok || at.ID != dirB {
		t.Fatal(at, ok)
	}
	if got := mustFuture(t, d, p); got.LogEnd() != 18 || got.Epochs().Latest() != 2 || !bytes.Equal(storagetest.ReadAll(t, got, 1<<20), data) {
		t.Fatal("future log changed across the restart", got.LogEnd())
	}
	if adopted, err := d.Moves.Adopt(p, topicA, dirB); adopted || err != nil {
		t.Fatal("future log was adopted although a current log exists", err)
	}
	if err := d.Delete(p); err != nil {
		t.Fatal(err)
	}
	if _, ok := d.Moves.FutureIn(p); ok {
		t.Fatal("future log of a deleted partition still exists")
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
	if d = mustOpenDirs(t, o); len(d.All()) != 0 {
		t.Fatal(d.All())
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestMoveTargetFails checks that the log stays in its old directory and accepts appends if the second rename fails.
func TestMoveTargetFails(t *testing.T) {
	mem := pebblevfs.NewMem()
	failing := false
	disk := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing && op.Kind == errorfs.OpRename && strings.Contains(op.Path, "-future") {
			return errors.New("input/output error")
		}
		return nil
	}))
	o := dirsOptions(t, disk, "/a", "/b")
	d := mustOpenDirs(t, o)
	p, data := moving(t, d)
	failing = true
	l, err := d.Moves.Finish(p)
	if err == nil || l == nil || d.Online()[0] != dirA || len(d.Online()) != 1 {
		t.Fatal(l, err, d.Online())
	}
	if at, _ := d.DirectoryOf(p); at != dirA || mustGet(t, d, p) != l {
		t.Fatal("log is not in its old directory", at)
	}
	if got := storagetest.ReadAll(t, l, 1<<20); !bytes.Equal(got, data) {
		t.Fatal("records are missing")
	}
	appendN(t, l, 1, 1, 40, 3)
	if err := d.Moves.Begin(part("moved", 0), dirB); errcode.CodeOf(err) != errcode.KafkaStorageError {
		t.Fatal(err)
	}
	d.handleFailure(<-d.failures)
	if _, err := d.Moves.Future(p); !errors.Is(err, ErrNoLog) {
		t.Fatal(err)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// swapFault fails file operations of some kinds with an error, in the paths that have a prefix.
type swapFault struct {
	err    error
	prefix string
	kinds  []errorfs.OpKind
}

// TestSwapSurvivesOneFault starts a fault at each file operation of a move and of a repair. The fault strikes once, or lasts until a restart.
func TestSwapSurvivesOneFault(t *testing.T) {
	for name, fault := range map[string]swapFault{
		"no descriptors": {syscall.EMFILE, "/", []errorfs.OpKind{errorfs.OpOpen, errorfs.OpOpenDir, errorfs.OpCreate}},
		"source full":    {syscall.ENOSPC, "/a", []errorfs.OpKind{errorfs.OpRename, errorfs.OpCreate}},
		"target full":    {syscall.ENOSPC, "/b", []errorfs.OpKind{errorfs.OpRename, errorfs.OpCreate}},
		"both full":      {syscall.ENOSPC, "/", []errorfs.OpKind{errorfs.OpRename, errorfs.OpCreate}},
		"source fails":   {syscall.EIO, "/a", []errorfs.OpKind{errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpRename}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, kind := range []swapKind{{}, {repair: true}, {repair: true, resigned: true}} {
				for _, lasting := range []bool{false, true} {
					for at := int64(1); ; at++ {
						if fault.swap(t, kind, func(n int64) bool { return n == at || lasting && n > at }) < at {
							break
						}
					}
				}
			}
		})
	}
}

// swapKind tells whether a swap ends a repair instead of a move, and whether the replica has resigned before that repair.
type swapKind struct{ repair, resigned bool }

// swap fails the selected operations of Finish, and returns how many it has attempted. No record may be missing, then or after a restart.
func (f swapFault) swap(t *testing.T, kind swapKind, fails func(n int64) bool) int64 {
	t.Helper()
	var armed atomic.Bool
	var attempted atomic.Int64
	o := dirsOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if armed.Load() && slices.Contains(f.kinds, op.Kind) && strings.HasPrefix(op.Path, f.prefix) && fails(attempted.Add(1)) {
			return f.err
		}
		return nil
	})), "/a", "/b")
	d := mustOpenDirs(t, o)
	p, data := moving(t, d)
	target := dirB
	if kind.repair {
		target = dirA
		mustSucceed(t, d.Moves.Cancel(p))
		beginRepairCopy(t, d, p, data)
	}
	armed.Store(true)
	l, failure := d.Moves.Finish(p)
	armed.Store(false)
	if l != nil && l.LogEnd() != 18 {
		t.Fatalf("after %v, the current log ends at offset %d", failure, l.LogEnd())
	}
	if at, _ := d.DirectoryOf(p); at == dirA && !slices.Contains(d.Online(), dirA) {
		target = dirA // The broker assigns the replica back to a source that fails.
	}
	_ = d.Close(1)
	d = mustOpenDirs(t, o)
	for _, pending := range d.deleter.pending { // The controllers may be unreachable for longer than the deletion delay.
		mustSucceed(t, o.FS.RemoveAll(pending.path))
	}
	if kind.resigned {
		target = kafka.DirectoryLost
	}
	_, err := d.Moves.Adopt(p, topicA, target)
	mustSucceed(t, err)
	if !bytes.Equal(storagetest.ReadAll(t, mustGet(t, d, p), 1<<20), data) {
		t.Fatalf("after %v and a restart, records are missing", failure)
	}
	mustSucceed(t, d.Close(1))
	return attempted.Load()
}

// A future log replaces a missing log only if the source shows that a swap had begun.
func TestFutureLogIsNotAdoptedWithoutASwap(t *testing.T) {
	for name, lose := range map[string]func(vfs.FS) error{
		"removed":       func(fs vfs.FS) error { return fs.RemoveAll("/a/moved-0") },
		"older deleted": func(fs vfs.FS) error { return fs.Rename("/a/moved-0", "/a/"+dirName(part("moved", 0), deleting, dirA)) },
	} {
		o := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b")
		d := mustOpenDirs(t, o)
		p, _ := moving(t, d)
		mustSucceed(t, d.Close(1), lose(o.FS))
		d = mustOpenDirs(t, o)
		if adopted, err := d.Moves.Adopt(p, topicA, dirA); adopted || err != nil {
			t.Errorf("%s: adopted is %t, with the error %v", name, adopted, err)
		}
		mustSucceed(t, d.Close(1))
	}
}

func TestMoveLeavesAFullDisk(t *testing.T) {
	var full atomic.Bool
	d := mustOpenDirs(t, dirsOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind == errorfs.OpCreate && strings.HasPrefix(op.Path, "/a/") {
			return syscall.ENOSPC
		}
		return nil
	})), "/a", "/b"))
	p, _ := moving(t, d)
	full.Store(true)
	if l, err := d.Moves.Finish(p); err != nil || l.Dir() != "/b/moved-0" {
		t.Fatal(err)
	}
}

// TestPreferredDirectories checks that a preferred directory overrides the controllers' assignment once, unless it is offline, and that the number of
// preferences is limited.
func TestPreferredDirectories(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a", "/b"))
	createIn := func(name string) kafka.DirectoryID {
		t.Helper()
		if _, err := d.Create(part(name, 0), topicA, storage.NewLogConfig(config.Layers{}, nil), dirA); err != nil {
			t.Fatal(err)
		}
		at, _ := d.DirectoryOf(part(name, 0))
		return at
	}
	for i := range maxPreferred + 1 {
		if got, want := d.Prefer(part("many", i), dirB), i < maxPreferred; got != want {
			t.Fatalf("Prefer for partition %d: unexpected result %v", i, got)
		}
	}
	if !d.Prefer(part("many", 0), dirB) {
		t.Error("Prefer rejected a partition that already has a preference")
	}
	if at := createIn("many"); at != dirB {
		t.Errorf("log was created in %s, want the preferred directory", at)
	}
	if !d.Prefer(part("more", 0), dirB) {
		t.Error("preference was not removed after use")
	}
	d.diskError(d.dirs[1], errors.New("disk failed"))
	if at := createIn("more"); at != dirA {
		t.Errorf("log was created in %s, want the online directory because %s is offline", at, dirB)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestMoveKeepsGuards moves a log to another directory while a transaction is being verified with its coordinator.
func TestMoveKeepsGuards(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a", "/b"))
	p, _ := moving(t, d)
	guard, err := mustGet(t, d, p).Producers().Guard(producer.GuardRequest{Producer: 70}, testNow)
	if err != nil {
		t.Fatal(err)
	}
	l, err := d.Moves.Finish(p)
	if err != nil {
		t.Fatal(err)
	}
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(70, 0, 0, true)
	b.Add(testNow, nil, []byte("x"))
	if _, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, storage.AppendOptions{NowMs: testNow, Guard: guard}); err != nil {
		t.Errorf("append the first record of the transaction: %v", err)
	}
}

// The records are years older than the clock of this broker, so the producer must not expire when the log is opened.
func TestRetriesAreRecognizedAfterAMove(t *testing.T) {
	o := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b")
	d, p := mustOpenDirs(t, o), part("orders", 0)
	appendPipeline(t, mustCreate(t, d, p))
	mustSucceed(t, d.Moves.Begin(p, o.Directories[1].ID))
	fill(t, d, p)
	l, err := d.Moves.Finish(p)
	mustSucceed(t, err)
	checkRetriesAreRecognized(t, l)
}

func TestMoveBeforeTheDirectoryIsCreated(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a", "/b"))
	p := part("new", 0)
	_, err := d.Create(p, topicA, defaultConfig(), dirA)
	mustSucceed(t, err, d.Moves.Begin(p, dirB))
	l, err := d.Moves.Finish(p)
	if offline := offlineIDs(d); err != nil || len(offline) > 0 {
		t.Fatalf("finish the move: %v; offline directories: %v", err, offline)
	}
	appendN(t, l, 1, 1, 10, 0)
}
