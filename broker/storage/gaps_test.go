package storage

import (
	"context"
	"errors"
	"slices"
	"testing"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/protocol/errcode"
)

import pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

// logWithGap returns a log with batches at offsets 0 to 5, from whose only segment the batch at offset 3 has vanished. No size or list reveals that.
func logWithGap(t *testing.T) *Log {
	o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
	l := mustOpen(t, o)
	_, err := l.AppendFollower(slices.Concat(batchAt(0), batchAt(1), batchAt(2), batchAt(3), batchAt(4), batchAt(5)), testNow)
	must(t, errors.Join(err, l.Flush(), l.Abandon()))
	must(t, logfile.Write(l.dir.FS, l.active().log.Name(), slices.Concat(batchAt(0), batchAt(1), batchAt(2), batchAt(4), batchAt(5))))
	l = mustOpen(t, o)
	l.SetHighWatermark(6)
	return l
}

func TestUnexplainedGapIsCorruption(t *testing.T) {
	for name, find := range map[string]func(*Log) error{
		"a read at the gap": func(l *Log) error { _, err := l.Read(3, 1<<20, 6, true); return err },
		"a read across the gap": func(l *Log) error {
			s, err := l.Read(0, 1<<20, 6, true)
			must(t, err)
			defer s.Release()
			if data, _ := s.AppendTo(nil); len(data) != 3*len(batchAt(0)) {
				t.Errorf("the read returned %d bytes, want the three batches before the gap", len(data))
			}
			_, err = l.Read(3, 1<<20, 6, true)
			return err
		},
		"a compaction": func(l *Log) error {
			must(t, l.Roll(testNow))
			_, _, err := l.Compact(t.Context(), DirtyRange{End: 6}, CleanerOptions{KeyMemory: 1 << 20}, func(context.Context, int) error { return nil }, testNow)
			return err
		},
	} {
		l := logWithGap(t)
		if err := find(l); err == nil {
			t.Errorf("%s succeeded", name)
		}
		if found := l.corruptions.All(); len(found) != 1 || found[0].From != 3 || found[0].To != 4 {
			t.Errorf("%s found %+v, want offset 3", name, found)
		}
	}
}

func TestVerifyReportsAnUnexplainedGap(t *testing.T) {
	l := logWithGap(t)
	must(t, l.Close())
	if report, err := verifyPartition(l.dir.FS, l.dir.Path); err != nil || !mentions(report, logfile.Name(0, logfile.Log), "offsets 3 to 3 are missing") {
		t.Errorf("got %v, %v", report.Findings, err)
	}
}

func TestRepairFillsOrExplainsAGap(t *testing.T) {
	for _, filled := range []bool{true, false} {
		l := logWithGap(t)
		must(t, l.corruptions.Inspect(3, 0))
		r, err := l.corruptions.BeginRepair(t.Context(), 0, testNow)
		must(t, err)
		if filled {
			must(t, r.Patches[0].Append(batchAt(3)))
		}
		r.Patches[0].Next = 4
		must(t, r.Commit(t.Context(), 0, testNow))
		r.Close()
		must(t, l.Close())
		l = mustOpen(t, l.options)
		batches := len(storagetest.ReadAll(t, l, 1<<20)) / len(batchAt(0))
		if filled != (batches == 6) || filled != (l.gaps.SparseEnd() == 0) || l.corruptions.First() != nil {
			t.Errorf("filled %t: got %d batches, the sparse end %d and the corruption %v", filled, batches, l.gaps.SparseEnd(), l.corruptions.First())
		}
	}
}

func TestFollowerAdmitsOnlyTheGapsThatItsLeaderExplains(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	l := listedLog(t, mem)
	records := slices.Concat(batchAt(7), batchAt(10))
	if err := l.gaps.Admit(records, 9); errcode.CodeOf(err) != errcode.CorruptMessage || l.gaps.SparseEnd() != 0 {
		t.Errorf("got %v and the sparse end %d, want CORRUPT_MESSAGE", err, l.gaps.SparseEnd())
	}
	if must(t, l.gaps.Admit(batchAt(7), 50)); l.gaps.SparseEnd() != 0 {
		t.Error("batches without a gap have raised the sparse end")
	}
	must(t, l.gaps.Admit(records, 50))
	if end := storedManifest(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), l.dir.Path).SparseEnd(); end != 50 {
		t.Errorf("the durable sparse end is %d before the append, want the leader's", end)
	}
}
