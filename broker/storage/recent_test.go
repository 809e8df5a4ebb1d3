package storage

import (
	"testing"

	"kvorum/broker/storage/internal/recent"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// countingFile counts the reads of a file.
type countingFile struct {
	vfs.File
	reads int
}

func (f *countingFile) ReadAt(p []byte, position int64) (int, error) {
	f.reads++
	return f.File.ReadAt(p, position)
}

func TestUncommittedBatchesAreLocatedWithoutReadingTheFile(t *testing.T) {
	const batches, perBatch = 2*recent.Capacity + 3, 3
	l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
	defer l.Close()
	appendN(t, l, batches, 1, 500, 0)
	if err := l.TruncateTo(1); err != nil { // The locations of truncated batches must be forgotten.
		t.Fatal(err)
	}
	appendN(t, l, batches, perBatch, 100, 0)
	s, end := l.active(), l.LogEnd()
	file, err := s.log.Acquire()
	if err != nil {
		t.Fatal(err)
	}
	defer s.log.Release()
	locate := func(b bounds) (where [3]int64, reads int) {
		f := &countingFile{File: file}
		b.end = end
		slice, _, err := s.slice(f, b, true)
		if err != nil {
			t.Fatal(err)
		}
		return [3]int64{int64(slice.Base), slice.position, slice.length}, f.reads
	}
	oldest := end - recent.Capacity*perBatch
	found := map[bounds][3]int64{}
	for from := range end {
		for upTo := from + 1; upTo <= end; upTo++ {
			b := bounds{from: from, upTo: upTo, whole: upTo == end, limit: s.size.Load(), maxBytes: 1 << 20}
			var reads int
			found[b], reads = locate(b)
			if want := from >= oldest && (end-upTo)%perBatch == 0; (reads == 0) != want {
				t.Errorf("offsets %d to %d of %d: %d reads of the file", from, upTo, end, reads)
			}
		}
	}
	for from, wantReads := range map[kafka.Offset]bool{end - 1: false, end - 1 - perBatch: true} {
		if _, reads := locate(bounds{from: from, upTo: end, whole: true, highWatermark: end, limit: s.size.Load(), maxBytes: 1 << 20}); (reads > 0) != wantReads {
			t.Errorf("committed offset %d of %d: %d reads of the file", from, end, reads)
		}
	}
	s.recent.Clear()
	for b, got := range found {
		if want, _ := locate(b); got != want {
			t.Errorf("offsets %d to %d: got base offset, position and length %v, but the file has %v", b.from, b.upTo, got, want)
		}
	}
}
