package storage

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// keyedBatch returns a batch with one record, whose key is unique from offset 2 on. The batches at offsets 4 and 5 replace those at offsets 0 and 1.
func keyedBatch(at kafka.Offset) []byte {
	b := batch.NewBuilder(batch.None.Default())
	b.Add(testNow, []byte{byte(at) % 4, byte(at) / 6}, []byte("value"))
	return b.AppendTo(nil, at, 0)
}

// sparseLog returns a flushed log with the offsets 0 to 8 in segments of three batches, in which any gap would be legal.
func sparseLog(t *testing.T, fsys vfs.FS) *Log {
	o := testOptions(t, fsys, "/orders-3")
	o.DetectLoss, o.Config.Compact, o.Config.IndexIntervalBytes = true, true, 1
	l := mustOpen(t, o)
	must(t, l.gaps.explain(100))
	for at := range kafka.Offset(9) {
		if at%3 == 0 {
			must(t, l.Roll(testNow))
		}
		_, err := l.AppendFollower(keyedBatch(at), testNow)
		must(t, err)
	}
	l.SetHighWatermark(9)
	succeed(t, l.Flush(), vfs.SyncDir(fsys, "/"))
	return l
}

func compactSparseLog(t *testing.T, l *Log, end kafka.Offset) {
	_, _, err := l.Compact(t.Context(), DirtyRange{End: end}, CleanerOptions{KeyMemory: 1 << 20}, func(context.Context, int) error { return nil }, testNow)
	must(t, err)
}

// segmentFiles returns the content of the segments by path.
func segmentFiles(t *testing.T, fsys vfs.FS) map[string][]byte {
	files := map[string][]byte{}
	for _, base := range logfile.Offsets(storagetest.ListAll(t, fsys, "/orders-3"), logfile.Log) {
		path := "/orders-3/" + logfile.Name(base, logfile.Log)
		data, err := logfile.Read(fsys, path)
		must(t, err)
		files[path] = data
	}
	return files
}

// skipsRecords opens a log, and reports whether a consumer would miss one of the offsets 2 to 8 without any error, recorded corruption or loss.
func skipsRecords(t *testing.T, fsys vfs.FS, point kafka.Offset) (skips, alarm bool) {
	o := testOptions(t, fsys, "/orders-3")
	o.DetectLoss, o.Config.Compact, o.RecoveryPoint, o.HighWatermark = true, true, point, 9
	l := mustOpen(t, o)
	missing := []kafka.Offset{2, 3, 4, 5, 6, 7, 8}
	for _, v := range views(readUntilError(l, 1)) {
		missing = slices.DeleteFunc(missing, func(at kafka.Offset) bool { return at == v.BaseOffset() })
	}
	alarm = l.Loss() != nil || l.corruptions.First() != nil
	return len(missing) > 0 && !alarm, alarm
}

// After a power loss at any file operation, each segment is deleted, truncated at each batch boundary, or replaced by its first version.
func TestNoLegalGapHidesLostBatches(t *testing.T) {
	for name, operation := range map[string]func(*Log, *pebblevfs.MemFS){
		"roll of a flushed segment": func(l *Log, _ *pebblevfs.MemFS) { must(t, l.Roll(testNow)) },
		"compaction":                func(l *Log, _ *pebblevfs.MemFS) { compactSparseLog(t, l, 6) },
		"repair": func(l *Log, _ *pebblevfs.MemFS) {
			l.corruptions.add((*l.segments.Load())[1], []Corruption{{Segment: 3, From: 3, To: 4, Bytes: int64(len(keyedBatch(3))), Err: batch.ErrCorrupt}})
			r, err := l.corruptions.BeginRepair(t.Context(), 3, testNow)
			must(t, err)
			defer r.Close()
			must(t, r.Commit(t.Context(), 0, testNow))
		},
		"import after a crash": func(l *Log, mem *pebblevfs.MemFS) {
			must(t, l.Abandon())
			storagetest.RemoveManifest(t, mem, l.dir.Path)
			mustOpen(t, l.options)
		},
	} {
		mem, recording := pebblevfs.NewCrashableMem(), false
		var images []*pebblevfs.MemFS
		l := sparseLog(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if recording && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				images = append(images, mem.CrashClone(pebblevfs.CrashCloneCfg{}))
			}
			return nil
		})))
		first := segmentFiles(t, mem)
		recording = name != "import after a crash" // Nothing can reveal what is lost before the import is complete.
		operation(l, mem)
		recording = false
		for i, image := range append(images, mem.CrashClone(pebblevfs.CrashCloneCfg{})) {
			for _, point := range []kafka.Offset{0, 9} {
				if skips, alarm := skipsRecords(t, image.CrashClone(pebblevfs.CrashCloneCfg{}), point); skips || alarm {
					t.Errorf("%s, crash %d, recovery point %d: without damage, the log skips records: %t, or reports damage", name, i, point, skips)
				}
				for what, damage := range segmentDamage(segmentFiles(t, image), first) {
					damaged := image.CrashClone(pebblevfs.CrashCloneCfg{})
					must(t, damage(damaged))
					if skips, _ := skipsRecords(t, damaged, point); skips {
						t.Errorf("%s, crash %d, recovery point %d: %s is not detected", name, i, point, what)
					}
				}
			}
		}
	}
}

