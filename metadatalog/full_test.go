package metadatalog

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TestStoreWaitsForDiskSpace simulates a full disk for one kind of file at a time, while writing more than fits in memory. The store must stall, retry at a
// limited rate, and resume without losing data.
func TestStoreWaitsForDiskSpace(t *testing.T) {
	for name, kind := range map[string]func(path string) bool{
		"tables":      func(p string) bool { return strings.HasSuffix(p, ".sst") },
		"log":         func(p string) bool { return strings.HasSuffix(p, ".log") },
		"other files": func(p string) bool { return !strings.HasSuffix(p, ".sst") && !strings.HasSuffix(p, ".log") },
		"all files":   func(string) bool { return true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var full atomic.Bool
			var rejected atomic.Int64
			mem := vfs.NewMem()
			fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
				switch op.Kind {
				case errorfs.OpCreate, errorfs.OpReuseForWrite, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpRename, errorfs.OpLink:
					if full.Load() && kind(op.Path) {
						rejected.Add(1)
						return syscall.ENOSPC
					}
				}
				return nil
			}))
			s, err := Open("/store", Options{FS: fs, WaitForSpace: func() { time.Sleep(10 * time.Millisecond) }})
			must(t, err)
			fill(t, s, 1, 1)
			full.Store(true)
			since := time.Now()
			const batches, size = 40, 1 << 19 // five times the memtable size
			written := make(chan error, 1)
			go func() {
				for i := range batches {
					b := batch.AppendData(nil, kafka.Offset(i+1), 1, 1, [][]byte{make([]byte, size)})
					if err := s.Append(Append{Batches: b}); err != nil {
						written <- err
						return
					}
				}
				written <- nil
			}()
			for start := time.Now(); rejected.Load() == 0; time.Sleep(time.Millisecond) {
				if time.Since(start) > time.Minute {
					t.Fatal("no write was attempted on the full disk")
				}
			}
			time.Sleep(500 * time.Millisecond)
			// A flush, a compaction and the writer may each retry every 10 ms.
			if n, took := rejected.Load(), time.Since(since); n > 6*int64(took/(10*time.Millisecond)) {
				t.Errorf("too many retries on the full disk: %d in %v", n, took)
			}
			full.Store(false)
			select {
			case err := <-written:
				must(t, err)
			case <-time.After(time.Minute):
				t.Fatal("the store did not resume after disk space was freed")
			}
			must(t, s.Close())
			wantEnds(t, open(t, mem, "/store"), 0, batches+1, 1)
		})
	}
}
