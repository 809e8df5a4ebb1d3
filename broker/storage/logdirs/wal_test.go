package logdirs

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
)

// flushingDir is a log directory with one log that has flush.messages=1, on a disk that can fail operations and lose power.
type flushingDir struct {
	*Dirs
	t      *testing.T
	mem    *pebblevfs.MemFS
	log    *storage.Log
	inject atomic.Pointer[func(errorfs.Op) error]
}

var flushed = part("flushed", 0)

func newFlushingDir(t *testing.T) *flushingDir {
	f := &flushingDir{t: t, mem: pebblevfs.NewCrashableMem()}
	f.Dirs = mustOpenDirs(t, dirsOptions(t, errorfs.Wrap(f.mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if inject := f.inject.Load(); inject != nil {
			return (*inject)(op)
		}
		return nil
	})), "/a"))
	f.create()
	return f
}

func (f *flushingDir) create() {
	f.log = mustCreate(f.t, f.Dirs, flushed)
	c := f.log.Config()
	c.FlushMessages = 1
	f.log.SetConfig(c)
}

// commit durably appends a batch and returns its bytes.
func (f *flushingDir) commit(records, size int) []byte {
	f.t.Helper()
	data := appendN(f.t, f.log, 1, records, size, 0)
	mustSucceed(f.t, f.log.CompleteFlush())
	return data
}

// failFsync makes the next fsync of a path with the given suffix fail with ENOSPC. before runs during that fsync.
func (f *flushingDir) failFsync(suffix string, before func()) {
	f.inject.Store(new(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileSync && op.Kind != errorfs.OpFileSyncData || !strings.HasSuffix(op.Path, suffix) {
			return nil
		}
		f.inject.Store(nil)
		before()
		return syscall.ENOSPC
	}))
}

// failReleases prevents the write-ahead log from opening segments for an fsync.
func (f *flushingDir) failReleases() {
	f.inject.Store(new(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, "flushed-0/00000000000000000000.log") {
			return syscall.EMFILE
		}
		return nil
	}))
}

func (f *flushingDir) wantAfterPowerLoss(want []byte) {
	f.t.Helper()
	d := mustOpenDirs(f.t, dirsOptions(f.t, f.mem.CrashClone(pebblevfs.CrashCloneCfg{}), "/a"))
	if got := storagetest.ReadAll(f.t, mustGet(f.t, d, flushed), 1<<20); !bytes.Equal(got, want) {
		f.t.Errorf("after a power loss, the log has %d bytes that differ from the %d acknowledged bytes", len(got), len(want))
	}
}

func TestCorruptWALIsSetAsideAndReportedAsALoss(t *testing.T) {
	f := newFlushingDir(t)
	want := f.commit(1, 100)
	f.commit(1, 100)
	f.commit(1, 100)
	mem := f.mem.CrashClone(pebblevfs.CrashCloneCfg{})
	storagetest.Overwrite(t, mem, "/a/kvorum-wal/"+mem.PathBase(storagetest.ListAll(t, mem, "/a/kvorum-wal")[0]), 100, 0xa5)
	o := dirsOptions(t, mem, "/a")
	var reported storage.Loss
	o.Config, o.Lost = func(string) storage.LogConfig { return f.log.Config() }, func(_ kafka.TopicPartition, loss storage.Loss) { reported = loss }
	mustSucceed(t, mustOpenDirs(t, o).unlock()) // The broker is killed before it opens the log.
	l := mustGet(t, mustOpenDirs(t, o), flushed)
	if !bytes.Equal(storagetest.ReadAll(t, l, 1<<20), want) || reported.Tail == nil || storagetest.CountSuffix(storagetest.ListAll(t, mem, "/a"), ".wal") == 0 {
		t.Errorf("got log end offset %d, loss %v and the files %v", l.LogEnd(), l.Loss(), storagetest.ListAll(t, mem, "/a"))
	}
}

