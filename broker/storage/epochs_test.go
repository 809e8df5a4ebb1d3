package storage

import (
	"errors"
	"slices"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// TestEpochsOfATruncatedTail covers a leader epoch checkpoint that is stale after a truncation. After a crash, the epochs past the recovery point
// must come from the batches, even if the file has a higher epoch for records that were truncated and replaced by records of an earlier epoch. A log
// that trusted the file would make its followers truncate endlessly.
func TestEpochsOfATruncatedTail(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := testOptions(t, mem, "/data/orders-3")
	ownerOf(&o).lower = func(to kafka.Offset) error { o.RecoveryPoint = to; return nil }
	l := mustOpen(t, o)
	appendN(t, l, 5, 1, 100, 6)
	appendN(t, l, 1, 1, 100, 7)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := l.TruncateTo(5); err != nil {
		t.Fatal(err)
	}
	for at := range kafka.Offset(3) {
		appendAs(t, l, 5+at, 6)
	}
	if o.RecoveryPoint != 5 {
		t.Fatalf("checkpointed recovery point: got %d, want 5", o.RecoveryPoint)
	}
	o.Files = NewFiles(mem, 8) // Simulate a process crash.
	l = mustOpen(t, o)
	if epoch, end := l.epochs.End(6); epoch != 6 || end != 8 || l.epochs.Latest() != 6 || l.LogEnd() != 8 {
		t.Errorf("got epoch %d with end offset %d, latest epoch %d, log end offset %d; want 6, 8, 6, 8", epoch, end, l.epochs.Latest(), l.LogEnd())
	}
}

// TestEpochsOfACompactedTail checks that an epoch keeps its checkpointed start offset if compaction removed its first records, even past the recovery
// point. Otherwise a follower with more records of the previous epoch would not truncate them.
func TestEpochsOfACompactedTail(t *testing.T) {
	for name, c := range map[string]struct {
		segmentBytes int64
		// removed are the epochs that start in the gap from offset 5 to 9, which a batch of epoch 8 follows.
		removed []kafka.EpochStart
	}{
		"in one segment":       {1 << 20, []kafka.EpochStart{{Epoch: 8, Start: 5}}},
		"between two segments": {200, []kafka.EpochStart{{Epoch: 8, Start: 5}}},
		"with a whole epoch":   {1 << 20, []kafka.EpochStart{{Epoch: 7, Start: 5}, {Epoch: 8, Start: 7}}},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			o := testOptions(t, mem, "/data/orders-3")
			o.Config.SegmentBytes = c.segmentBytes
			l := mustOpen(t, o)
			appendN(t, l, 5, 1, 100, 6)
			for _, e := range c.removed {
				l.AssignEpochStart(e.Epoch, e.Start)
			}
			appendAs(t, l, 9, 8)
			if err := l.Flush(); err != nil { // The recovery point checkpoint is not written yet.
				t.Fatal(err)
			}
			o.Files = NewFiles(mem, 8) // Simulate a process crash.
			want := append([]kafka.EpochStart{{Epoch: 6}}, c.removed...)
			if got := mustOpen(t, o).epochs.Recent(); !slices.Equal(got, want) {
				t.Errorf("got epochs %v, want %v", got, want)
			}
		})
	}
}

// TestEpochsOfAFetchedGap checks that the epoch of truncated records does not return after a crash because the leader's log had a gap in their place.
func TestEpochsOfAFetchedGap(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := testOptions(t, mem, "/data/orders-3")
	l := mustOpen(t, o)
	appendN(t, l, 5, 1, 100, 6)
	appendN(t, l, 1, 1, 100, 7)
	fetched := stampedBatch(t, 9, 8)
	if err := errors.Join(l.Flush(), l.TruncateTo(5), l.deletions.RecordLateEpochStart(fetched, 10)); err != nil {
		t.Fatal(err)
	}
	appendAs(t, l, 9, 8)
	o.Files = NewFiles(mem, 8) // Simulate a process crash.
	if got, want := mustOpen(t, o).epochs.Recent(), []kafka.EpochStart{{Epoch: 6}, {Epoch: 8, Start: 9}}; !slices.Equal(got, want) {
		t.Errorf("got epochs %v, want %v", got, want)
	}
}

