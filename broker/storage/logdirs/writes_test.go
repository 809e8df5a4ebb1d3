package logdirs

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// countOps returns a file system that counts the operations of one kind on paths that contain name.
func countOps(fsys vfs.FS, kind errorfs.OpKind, name string) (vfs.FS, *atomic.Int32) {
	n := new(atomic.Int32)
	return errorfs.Wrap(fsys, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == kind && strings.Contains(op.Path, name) {
			n.Add(1)
		}
		return nil
	})), n
}

// TestTheTopicIDIsSyncedOnceBeforeTheFirstRecord covers a log that cannot leave its topic ID to the journal.
func TestTheTopicIDIsSyncedOnceBeforeTheFirstRecord(t *testing.T) {
	for _, start := range []kafka.Offset{0, 100} {
		fsys, syncs := countOps(pebblevfs.NewMem(), errorfs.OpFileSync, checkpoint.PartitionMetadata)
		d := mustOpenDirs(t, dirsOptions(t, fsys, "/a"))
		d.dirs[0].journalFailed.Store(true)
		l := mustCreate(t, d, part("t", 0))
		if start > 0 {
			if err := l.TruncateFullyAndStartAt(start); err != nil {
				t.Fatal(err)
			}
		}
		appendN(t, l, 1, 1, 10, 0)
		beforeFlush := syncs.Load()
		if err := d.Close(1); err != nil || beforeFlush != 1 || syncs.Load() != 1 {
			t.Errorf("start offset %d: %d fsyncs before the flush and %d after it, want 1 and 1 (%v)", start, beforeFlush, syncs.Load(), err)
		}
	}
}

func TestRemovingLogsRewritesTheCheckpointsAtMostOnce(t *testing.T) {
	fsys, writes := countOps(pebblevfs.NewMem(), errorfs.OpRename, checkpoint.RecoveryPoint)
	d := mustOpenDirs(t, dirsOptions(t, fsys, "/a"))
	var purged []RetainedLog
	for i := range 5 {
		l := mustCreate(t, d, part("purged", i))
		appendN(t, l, 1, 1, 10, 0)
		if err := errors.Join(l.Flush(), mustCreate(t, d, part("empty", i)).CreateDir()); err != nil {
			t.Fatal(err)
		}
		purged = append(purged, RetainedLog{Topic: "purged", TopicID: topicA, MetadataOffset: 9, Partition: kafka.PartitionID(i)})
	}
	d.refreshCheckpoints(d.dirs[0])
	writes.Store(0)
	for i := range 5 {
		if err := d.Stray(part("empty", i)); err != nil || writes.Load() != 0 {
			t.Fatalf("%d checkpoint writes for a log without records, want 0 (%v)", writes.Load(), err)
		}
	}
	d.Retained.Purge(PurgedTopic{TopicID: topicA, MetadataOffset: 10})
	if err := d.DeleteAndRetain(1000, purged...); err != nil || writes.Load() != 1 {
		t.Errorf("%d checkpoint writes for a purged topic, want 1 (%v)", writes.Load(), err)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

func TestRemovalsDoNotRetryAFailedJournalWrite(t *testing.T) {
	var full bool
	var failedWrites int
	mem := pebblevfs.NewMem()
	o := dirsOptions(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full && op.Kind.ReadOrWrite() == errorfs.OpIsWrite && strings.Contains(op.Path, sidecar.Journal.Name) {
			failedWrites++
			return syscall.ENOSPC
		}
		return nil
	})), "/a")
	d := mustOpenDirs(t, o)
	var all []kafka.TopicPartition
	for i := range 20 {
		all = append(all, part("t", i))
		appendN(t, mustCreate(t, d, all[i]), 1, 1, 10, 0)
	}
	full = true
	if err := d.Delete(all[1:]...); err != nil || failedWrites != 4 {
		t.Errorf("%d failed writes, want one for the removals and one for each of three checkpoints (%v)", failedWrites, err)
	}
	full = false
	d.syncJournals()
	if inv, err := readInventory(mem, "/a"); err != nil || len(inv.all()) != 1 {
		t.Errorf("the inventory after the retry: %+v, %v", inv, err)
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}
