package storage

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	pebble "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// fiveSegments returns a flushed log with two batches of the same size in each of the segments at offsets 0, 2, 4, 6 and 8.
func fiveSegments(t *testing.T, fsys vfs.FS) *Log {
	o := testOptions(t, fsys, "/data")
	o.DetectLoss, ownerOf(&o).lost = true, func(loss Loss) { t.Errorf("got %+v", loss) }
	l := mustOpen(t, o)
	for range 5 {
		must(t, l.Roll(testNow))
		appendN(t, l, 2, 1, 50, 0)
	}
	must(t, l.Flush())
	return l
}

// recovered opens a closed log again as if its broker had crashed after the last flush.
func recovered(t *testing.T, l *Log) *Log {
	o := l.options
	o.Clean, o.RecoveryPoint = false, l.LogEnd()
	l = mustOpen(t, o)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// No checksum covers a base offset, so the last batch of a swap must not decide alone which segments the swap replaces.
func TestCorruptEndOfASwapRemovesNoOtherSegment(t *testing.T) {
	t.Parallel()
	for bit := 2; bit < 63; bit++ {
		fs := pebble.NewMem()
		l := fiveSegments(t, fs)
		first, err1 := logfile.Read(fs, l.dir.At(logfile.Name(0, logfile.Log)))
		second, err2 := logfile.Read(fs, l.dir.At(logfile.Name(2, logfile.Log)))
		second[len(second)/2+7-bit/8] ^= 1 << (bit % 8)
		group := (*l.segments.Load())[:2]
		must(t, l.Flush())
		l.dir.unlist(group[1:]...)
		must(t, errors.Join(err1, err2, l.derived.unrecord(group), l.Abandon()))
		must(t, logfile.Write(fs, l.dir.At(logfile.Name(0, logfile.Log+logfile.Swap)), append(first, second...)))
		l = recovered(t, l)
		var bases []kafka.Offset
		for _, s := range *l.segments.Load() {
			bases = append(bases, s.base)
		}
		intact, _ := scrubInSteps(t, l)
		if c := l.corruptions.All(); !slices.Equal(bases, []kafka.Offset{0, 4, 6, 8}) || intact != 9 || len(c) != 1 || c[0].From != 3 || c[0].To != 4 {
			t.Fatalf("bit %d: got segments %v, %d intact batches and corruption %+v; want only offset 3 to be corrupt", bit, bases, intact, c)
		}
	}
}

// badSegmentFS has a bad sector in the first segment for the callers that open it read-only.
type badSegmentFS struct {
	vfs.FS
	at *atomic.Int64
}

func (fs badSegmentFS) Open(name string, o ...pebble.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, o...)
	if err == nil && strings.HasSuffix(name, logfile.Name(0, logfile.Log)) {
		f = badSectorFile{f, fs.at}
	}
	return f, err
}

// The repair of a bad sector creates a .cleaned file, which makes recovery read that very segment.
func TestSwapIsFinishedAfterAnUnreadableSegment(t *testing.T) {
	t.Parallel()
	fs := badSegmentFS{pebble.NewMem(), new(atomic.Int64)}
	l := fiveSegments(t, fs)
	second := l.dir.At(logfile.Name(2, logfile.Log))
	must(t, errors.Join(l.Close(), fs.Rename(second, second+logfile.Swap), logfile.Write(fs, l.dir.At(logfile.Name(0, logfile.Log+logfile.Cleaned)), nil)))
	fs.at.Store(1)
	l = recovered(t, l)
	fs.at.Store(0)
	if intact, _ := scrubInSteps(t, l); intact != 10 {
		t.Errorf("got %d intact batches, want 10", intact)
	}
}
