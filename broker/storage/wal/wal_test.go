package wal

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

const logDir = "/logs"

var topicID = kafka.TopicID{1}

// fixture is a log directory with a WAL. Each of its logs has one segment, whose name is durable.
type fixture struct {
	*WAL
	t   testing.TB
	mem *pebblevfs.MemFS
	// inject decides whether an operation of the WAL fails.
	inject   atomic.Pointer[func(errorfs.Op) error]
	failures atomic.Int32
}

func newFixture(t testing.TB, logs ...string) *fixture {
	f := &fixture{t: t, mem: pebblevfs.NewCrashableMem()}
	for _, log := range logs {
		dir := logDir + "/" + log
		f.must(f.mem.MkdirAll(dir, 0o755))
		f.must(checkpoint.WriteTopicID(f.mem, dir, topicID))
		f.must(checkpoint.SyncTopicID(f.mem, dir))
		f.must(vfs.Replace(f.mem, segmentPath(f.mem, logDir, log, 0), nil))
	}
	f.must(errors.Join(vfs.SyncDir(f.mem, logDir), vfs.SyncDir(f.mem, "/")))
	fsys := errorfs.Wrap(f.mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if inject := f.inject.Load(); inject != nil {
			return (*inject)(op)
		}
		return nil
	}))
	f.WAL = New(Options{FS: fsys, Dir: logDir, Random: rand.Reader, FileBytes: 4096, Failed: func(error) { f.failures.Add(1) }})
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// failOn makes the operations of the given kinds fail on paths that contain part.
func (f *fixture) failOn(part string, err error, kinds ...errorfs.OpKind) {
	f.inject.Store(new(func(op errorfs.Op) error {
		if slices.Contains(kinds, op.Kind) && strings.Contains(op.Path, part) {
			return err
		}
		return nil
	}))
}

// add appends to a log's segment without an fsync, and offers the append to the WAL.
func (f *fixture) add(log, data string) (Commit, bool) {
	file, err := vfs.OpenReadWrite(f.mem, segmentPath(f.mem, logDir, log, 0))
	f.must(err)
	position := int64(len(f.content(f.mem, log)))
	_, err = file.WriteAt([]byte(data), position)
	f.must(errors.Join(err, file.Close()))
	return f.Add(&Entry{Log: log, TopicID: topicID, Position: position, Data: []byte(data)})
}

// commit makes an append durable through the WAL.
func (f *fixture) commit(log, data string) {
	f.t.Helper()
	c, ok := f.add(log, data)
	if !ok {
		f.t.Fatal("the WAL declined the append")
	}
	f.must(f.Sync(c))
}

func (f *fixture) content(fsys vfs.FS, log string) string {
	data, err := vfs.ReadStart(fsys, segmentPath(fsys, logDir, log, 0), math.MaxInt64)
	f.must(err)
	return string(data)
}

// powerLoss returns the disk without anything that was not fsynced.
func (f *fixture) powerLoss() *pebblevfs.MemFS { return f.mem.CrashClone(pebblevfs.CrashCloneCfg{}) }

// wantAfterPowerLoss checks the content of a log after a power loss and a replay.
func (f *fixture) wantAfterPowerLoss(log, want string) {
	f.t.Helper()
	disk := f.powerLoss()
	_, err := Replay(disk, logDir, ReplayOptions{})
	f.must(err)
	disk = disk.CrashClone(pebblevfs.CrashCloneCfg{}) // The replay itself must be durable.
	if got := f.content(disk, log); got != want {
		f.t.Errorf("%s contains %q, want %q", log, got, want)
	}
	if marks := f.marks(disk); len(marks) > 0 {
		f.t.Errorf("the replay left %v", marks)
	}
}

func (f *fixture) marks(fsys vfs.FS) []string {
	names, err := fsys.List(logDir)
	f.must(err)
	return slices.DeleteFunc(names, func(name string) bool { return !IsMark(name) })
}

// walFiles returns the paths of the WAL files, oldest first.
func (f *fixture) walFiles(fsys vfs.FS) []string {
	names, err := fsys.List(logDir + "/" + DirName)
	f.must(err)
	slices.Sort(names)
	for i := range names {
		names[i] = logDir + "/" + DirName + "/" + names[i]
	}
	return names
}