func segmentDamage(files, first map[string][]byte) map[string]func(vfs.FS) error {
	all := map[string]func(vfs.FS) error{}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		all["the deletion of "+path] = func(fsys vfs.FS) error { return fsys.Remove(path) }
		all["an older copy of "+path] = func(fsys vfs.FS) error { return logfile.Write(fsys, path, first[path]) }
		for size := 0; size < len(files[path]); size += len(keyedBatch(0)) {
			all[fmt.Sprint("a truncation of ", path, " to ", size)] = func(fsys vfs.FS) error { return logfile.Write(fsys, path, files[path][:size]) }
		}
	}
	return all
}

// The first batch has no index entry, but was compacted away.
func TestVersionFromBeforeACompactionIsReplacedEntirely(t *testing.T) {
	mem := pebblevfs.NewMem()
	l := sparseLog(t, mem)
	path := l.dir.At(logfile.Name(0, logfile.Log))
	old := segmentFiles(t, mem)[path]
	compactSparseLog(t, l, 6)
	o := stopAs(t, l, "clean")
	must(t, logfile.Write(mem, path, old))
	if all := mustOpen(t, o).corruptions.All(); len(all) != 1 || all[0].From != 0 || all[0].To != 6 {
		t.Errorf("got the corruption %+v, want offsets 0 to 5", all)
	}
}

func TestEarlierVersionOfTheSameSizeHidesNoBatches(t *testing.T) {
	mem := pebblevfs.NewMem()
	l := mustOpen(t, testOptions(t, mem, "/orders-3"))
	for _, offsets := range [][]kafka.Offset{{0, 1}, {4, 5}, {6}} {
		must(t, l.Roll(testNow))
		for _, at := range offsets {
			_, err := l.AppendFollower(keyedBatch(at), testNow)
			must(t, err)
		}
	}
	path := l.dir.At(logfile.Name(0, logfile.Log))
	old := segmentFiles(t, mem)[path]
	compactSparseLog(t, l, 6)
	if size := len(segmentFiles(t, mem)[path]); size != len(old) {
		t.Fatalf("the compacted segment has %d bytes, want %d", size, len(old))
	}
	o := stopAs(t, l, "clean")
	must(t, logfile.Write(mem, path, old))
	l = mustOpen(t, o)
	if got := views(readUntilError(l, 1)); len(got) > 2 || l.corruptions.First() == nil {
		t.Errorf("a consumer has received %d batches, and the corruption is %v", len(got), l.corruptions.First())
	}
}

func TestWrongEntryOfAnImportedIndexMakesNoGapCorrupt(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := testOptions(t, mem, "/orders-3")
	o.Config.IndexIntervalBytes = 1
	l := mustOpen(t, o)
	must(t, l.gaps.explain(100))
	for _, at := range []kafka.Offset{0, 1, 3} {
		_, err := l.AppendFollower(keyedBatch(at), testNow)
		must(t, err)
	}
	must(t, l.Roll(testNow))
	o = stopAs(t, l, "clean")
	storagetest.RemoveManifest(t, mem, "/orders-3")
	path := "/orders-3/" + logfile.Name(0, logfile.Index)
	entries, err := logfile.Read(mem, path)
	must(t, err)
	entries[len(entries)-5] = 2 // The relative offset of the last entry now lies in the gap.
	must(t, logfile.Write(mem, path, entries))
	l = mustOpen(t, o)
	must(t, l.derived.reindex((*l.segments.Load())[0], batch.ErrCorrupt))
	if c := l.corruptions.First(); c != nil {
		t.Errorf("the legal gap counts as corrupt: %v", c)
	}
}
