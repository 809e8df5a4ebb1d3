package storage

import (
	"math"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pebble "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

func scrubInSteps(t *testing.T, l *Log) (batches int, total int64) {
	t.Helper()
	for at := kafka.Offset(0); at < l.LogEnd(); {
		next, read, err := l.corruptions.Scrub(at, math.MaxInt64, 1<<20, func(batch.View) { batches++ })
		if err != nil || next <= at {
			t.Fatalf("at offset %d: next %d, %v", at, next, err)
		}
		at, total = next, total+read
	}
	return batches, total
}

func TestScrubReadsLargeBatchesOnce(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
	defer l.Close()
	appendN(t, l, 10, 1, 900_000, 0)
	if batches, read := scrubInSteps(t, l); batches != 10 || read < l.Size() || read > l.Size()*11/10 {
		t.Errorf("read %d batches and %d bytes of %d", batches, read, l.Size())
	}
}

// badSectorFS fails the reads of segment files that include a position, unless the position is 0.
type badSectorFS struct {
	vfs.FS
	at *atomic.Int64
}

type badSectorFile struct {
	vfs.File
	at *atomic.Int64
}

func (fs badSectorFS) OpenReadWrite(name string, c pebble.DiskWriteCategory, o ...pebble.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	if err == nil && strings.HasSuffix(name, ".log") {
		f = badSectorFile{f, fs.at}
	}
	return f, err
}

func (f badSectorFile) ReadAt(p []byte, position int64) (int, error) {
	if at := f.at.Load(); at > 0 && position <= at && at < position+int64(len(p)) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, position)
}

func TestScrubRecordsAnUnreadableSectorAsCorruption(t *testing.T) {
	fs := badSectorFS{pebble.NewMem(), new(atomic.Int64)}
	l := mustOpen(t, testOptions(t, fs, "/data"))
	defer l.Close()
	appendN(t, l, 10, 1, 20_000, 0)
	fs.at.Store(70_000)
	batches, _ := scrubInSteps(t, l)
	if c := l.corruptions.All(); batches != 9 || len(c) != 1 || c[0].From != 3 || c[0].To != 4 || l.Err() != nil {
		t.Errorf("%d intact batches, corruption %+v, failure %v", batches, c, l.Err())
	}
}