func TestOneCommitCoversAllLogs(t *testing.T) {
	f := newFixture(t, "a-0", "b-0")
	first, _ := f.add("a-0", "one")
	f.add("b-0", "two")
	last, _ := f.add("a-0", "three")
	if len(f.marks(f.mem)) > 0 {
		t.Error("Add did I/O")
	}
	f.must(errors.Join(f.Sync(first), f.Sync(last)))
	if s := f.Stats(); s.Commits != 1 || s.Entries != 3 {
		t.Errorf("got %+v, want three entries in one commit", s)
	}
	if marks := f.marks(f.powerLoss()); len(marks) != 1 {
		t.Errorf("the durable part of the mark is %v", marks)
	}
	f.wantAfterPowerLoss("a-0", "onethree")
	f.wantAfterPowerLoss("b-0", "two")
}

func TestCloseLeavesAPlainDirectory(t *testing.T) {
	f := newFixture(t, "a-0")
	f.commit("a-0", "one")
	f.must(f.Close())
	if disk := f.powerLoss(); len(f.marks(disk)) > 0 || f.content(disk, "a-0") != "one" {
		t.Errorf("the directory has the marks %v and the content %q", f.marks(disk), f.content(disk, "a-0"))
	}
}

func TestReleaseCancelsOnlyEarlierEntries(t *testing.T) {
	f := newFixture(t, "a-0", "b-0")
	f.commit("a-0", "diverged branch")
	f.commit("b-0", "other")
	f.must(f.Release("a-0", "a-0", "unknown-0"))
	f.wantAfterPowerLoss("a-0", "diverged branch")
	f.must(vfs.Replace(f.mem, segmentPath(f.mem, logDir, "a-0", 0), nil))
	f.wantAfterPowerLoss("a-0", "")
	f.commit("a-0", "new")
	f.wantAfterPowerLoss("a-0", "new")
	f.wantAfterPowerLoss("b-0", "other")
}

func TestCheckpointsReuseFiles(t *testing.T) {
	f := newFixture(t, "a-0")
	var want string
	for i := range 200 {
		data := strings.Repeat(fmt.Sprint(i%10), 100+i*7%900)
		want += data
		f.commit("a-0", data)
		if f.NeedsCheckpoint() {
			f.must(f.Checkpoint(nil))
		}
		f.wantAfterPowerLoss("a-0", want)
	}
	if files := f.walFiles(f.mem); len(files) > checkpointFiles+2 {
		t.Errorf("the WAL has %d files", len(files))
	}
}

func TestCheckpointPausesUnlessTheWALGrowsTooFast(t *testing.T) {
	for commits, want := range map[int]int{checkpointFiles: 2, unpacedFiles + 1: 0} {
		f := newFixture(t, "a-0", "b-0")
		f.commit("a-0", "one")
		for range commits {
			f.commit("b-0", strings.Repeat("x", 4000))
		}
		pauses := 0
		f.must(f.Checkpoint(func(int) { pauses++ }))
		if pauses != want {
			t.Errorf("with %d full files, the checkpoint paused %d times, want %d", commits, pauses, want)
		}
	}
}

func TestAddDeclinesAtItsLimits(t *testing.T) {
	f := newFixture(t, "a-0")
	if _, ok := f.Add(&Entry{Log: "a-0", Data: make([]byte, MaxEntryBytes+1)}); ok {
		t.Error("a large append would be written twice")
	}
	accepted := 0
	for c, ok := f.add("a-0", strings.Repeat("x", 1000)); ok; c, ok = f.add("a-0", strings.Repeat("x", 1000)) {
		f.must(f.Sync(c))
		if accepted++; accepted > maxFiles*5 {
			t.Fatal("the files grow without limit")
		}
	}
	f.must(f.Checkpoint(nil))
	f.commit("a-0", "accepted again")

	w := New(Options{FS: f.mem, Dir: logDir})
	for e, ok := (&Entry{Log: "a-0", Data: make([]byte, MaxEntryBytes)}), true; ok; _, ok = w.Add(e) {
		if len(w.queue) > 2*maxQueuedBytes {
			t.Fatal("the queue grows without limit")
		}
	}
}

func TestAFailedFsyncIsNeverRetried(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
		for name, part := range map[string]string{"commit": fileSuffix, "checkpoint": ".log"} {
			t.Run(name+" with "+cause.Error(), func(t *testing.T) {
				f := newFixture(t, "a-0")
				f.commit("a-0", "one")
				f.failOn(part, cause, errorfs.OpFileSync, errorfs.OpFileSyncData)
				c, _ := f.add("a-0", "two")
				if name == "checkpoint" && f.Checkpoint(nil) == nil || f.Sync(c) == nil {
					t.Fatal("the failure was not reported")
				}
				f.inject.Store(nil)
				for _, err := range []error{f.Sync(c), f.Checkpoint(nil), f.Release("a-0"), f.Drain(), f.Close()} {
					if err == nil || vfs.Exhausted(err) {
						t.Errorf("got %v after the failure, want a permanent error", err)
					}
				}
				if n := f.failures.Load(); n != 1 {
					t.Errorf("the owner was notified %d times", n)
				}
				f.wantAfterPowerLoss("a-0", "one")
			})
		}
	}
}