// TestEpochThatStartsInADeletedSegment checks that recovery keeps an epoch whose first records were removed by both retention and compaction.
func TestEpochThatStartsInADeletedSegment(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := testOptions(t, mem, "/data/orders-3")
	l := mustOpen(t, o)
	if err := l.TruncateFullyAndStartAt(6); err != nil {
		t.Fatal(err)
	}
	appendAs(t, l, 9, 8)
	stored := new(checkpoint.Epochs)
	stored.Assign(6, 0)
	stored.Assign(8, 5)
	if err := l.epochs.write(stored); err != nil {
		t.Fatal(err)
	}
	o.Files = NewFiles(mem, 8) // Simulate a process crash.
	if got, want := mustOpen(t, o).epochs.Recent(), []kafka.EpochStart{{Epoch: 8, Start: 6}}; !slices.Equal(got, want) {
		t.Errorf("got epochs %v, want %v", got, want)
	}
}

// TestLostEpochCheckpointIsRebuilt checks that a log rebuilds its epochs, durably distrusts the ones that follow a gap, and keeps its corrupt batches.
func TestLostEpochCheckpointIsRebuilt(t *testing.T) {
	for name, lose := range map[string]func(fs vfs.FS, path string) error{
		"missing": vfs.FS.Remove,
		"corrupt": func(fs vfs.FS, path string) error { return vfs.Replace(fs, path, []byte("garbage")) },
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			o := testOptions(t, mem, "/data/orders-3")
			l := mustOpen(t, o)
			appendN(t, l, 5, 1, 100, 6)
			l.AssignEpochStart(8, 5)
			appendAs(t, l, 9, 8)
			appendAs(t, l, 10, 8)
			l.SetHighWatermark(11)
			if _, err := l.deletions.DeleteRecordsTo(2); err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(l.Close(), lose(mem, l.dir.At(checkpoint.EpochsFile))); err != nil {
				t.Fatal(err)
			}
			storagetest.Overwrite(t, mem, l.active().log.Name(), 100, []byte("damage")...)
			o.Clean, o.RecoveryPoint = true, 11
			for range 2 {
				l = mustOpen(t, o)
				wantStart(t, l, 2, 2)
				epochs, late := l.epochs.Recent(), l.deletions.Note().LateEpochStart
				if err := l.Close(); err != nil || !slices.Equal(epochs, []kafka.EpochStart{{Epoch: 6, Start: 2}, {Epoch: 8, Start: 9}}) || late != 9 {
					t.Fatalf("got epochs %v and late epoch start %d: %v", epochs, late, err)
				}
			}
		})
	}
}

// TestEpochsFromCorruptHeadersAreNotTrusted checks that a replica which cannot rebuild its epochs asks to be replaced, and keeps its records until then.
func TestEpochsFromCorruptHeadersAreNotTrusted(t *testing.T) {
	for field, position := range map[string]int64{"base offset": 5, "epoch": 12, "magic": 16} {
		t.Run(field, func(t *testing.T) {
			l := watchedLog(t, 400)
			mem, o := l.dir.FS, l.options
			if err := errors.Join(l.Close(), mem.Remove(l.dir.At(checkpoint.EpochsFile))); err != nil {
				t.Fatal(err)
			}
			storagetest.Overwrite(t, mem, (*l.segments.Load())[0].log.Name(), position, 0x40)
			o.Clean, o.RecoveryPoint = true, 5
			l = mustOpen(t, o)
			if _, gap := l.Gap(); !gap || l.LogEnd() != 5 {
				t.Errorf("got gap %t and log end offset %d, want true and 5", gap, l.LogEnd())
			}
		})
	}
}

