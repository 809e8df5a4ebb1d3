package storage

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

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

func TestCorruptSegmentListIsLogged(t *testing.T) {
	for text, want := range map[string]bool{"version 1\nsegment 0\ncrc 0\n": true, string(new(segmentList).encode()): false} {
		var logged strings.Builder
		o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
		o.DetectLoss, o.Logger = true, slog.New(slog.NewTextHandler(&logged, nil))
		must(t, sidecar.Dir{FS: o.Files.FS(), Path: o.Dir}.Replace(sidecar.SegmentList, []byte(text)))
		if mustOpen(t, o); strings.Contains(logged.String(), "corrupt segment list") != want {
			t.Errorf("the list %q caused the log %q", text, logged.String())
		}
	}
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

func TestTornSegmentListRetainsThePreviousCopy(t *testing.T) {
	old, grown := segmentList{bases: []kafka.Offset{0, 2}}, segmentList{bases: []kafka.Offset{0, 2, 4}}
	for n := range grown.encode() {
		var got segmentList
		torn := slices.Concat(old.encode(), grown.encode()[:n], []byte{0})
		if got.decode(torn); !slices.Equal(got.bases, old.bases) || !got.dirty {
			t.Errorf("got %v from %q", got.bases, torn)
		}
		if got.decode(append(torn, grown.encode()...)); !slices.Equal(got.bases, grown.bases) {
			t.Errorf("got %v from the copy after %q", got.bases, torn)
		}
	}
}

func TestSegmentListOnFullDisk(t *testing.T) {
	full := false
	l := listedLog(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt) && strings.Contains(op.Path, sidecar.SegmentList.Name) {
			return syscall.ENOSPC
		}
		return nil
	})))
	full = true
	_, err := l.deleteFirst(1)
	must(t, err)
	must(t, l.Flush())
	must(t, CheckStraySegments(l.dir.FS, l.dir.Path))
	full = false
	must(t, l.Flush())
	if text, err := logfile.Read(l.dir.FS, l.dir.At(sidecar.SegmentList.Name)); !slices.Equal(text, l.list.encode()) {
		t.Errorf("the flush did not restore the list: %q, %v", text, err)
	}
}

// Recovery retains a listed segment alongside the swap that replaces it, so the list must be written first, even after an earlier write has failed.
func TestMergedSegmentsAreUnlistedBeforeTheSwap(t *testing.T) {
	mem, full, attempt, swaps := pebblevfs.NewMem(), false, 0, 0
	l := listedLog(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case full && op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, sidecar.SegmentList.Name):
			return syscall.ENOSPC
		case attempt == 2 && strings.HasSuffix(op.Path, logfile.Cleaned):
			full = false
		}
		if op.Kind == errorfs.OpRename && strings.HasSuffix(op.Path, logfile.Log+logfile.Cleaned) {
			swaps++
			if text, err := logfile.Read(mem, "/orders-3/"+sidecar.SegmentList.Name); err != nil || strings.Contains(string(text), "segment 2\n") {
				t.Errorf("the list is %q, %v before the swap", text, err)
			}
		}
		return nil
	})))
	must(t, l.MarkGap(7))
	full = true
	for attempt = 1; attempt <= 2; attempt++ {
		r := DirtyRange{First: 0, End: 6}
		_, _, err := l.Compact(t.Context(), r, CleanerOptions{KeyMemory: 1 << 20}, func(context.Context, int) error { return nil }, testNow)
		if full != (err != nil) || swaps != attempt-1 {
			t.Fatalf("attempt %d: got %d swaps and error %v", attempt, swaps, err)
		}
	}
}

func TestAcknowledgmentLeavesListAndManifestToFlushAndClose(t *testing.T) {
	for _, finish := range []func(*Log) error{(*Log).Flush, (*Log).Close} {
		l := listedLog(t, pebblevfs.NewMem())
		appendSegments(t, l, nil, []kafka.Offset{7})
		if must(t, l.flushUpTo(8)); l.RecoveryPoint() != 8 || !l.list.dirty || !l.derived.unsynced {
			t.Error("the acknowledgment must flush the records, and neither the list nor the manifest")
		}
		if must(t, finish(l)); l.list.dirty || l.derived.unsynced {
			t.Error("the list or the manifest is not durable")
		}
	}
}

func TestSegmentListWithGapHasOneCopy(t *testing.T) {
	l := listedLog(t, pebblevfs.NewMem())
	must(t, l.MarkGap(3))
	must(t, l.Roll(testNow))
	if text, err := logfile.Read(l.dir.FS, l.dir.At(sidecar.SegmentList.Name)); !slices.Equal(text, l.list.encode()) {
		t.Errorf("the file has %q (%v), want one copy", text, err)
	}
}

func TestAppendedSegmentListAppliesUnlessDowngraded(t *testing.T) {
	for _, downgraded := range []bool{false, true} {
		mem := pebblevfs.NewMem()
		o := testOptions(t, mem, "/orders-3")
		o.DetectLoss = true
		l := mustOpen(t, o)
		appendSegments(t, l, []kafka.Offset{0}, []kafka.Offset{1})
		appendSegments(t, l, nil, []kafka.Offset{2})
		must(t, l.Abandon())
		must(t, mem.Remove(l.dir.At(logfile.Name(2, logfile.Log))))
		if downgraded {
			must(t, mem.Remove(l.dir.At(logfile.Name(testNow, sidecar.Manifest.Suffix()))))
		}
		stray := CheckStraySegments(mem, l.dir.Path)
		if loss := mustOpen(t, o).Loss(); (loss == nil) != downgraded || (stray == nil) != downgraded {
			t.Errorf("downgraded %t: got the loss %v and the stray log error %v", downgraded, loss, stray)
		}
	}
}

func TestSealedSizeBecomesDurableAfterFullDisk(t *testing.T) {
	for _, rewrite := range []bool{false, true} {
		mem, full := pebblevfs.NewCrashableMem(), false
		l := listedLog(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if full && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt) && strings.Contains(op.Path, sidecar.Manifest.Suffix()) {
				return syscall.ENOSPC
			}
			return nil
		})))
		full = !rewrite
		must(t, l.Roll(testNow))
		must(t, l.Flush())
		if full = true; rewrite {
			must(t, l.dir.manifest.Rewrite())
		}
		full = false
		must(t, l.Flush())
		crashed := mem.CrashClone(pebblevfs.CrashCloneCfg{})
		names, err := crashed.List(l.dir.Path)
		must(t, err)
		m, err := manifest.Read(crashed, l.dir.Path, names)
		must(t, err)
		if e, _ := m.Segment(6); !e.Sealed || l.dir.manifest.Incomplete() {
			t.Errorf("rewrite %t: the sealed size is not durable: %+v", rewrite, e)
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