func TestAFullDiskFallsBackToTheSegments(t *testing.T) {
	f := newFixture(t, "a-0", "b-0")
	f.commit("b-0", "other")
	f.failOn(DirName, syscall.ENOSPC, errorfs.OpFileWriteAt)
	f.commit("a-0", "one")
	f.wantAfterPowerLoss("a-0", "one")
	f.wantAfterPowerLoss("b-0", "other")
	if _, ok := f.Add(&Entry{Log: "a-0"}); ok || len(f.walFiles(f.mem)) > 0 {
		t.Errorf("the WAL still uses the full disk: %v", f.walFiles(f.mem))
	}
	f.inject.Store(nil)
	f.must(f.Resume())
	f.commit("a-0", "two")
	f.wantAfterPowerLoss("a-0", "onetwo")
}

func TestRunningOutOfFileDescriptorsIsTemporary(t *testing.T) {
	f := newFixture(t, "a-0")
	f.failOn("/", syscall.EMFILE, errorfs.OpCreate, errorfs.OpOpen, errorfs.OpOpenDir)
	c, _ := f.add("a-0", "one")
	for range 2 {
		if err := f.Sync(c); !vfs.Exhausted(err) {
			t.Fatalf("got %v, want a temporary error", err)
		}
	}
	f.inject.Store(nil)
	f.must(f.Resume())
	f.must(f.Sync(c))
	f.commit("a-0", "two")
	f.wantAfterPowerLoss("a-0", "onetwo")
}

func TestConcurrentCommitsCheckpointsAndReleases(t *testing.T) {
	logs := []string{"a-0", "b-0", "c-0", "d-0"}
	f := newFixture(t, logs...)
	var writers, background sync.WaitGroup
	var done atomic.Bool
	for _, task := range []func() error{func() error { return f.Checkpoint(nil) }, func() error { return f.Release("a-0", "b-0") }} {
		background.Go(func() {
			for !done.Load() {
				if err := task(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for _, log := range logs {
		writers.Go(func() {
			for i := range 50 {
				var err error
				if c, ok := f.add(log, log); ok {
					err = f.Sync(c)
				} else {
					err = syncSegment(f.mem, segmentPath(f.mem, logDir, log, 0))
				}
				if err != nil {
					t.Error(err)
				}
				f.wantAfterPowerLoss(log, strings.Repeat(log, i+1))
			}
		})
	}
	writers.Wait()
	done.Store(true)
	background.Wait()
}

func FuzzFrames(f *testing.F) {
	s := salt{1, 2, 3, 4, 5, 6, 7, 8}
	f.Add(encodeHead(encodeAppend(nil, &Entry{Log: "a-0", Data: []byte("data")}), releaseRecord, "a-0"))
	f.Add(s[:])
	f.Fuzz(func(t *testing.T, records []byte) {
		for range frames(records, s) {
		}
		b := append(make([]byte, frameHeaderSize), records...)
		sealFrame(b, s, 7)
		if all := slices.Collect(frames(b, s)); len(all) != 1 || all[0].number != 7 || !bytes.Equal(all[0].records, records) {
			t.Fatalf("decoded %+v", all)
		}
		for rest := records; len(rest) > 0; {
			r, after, ok := decodeRecord(rest)
			if !ok {
				return
			}
			again := encodeHead(nil, r.kind, r.Log)
			if r.kind == appendRecord {
				again = encodeAppend(nil, &r.Entry)
			}
			if !bytes.Equal(again, rest[:len(rest)-len(after)]) {
				t.Fatalf("%+v does not encode to the bytes that it came from", r)
			}
			rest = after
		}
	})
}

func TestCheckpointAfterAFileCouldNotBeCreated(t *testing.T) {
	f := newFixture(t, "a-0")
	data := strings.Repeat("x", 3000) // Each commit fills a file.
	f.commit("a-0", data)
	c, _ := f.add("a-0", data)
	f.failOn("", syscall.EMFILE, errorfs.OpOpen, errorfs.OpCreate)
	if err := f.Sync(c); !vfs.Exhausted(err) {
		t.Fatalf("got %v, want EMFILE", err)
	}
	f.inject.Store(nil)
	f.must(errors.Join(f.Checkpoint(nil), f.Sync(c)))
	f.wantAfterPowerLoss("a-0", data+data)
}