// TestTornTailDoesNotDiscreditRebuiltEpochs checks that a torn header past the recovery point is left to recovery, even in a segment that follows a gap.
func TestTornTailDoesNotDiscreditRebuiltEpochs(t *testing.T) {
	for field, position := range map[string]int64{"base offset": 7, "magic": 16} {
		t.Run(field, func(t *testing.T) {
			l := watchedLog(t, 200)
			mem, o := l.dir.FS, l.options
			appendAs(t, l, 9, 6)
			if err := errors.Join(l.Flush(), mem.Remove(l.dir.At(checkpoint.EpochsFile))); err != nil {
				t.Fatal(err)
			}
			storagetest.Overwrite(t, mem, l.active().log.Name(), position, 0)
			o.Files, o.RecoveryPoint = NewFiles(mem, 8), 9
			l = mustOpen(t, o)
			if _, gap := l.Gap(); gap || l.LogEnd() != 9 || l.epochs.Latest() != 6 {
				t.Errorf("got gap %t, log end offset %d and epoch %d; want false, 9 and 6", gap, l.LogEnd(), l.epochs.Latest())
			}
		})
	}
}

// TestLateEpochStartOfALostBatch checks that a late epoch start does not apply to the records that replace a lost batch. Followers would truncate them.
func TestLateEpochStartOfALostBatch(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := testOptions(t, mem, "/data/orders-3")
	l := mustOpen(t, o)
	appendN(t, l, 5, 1, 100, 6)
	if err := l.deletions.RecordLateEpochStart(stampedBatch(t, 9, 8), 10); err != nil {
		t.Fatal(err)
	}
	o.Files = NewFiles(mem, 8) // Simulate a process crash.
	if got := mustOpen(t, o).deletions.Note().LateEpochStart; got != 4 {
		t.Errorf("got late epoch start %d, want 4", got)
	}
}

// TestLateEpochStartInAnEmptiedSegment checks that the gap before a segment still counts when the segment's first batch is fetched again.
func TestLateEpochStartInAnEmptiedSegment(t *testing.T) {
	o := testOptions(t, pebblevfs.NewMem(), "/data/orders-3")
	o.Config.SegmentBytes = 200
	l := mustOpen(t, o)
	appendN(t, l, 5, 1, 100, 6)
	appendAs(t, l, 9, 8)
	if err := errors.Join(l.TruncateTo(9), l.deletions.RecordLateEpochStart(stampedBatch(t, 9, 8), 10)); err != nil {
		t.Fatal(err)
	}
	if end, late := l.LogEnd(), l.deletions.Note().LateEpochStart; end != 9 || late != 9 {
		t.Errorf("got log end offset %d and late epoch start %d, want 9 and 9", end, late)
	}
}

// watchedLog returns a log that detects lost records, with five batches of one record in epoch 6.
func watchedLog(t *testing.T, segmentBytes int64) *Log {
	t.Helper()
	o := testOptions(t, pebblevfs.NewMem(), "/data/orders-3")
	o.Config.SegmentBytes, o.DetectLoss = segmentBytes, true
	l := mustOpen(t, o)
	appendN(t, l, 5, 1, 100, 6)
	return l
}

// appendAs appends one record as a follower, with the given offset and epoch.
func appendAs(t *testing.T, l *Log, at kafka.Offset, epoch kafka.LeaderEpoch) {
	t.Helper()
	if _, err := l.AppendFollower(stampedBatch(t, at, epoch), testNow); err != nil {
		t.Fatal(err)
	}
}

// stampedBatch returns a batch of one record with the given offset and epoch.
func stampedBatch(t *testing.T, at kafka.Offset, epoch kafka.LeaderEpoch) []byte {
	t.Helper()
	data := storagetest.Records(1, 100, testNow)
	v, _, err := batch.Next(data)
	if err != nil {
		t.Fatal(err)
	}
	batch.Restamp(v, at, epoch)
	return data
}
