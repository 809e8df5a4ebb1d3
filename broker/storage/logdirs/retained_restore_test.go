package logdirs

import (
	"bytes"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// TestRestoreAfterTransientError checks that a restore whose rename fails returns an error and succeeds on retry. A caller that was told that there
// is no retained log would create an empty one instead. If only the fsync of the new name fails, the log is restored and its metadata file remains.
// That file must not apply to the next deletion.
func TestRestoreAfterTransientError(t *testing.T) {
	for _, c := range []struct {
		name   string
		failOp errorfs.OpKind
		back   bool
	}{{"rename", errorfs.OpRename, false}, {"fsync", errorfs.OpOpenDir, true}} {
		failing := false
		disk := errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if failing && op.Kind == c.failOp && (op.Kind == errorfs.OpRename || op.Path == "/a") {
				return syscall.EMFILE
			}
			return nil
		}))
		o := dirsOptions(t, disk, "/a")
		d, p := mustOpenDirs(t, o), part("t", 0)
		written := appendN(t, mustCreate(t, d, p), 5, 2, 50, 0)
		if err := d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		failing = true
		if was, err := d.Restore(p, topicA); was != c.back || (err == nil) != c.back {
			t.Fatalf("%s: first restore: unexpected result %t, %v", c.name, was, err)
		}
		failing = false
		if was, err := d.Restore(p, topicA); was == c.back || err != nil {
			t.Fatalf("%s: second restore: unexpected result %t, %v", c.name, was, err)
		}
		if got := storagetest.ReadAll(t, mustGet(t, d, p), 1<<20); !bytes.Equal(got, written) {
			t.Errorf("%s: got %d bytes, want %d", c.name, len(got), len(written))
		}
		if err := d.Delete(p); err != nil {
			t.Fatal(err)
		}
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		d = mustOpenDirs(t, o)
		if kept := d.Retained.List(); len(kept) != 0 {
			t.Errorf("%s: permanently deleted log is retained: %+v", c.name, kept)
		}
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTwoRetainedLogsOfAPartition simulates a disk that returns with the retained log of an earlier deletion. The newer log must be restorable, and
// the older one must be deleted.
func TestTwoRetainedLogsOfAPartition(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, mem, "/a", "/b")
	for i, dir := range o.Directories {
		name := dirName(part("t", 0), deleting, kafka.UUID{byte(i)})
		kept := RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1, PartitionEpoch: kafka.PartitionEpoch(5 - i), LeftMs: 1 << 40}
		c := closedLog{fs: mem, path: mem.PathJoin(dir.Path, name)}
		mustSucceed(t, mem.MkdirAll(c.path, 0o755), c.describe(name, retainedMetadata{RetainedLog: kept}, true))
	}
	d := mustOpenDirs(t, o)
	if kept := d.Retained.List(); len(kept) != 1 || kept[0].PartitionEpoch != 5 || len(d.deleter.pending) != 1 ||
		!strings.HasPrefix(d.deleter.pending[0].path, "/b/") {
		t.Errorf("got retained logs %+v and pending deletions %+v, want the newer log retained and the one in /b deleted", kept, d.deleter.pending)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestHeldLogsAreNotEvicted checks that a hold protects a log even if it arrives after the log was selected for eviction.
func TestHeldLogsAreNotEvicted(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	appendN(t, mustCreate(t, d, part("t", 0)), 1, 1, 50, 0)
	if err := d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	k := d.Retained.byID[retainedID{topicA, 0}]
	d.Retained.Hold(topicA)
	if d.Retained.evictOne(k) || len(d.Retained.List()) != 1 {
		t.Error("held log was evicted")
	}
	d.Retained.ReleaseHolds(d.nowMs()+holdMs, func(kafka.TopicID, kafka.PartitionID) bool { return false })
	if !d.Retained.evictOne(k) || len(d.Retained.List()) != 0 {
		t.Error("log was not evicted after the hold was released")
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// slowRetainedFS is a file system on which the description of a retained log is slow to write.
type slowRetainedFS struct{ vfs.FS }

func (s slowRetainedFS) OpenReadWrite(name string, category pebblevfs.DiskWriteCategory, opts ...pebblevfs.OpenOption) (vfs.File, error) {
	if strings.Contains(name, "-delete/") {
		time.Sleep(25 * time.Millisecond)
	}
	return s.FS.OpenReadWrite(name, category, opts...)
}

// TestManyRetainedLogs checks that retained logs are synced gradually, except for held logs, which are synced immediately.
func TestManyRetainedLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 40
		d := mustOpenDirs(t, dirsOptions(t, slowRetainedFS{pebblevfs.NewMem()}, "/a"))
		for i := range partitions {
			appendN(t, mustCreate(t, d, part("t", i)), 1, 1, 50, 0)
			if err := d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partition: kafka.PartitionID(i), Partitions: partitions}); err != nil {
				t.Fatal(err)
			}
		}
		safe := func() (n int) {
			for _, k := range d.Retained.List() {
				if k.Synced {
					n++
				}
			}
			return n
		}
		if d.Retained.Bytes() == 0 {
			t.Error("retained logs have a total size of 0")
		}
		if d.Retained.maintain(); safe() == 0 || safe() > partitions/2 {
			t.Errorf("%d of %d logs synced after the first pass, want some but at most half", safe(), partitions)
		}
		d.Retained.Hold(topicA)
		if d.Retained.maintain(); safe() != partitions {
			t.Errorf("%d of %d logs synced after the hold, want all", safe(), partitions)
		}
	})
}