func TestFailedFsyncIsNeverRetried(t *testing.T) {
	nothing := func() {}
	for name, run := range map[string]func(*flushingDir){
		"partition directory": func(f *flushingDir) {
			f.failFsync("flushed-0", nothing)
			_ = f.log.Roll(testNow)
		},
		"log directory": func(f *flushingDir) {
			f.failFsync("/a", nothing)
			_ = f.Delete(flushed)
		},
		"producer snapshot": func(f *flushingDir) {
			mustSucceed(f.t, f.log.Roll(testNow))
			f.failFsync(".snapshot", nothing)
			_ = f.log.Flush()
		},
		"log that went offline during the fsync": func(f *flushingDir) {
			appendN(f.t, f.log, 1, 1, 10, 0)
			f.failFsync(".log", func() { f.log.Fail(syscall.ENOSPC) })
			_ = f.log.Flush()
		},
		"recovery": func(f *flushingDir) {
			storagetest.Overwrite(f.t, f.mem, "/a/flushed-0/00000000000000000000.log", f.log.Size(), 0xff)
			f.log.Fail(syscall.ENOSPC)
			f.failFsync(".log", nothing)
			_, _ = f.reopen(f.partitions[flushed], f.log)
		},
		"log of a deleted topic": func(f *flushingDir) {
			mustSucceed(f.t, f.DeleteAndRetain(60_000, RetainedLog{Topic: flushed.Topic, TopicID: topicA}))
			f.failFsync(".log", nothing)
			f.Retained.sync(f.Retained.byID[retainedID{topicA, 0}], f.nowMs())
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFlushingDir(t)
			f.commit(1, 10)
			run(f)
			if f.inject.Load() != nil || len(f.Online()) > 0 {
				t.Errorf("the fsync failed: %t; online directories: %v", f.inject.Load() == nil, f.Online())
			}
		})
	}
}

// The logs of a failed directory go offline in the background, and must acknowledge nothing until then.
func TestNoFlushSucceedsInAFailedDirectory(t *testing.T) {
	f := newFlushingDir(t)
	f.commit(1, 10)
	f.commit(1, 10)
	appendN(t, f.log, 1, 1, 300<<10, 0)
	f.failFsync(".log", func() {})
	if err := f.dirs[0].wal.Drain(); err == nil {
		t.Fatal("the drain ignored a failed fsync")
	}
	if err := f.log.CompleteFlush(); err == nil || f.log.FlushedEnd() != 2 {
		t.Errorf("a second fsync of the segment returned %v, and the log is flushed up to offset %d", err, f.log.FlushedEnd())
	}
}

func TestAppendAfterTruncationInsideABatchIsFlushed(t *testing.T) {
	f := newFlushingDir(t)
	kept := f.commit(1, 10)
	f.commit(10, 10)
	mustSucceed(t, f.log.Flush(), f.log.TruncateTo(8))
	f.wantAfterPowerLoss(append(kept, f.commit(1, 10)...))
}

func TestReplayDoesNotOverwriteTheSuccessorOfAnUnreleasedLog(t *testing.T) {
	t.Run("recreated", func(t *testing.T) {
		f := newFlushingDir(t)
		f.commit(1, 10)
		f.commit(1, 10)
		f.failReleases()
		mustSucceed(t, f.Delete(flushed))
		f.inject.Store(nil)
		f.create()
		f.wantAfterPowerLoss(f.commit(3, 100))
	})
	t.Run("repaired", func(t *testing.T) {
		f := newFlushingDir(t)
		want := append(f.commit(1, 10), f.commit(1, 10)...)
		beginRepairCopy(t, f.Dirs, flushed, storagetest.Records(2, 100, testNow))
		f.failReleases()
		if _, err := f.Moves.Finish(flushed); !errors.Is(err, syscall.EMFILE) {
			t.Fatalf("got %v, want EMFILE", err)
		}
		f.wantAfterPowerLoss(want)
	})
}
