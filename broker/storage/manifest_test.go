package storage

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

// storedManifest reads the manifest of a partition directory from the disk.
func storedManifest(t *testing.T, fsys vfs.FS, dir string) *manifest.Manifest {
	t.Helper()
	m, err := importer.Peek(fsys, dir, storagetest.ListAll(t, fsys, dir))
	must(t, err)
	return m
}

// listedLog returns a flushed log with segments at offsets 0, 2, 4 and 6.
func listedLog(t *testing.T, fsys vfs.FS) *Log {
	o := testOptions(t, fsys, "/orders-3")
	o.DetectLoss = true
	l := mustOpen(t, o)
	appendSegments(t, l, []kafka.Offset{0, 1}, []kafka.Offset{2, 3})
	appendSegments(t, l, nil, []kafka.Offset{4, 5})
	appendSegments(t, l, nil, []kafka.Offset{6})
	must(t, l.Flush())
	must(t, vfs.SyncDir(fsys, "/"))
	return l
}

func TestLostBatchesAreDetectedAfterPowerLoss(t *testing.T) {
	for name, last := range map[string]func(*Log) error{
		"flush":     (*Log).Flush,
		"roll":      func(l *Log) error { return l.Roll(testNow) },
		"retention": func(l *Log) error { _, err := l.deleteFirst(1); return err },
	} {
		mem := pebblevfs.NewCrashableMem()
		l := listedLog(t, mem)
		must(t, last(l))
		must(t, vfs.SyncDir(mem, l.dir.Path))
		path := l.dir.At(logfile.Name(2, logfile.Log))
		for from, damage := range map[kafka.Offset]func(vfs.FS) error{
			2: func(fsys vfs.FS) error { return fsys.Remove(path) },
			3: func(fsys vfs.FS) error { return logfile.Write(fsys, path, batchAt(2)) },
		} {
			crashed := mem.CrashClone(pebblevfs.CrashCloneCfg{})
			must(t, damage(crashed))
			o := testOptions(t, crashed, l.dir.Path)
			o.DetectLoss, o.RecoveryPoint = l.options.DetectLoss, 7
			if got := mustOpen(t, o).corruptions.All(); len(got) != 1 || got[0].From != from || got[0].To != 4 {
				t.Errorf("after a %s: got %+v, want offsets %d to 3", name, got, from)
			}
		}
	}
}

// fullDisk fails the writes that would extend a manifest while *full is true. If copyOnWrite is true, it fails all writes to it.
func fullDisk(mem vfs.FS, full *bool, copyOnWrite bool) vfs.FS {
	return errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !*full || op.Kind != errorfs.OpFileWrite && op.Kind != errorfs.OpFileWriteAt || !strings.Contains(op.Path, sidecar.Manifest.Name) {
			return nil
		}
		if info, err := mem.Stat(op.Path); err != nil || copyOnWrite || op.Offset >= info.Size() {
			return syscall.ENOSPC
		}
		return nil
	}))
}

func TestRetentionWorksOnAFullDisk(t *testing.T) {
	for _, copyOnWrite := range []bool{false, true} {
		mem, full := pebblevfs.NewCrashableMem(), false
		l := listedLog(t, fullDisk(mem, &full, copyOnWrite))
		full = true
		_, err := l.deleteFirst(1)
		must(t, errors.Join(err, l.Flush()))
		if full = !copyOnWrite; copyOnWrite { // The deleted segment has freed some space.
			must(t, l.Flush())
		}
		if listed := storedManifest(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), l.dir.Path).All(manifest.Listed); !slices.Equal(listed, []kafka.Offset{2, 4, 6}) {
			t.Errorf("copy on write %t: the manifest lists the segments %v", copyOnWrite, listed)
		}
	}
}

func TestSegmentsThatAPowerLossBringsBackAreRemovedAgain(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	l := listedLog(t, mem)
	_, err := l.deleteFirst(2)
	crashed := mem.CrashClone(pebblevfs.CrashCloneCfg{})
	must(t, errors.Join(err, crashed.Remove(l.dir.At(logfile.Name(2, logfile.Log))))) // Only this rename has reached the disk.
	o := testOptions(t, crashed, l.dir.Path)
	o.DetectLoss, o.RecoveryPoint = true, 7
	if l = mustOpen(t, o); !slices.Equal(l.SegmentBases(), []kafka.Offset{4, 6}) || l.Loss() != nil || l.corruptions.First() != nil {
		t.Errorf("got the segments %v, the loss %v and the corruption %v", l.SegmentBases(), l.Loss(), l.corruptions.First())
	}
}

