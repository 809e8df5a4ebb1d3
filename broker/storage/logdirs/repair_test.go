package logdirs

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
)

// corruptPartition creates a partition with flushed records and corrupts a batch in the middle. If closed is true, it corrupts the topic ID instead,
// so that the log cannot be opened after a restart.
func corruptPartition(t *testing.T, d *Dirs, fsys vfs.FS, closed bool) (kafka.TopicPartition, []byte) {
	t.Helper()
	p := part("ailing", 0)
	l := mustCreate(t, d, p)
	data := appendN(t, l, 6, 3, 40, 2)
	l.SetHighWatermark(18)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	d.checkpointAll("recovery-point-offset-checkpoint")
	if closed {
		mustSucceed(t, l.Close())
		storagetest.RemoveManifest(t, fsys, l.Dir())
		storagetest.Overwrite(t, fsys, "/a/ailing-0/partition.metadata", 0, 0xff)
	} else {
		corruptBatch(t, fsys, l, 7)
	}
	return p, data
}

func beginRepairCopy(t *testing.T, d *Dirs, p kafka.TopicPartition, data []byte) {
	t.Helper()
	if err := d.Moves.BeginRepair(p, topicA, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := mustFuture(t, d, p).AppendFollower(data, testNow); err != nil {
		t.Fatal(err)
	}
}

func TestReplacedLogWithACorruptManifestIsNoStray(t *testing.T) {
	o := dirsOptions(t, pebblevfs.NewMem(), "/a")
	d := mustOpenDirs(t, o)
	p, data := corruptPartition(t, d, o.FS, false)
	beginRepairCopy(t, d, p, data)
	path := "/a/ailing-0/" + sidecar.Manifest.Name
	text, err := vfs.ReadStart(o.FS, path, 1<<20)
	mustSucceed(t, err)
	storagetest.Overwrite(t, o.FS, path, int64(bytes.Index(text, []byte("topic"))), 0xff)
	_, err = d.Moves.Finish(p)
	mustSucceed(t, err, d.Close(1))
	if strays := mustOpenDirs(t, o).Strays.List(); len(strays) > 0 {
		t.Errorf("got the strays %+v", strays)
	}
}

// crashes opens each crash image like a broker and counts the resulting states. The partition must be either the corrupt log, at its full length, or
// the repaired log.
func crashes(t *testing.T, disk *vfstest.Crashing, o Options, p kafka.TopicPartition, data []byte, where kafka.DirectoryID) map[string]int {
	t.Helper()
	seen := map[string]int{}
	for i, image := range disk.Images {
		crashed := o
		crashed.FS = image
		again, err := Open(crashed)
		if err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
		adopted, err := again.Moves.Adopt(p, topicA, where)
		if err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
		l, err := again.Get(p)
		state := "damaged"
		switch {
		case errors.Is(err, ErrNoLog):
			t.Fatalf("%s: partition is missing", disk.At[i])
		case err != nil:
			if again.CorruptionIn(p) == nil {
				t.Fatalf("%s: %v, but no corruption is reported", disk.At[i], err)
			}
		case l.LogEnd() != 18 || l.TopicID() != topicA:
			t.Fatalf("%s: got log end offset %d, want 18", disk.At[i], l.LogEnd())
		case bytes.Equal(readIntact(t, l), data):
			if state = "whole"; adopted {
				state = "adopted"
			}
		}
		seen[state]++
		if again.Moves.Repairing(p) {
			if _, err := again.Moves.Future(p); err != nil {
				t.Fatalf("%s: open the repair copy: %v", disk.At[i], err)
			}
		}
		if err := again.Close(1); err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
	}
	return seen
}

// readIntact returns the batches from the log start offset up to the first corruption.
func readIntact(t *testing.T, l *storage.Log) (all []byte) {
	t.Helper()
	for at := l.LogStart(); at < l.LogEnd(); at += 3 {
		s, err := l.Read(at, 1, l.LogEnd(), true)
		if err != nil {
			return all
		}
		if all, err = s.AppendTo(all); err != nil {
			t.Fatal(err)
		}
		s.Release()
	}
	return all
}

// TestRepairSurvivesACrash simulates a power loss at every rename and removal while a corrupt log is swapped with its copy. The result must be the
// corrupt log with all its data, the repaired log, or the complete copy alone. It must never be a shorter log.
func TestRepairSurvivesACrash(t *testing.T) {
	for name, c := range map[string]struct {
		closed bool
		where  kafka.DirectoryID
	}{
		"corrupt batch":                           {false, dirA},
		"unopenable log":                          {true, dirA},
		"corrupt batch, no directory assignment":  {false, kafka.DirectoryMigrating},
		"unopenable log, no directory assignment": {true, kafka.DirectoryMigrating},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewCrashableMem()
			disk := vfstest.NewCrashing(mem)
			o := dirsOptions(t, disk, "/a")
			d := mustOpenDirs(t, o)
			p, data := corruptPartition(t, d, disk, c.closed)
			if c.closed {
				if err := d.Close(1); err != nil {
					t.Fatal(err)
				}
				d = mustOpenDirs(t, o)
				if _, err := d.Get(p); err == nil || d.CorruptionIn(p) == nil {
					t.Fatal("log with a corrupt topic ID was opened", err)
				}
			}
			disk.Images, disk.At = nil, nil
			beginRepairCopy(t, d, p, data)
			d.checkpointAll("recovery-point-offset-checkpoint")
			finish := d.Moves.Finish
			if c.closed {
				finish = d.Moves.FinishRepair
			}
			l, err := finish(p)
			if err != nil {
				t.Fatal(err)
			}
			disk.TakeImages("the end")
			if at, _ := d.DirectoryOf(p); at != dirA || !strings.HasSuffix(l.Dir(), "/a/ailing-0") || l.LogEnd() != 18 || d.Moves.Repairing(p) ||
				d.CorruptionIn(p) != nil {
				t.Fatal(at, l.Dir(), l.LogEnd(), d.CorruptionIn(p))
			}
			if got := readIntact(t, l); !bytes.Equal(got, data) {
				t.Fatal("repaired log does not match the original records")
			}
			if seen := crashes(t, disk, o, p, data, c.where); seen["damaged"] == 0 || seen["adopted"] == 0 || seen["whole"] == 0 {
				t.Fatal("not every state was seen", seen)
			}
			if err := d.Close(1); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// TestRepairCopyIsNotCheckpointed checks that the checkpoints belong to the corrupt log regardless of what happens to the copy, and that the copy
// keeps its records across a restart.
func TestRepairCopyIsNotCheckpointed(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a")
	d := mustOpenDirs(t, o)
	if d.MayNeedRepair() {
		t.Error("corruption is reported for an empty directory")
	}
	p, data := corruptPartition(t, d, mem, false)
	beginRepairCopy(t, d, p, data[:len(data)/2])
	if err := mustFuture(t, d, p).TruncateTo(3); err != nil {
		t.Fatal(err)
	}
	d.checkpointAll("recovery-point-offset-checkpoint")
	if got, err := d.readOffsets(d.dirs[0], "recovery-point-offset-checkpoint"); err != nil || got[p] != 18 {
		t.Errorf("recovery point: got %d, %v; want 18", got[p], err)
	}
	if _, err := d.Moves.FinishRepair(p); !errors.Is(err, errReadable) {
		t.Errorf("FinishRepair of an open log: got %v, want errReadable", err)
	}
	for _, clean := range []bool{true, false} {
		if clean {
			if err := d.Close(1); err != nil {
				t.Fatal(err)
			}
		} else if err := d.unlock(); err != nil {
			t.Fatal(err)
		}
		d = mustOpenDirs(t, o)
		if !d.Moves.Repairing(p) || !d.MayNeedRepair() || mustFuture(t, d, p).LogEnd() != 3 {
			t.Fatalf("clean %v: repair copy has log end offset %d, want 3", clean, mustFuture(t, d, p).LogEnd())
		}
		if l, err := d.Get(p); err != nil || l.LogEnd() != 18 { // The log must not be truncated at the corruption.
			t.Fatalf("clean %v: the corrupt log does not end at 18: %v", clean, err)
		}
	}
	if err := d.Moves.Cancel(p); err != nil || d.Moves.Repairing(p) {
		t.Fatal(err)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

func TestCheckpointDuringTheSwapKeepsTheRecoveryPointOfAShorterCopy(t *testing.T) {
	mem := pebblevfs.NewMem()
	var d *Dirs
	d = mustOpenDirs(t, dirsOptions(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && op.Path == "/a/ailing-0" {
			d.checkpointAll(checkpoint.RecoveryPoint)
		}
		return nil
	})), "/a"))
	p, data := corruptPartition(t, d, mem, false)
	beginRepairCopy(t, d, p, data[:len(data)/2])
	l, err := d.Moves.Finish(p)
	mustSucceed(t, err)
	if points, err := checkpoint.ReadOffsets(mem, "/a/"+checkpoint.RecoveryPoint); err != nil || l.LogEnd() != 9 || points[p] > 9 {
		t.Errorf("the log ends at %d, and a crash would find the recovery points %v, %v", l.LogEnd(), points, err)
	}
}

// The copy is not below the old log's recovery point until a flush coincides with the swap.
func TestFlushDuringTheSwapKeepsTheRecoveryPointOfAShorterCopy(t *testing.T) {
	mem := pebblevfs.NewMem()
	var d *Dirs
	var flushing *storage.Log
	d = mustOpenDirs(t, dirsOptions(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && op.Path == "/a/ailing-0" {
			d.checkpointAll(checkpoint.RecoveryPoint)
		} else if op.Kind == errorfs.OpRename && flushing != nil && strings.Contains(op.Path, checkpoint.Cleaner) {
			mustSucceed(t, flushing.Flush())
		}
		return nil
	})), "/a"))
	p := part("ailing", 0)
	old := mustCreate(t, d, p)
	data := appendN(t, old, 6, 3, 40, 2)
	mustSucceed(t, d.Cleaner.setCleaned(d.entry(p), 3))
	beginRepairCopy(t, d, p, data[:len(data)/2])
	flushing = old
	_, err := d.Moves.Finish(p)
	mustSucceed(t, err)
	if points, err := checkpoint.ReadOffsets(mem, "/a/"+checkpoint.RecoveryPoint); err != nil || old.RecoveryPoint() != 18 || points[p] > 9 {
		t.Errorf("the old log was flushed to %d, and a crash would find the recovery points %v, %v", old.RecoveryPoint(), points, err)
	}
}