// Recovery takes the range of a swap from the manifest, so the manifest must be written first, even after an earlier write has failed.
func TestReplacementIsRecordedBeforeTheSwap(t *testing.T) {
	mem, full, swaps := pebblevfs.NewCrashableMem(), false, 0
	l := listedLog(t, errorfs.Wrap(fullDisk(mem, &full, true), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && strings.HasSuffix(op.Path, logfile.Log+logfile.Cleaned) {
			swaps++
			m := storedManifest(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), "/orders-3")
			if r, _ := m.Replacement(); r.End != 6 || m.SparseEnd() != 6 {
				t.Errorf("before the swap, the manifest has the replacement %+v and explains the gaps up to offset %d", r, m.SparseEnd())
			}
		}
		return nil
	})))
	for attempt := range 2 {
		full = attempt == 0
		_, _, err := l.Compact(t.Context(), DirtyRange{End: 6}, CleanerOptions{KeyMemory: 1 << 20}, func(context.Context, int) error { return nil }, testNow)
		if full != (err != nil) || swaps != attempt {
			t.Fatalf("attempt %d: got %d swaps and error %v", attempt, swaps, err)
		}
	}
}

func TestAcknowledgmentLeavesTheManifestToFlushAndClose(t *testing.T) {
	for _, finish := range []func(*Log) error{(*Log).Flush, (*Log).Close} {
		mem := pebblevfs.NewCrashableMem()
		l := listedLog(t, mem)
		sealed := func() bool {
			e, _ := storedManifest(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), l.dir.Path).Segment(6)
			return e.Sealed
		}
		appendSegments(t, l, nil, []kafka.Offset{7})
		if must(t, l.flushUpTo(8)); l.RecoveryPoint() != 8 || sealed() {
			t.Error("the acknowledgment must flush the records, and not the manifest")
		}
		if must(t, finish(l)); !sealed() {
			t.Error("the sealed size is not durable")
		}
	}
}

func TestFetchedGapRaisesForeignEnd(t *testing.T) {
	l := listedLog(t, pebblevfs.NewMem())
	must(t, l.Roll(testNow))
	for _, c := range []struct{ base, want kafka.Offset }{{7, 0}, {9, 9}} {
		if must(t, l.deletions.RecordLateEpochStart(batchAt(c.base), 10)); l.deletions.ForeignEnd() != c.want {
			t.Errorf("got %d for a batch at offset %d, want %d", l.deletions.ForeignEnd(), c.base, c.want)
		}
	}
}

// A lost manifest alone loses nothing. With a lost segment, wherever it is, no consumer may skip the records.
func TestLostManifestHidesNoLostSegment(t *testing.T) {
	for _, lost := range []kafka.Offset{kafka.NoOffset, 0, 2, 6} {
		l := listedLog(t, pebblevfs.NewMem())
		must(t, l.Close())
		o := l.options
		o.Clean, o.HadSegments, o.Manifest = true, true, l.dir.manifest.Expectation()
		must(t, errors.Join(l.dir.Remove(sidecar.Manifest.Name), l.dir.Remove(logfile.Name(lost, logfile.Log))))
		l = mustOpen(t, o)
		_, incomplete := l.Gap()
		if reported := l.Loss() != nil || l.corruptions.First() != nil; reported != (lost != kafka.NoOffset) || incomplete != (lost == 2) {
			t.Errorf("segment %d: got the loss %v and the corruption %v; incomplete: %t", lost, l.Loss(), l.corruptions.First(), incomplete)
		}
		must(t, l.Close())
		o.Manifest = l.dir.manifest.Expectation()
		if _, still := mustOpen(t, o).Gap(); still != incomplete {
			t.Errorf("segment %d: a restart has changed whether the log is incomplete", lost)
		}
	}
}

func TestPowerLossAfterAnImportLeavesNoGap(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	l := listedLog(t, mem)
	appendSegments(t, l, []kafka.Offset{7}, []kafka.Offset{8})
	must(t, l.dir.Remove(sidecar.Manifest.Name))
	o := l.options
	o.RecoveryPoint = 7
	must(t, mustOpen(t, o).dir.Sync())
	o = testOptions(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), l.dir.Path)
	o.RecoveryPoint = 7
	if _, gap, err := (&loader{Log: mustOpen(t, o)}).firstGap(); gap || err != nil {
		t.Errorf("the log has a gap: %v", err)
	}
}

func TestEmptyLogWithALostManifestIsComplete(t *testing.T) {
	l := listedLog(t, pebblevfs.NewMem())
	must(t, errors.Join(l.TruncateTo(0), l.Close(), l.dir.Remove(sidecar.Manifest.Name)))
	o := l.options
	o.Clean, o.Manifest = true, l.dir.manifest.Expectation()
	if l = mustOpen(t, o); l.Loss() != nil {
		t.Errorf("got the loss %+v", l.Loss())
	}
}

func TestFullDiskFailsDeleteRecordsAndTheShutdownButNotTheLog(t *testing.T) {
	full := false
	l := listedLog(t, fullDisk(pebblevfs.NewMem(), &full, true))
	l.SetHighWatermark(7)
	full = true
	if _, err := l.deletions.DeleteRecordsTo(4); errcode.CodeOf(err) != errcode.KafkaStorageError || l.Err() != nil {
		t.Errorf("got %v, and the log has the error %v", err, l.Err())
	}
	if paths, err := l.DeleteOldSegments(testNow); err != nil || len(paths) == 0 {
		t.Errorf("retention freed nothing: %v", err)
	}
	if l.Close() == nil {
		t.Error("the shutdown is clean although the manifest is outdated")
	}
}
