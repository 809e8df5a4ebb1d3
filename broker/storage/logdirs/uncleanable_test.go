package logdirs

import (
	"bytes"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// TestUncleanable checks that a log with a corrupt segment is not compacted, that the error is logged once, and that the metrics report the log for
// as long as it is uncleanable. Once the corruption is gone, compaction resumes immediately.
func TestUncleanable(t *testing.T) {
	for name, c := range map[string]struct {
		repair func(testing.TB, *storage.Log, func())
		within time.Duration
		last   kafka.Offset // offset of the record that survives compaction
	}{
		"file restored": {func(t testing.TB, l *storage.Log, restore func()) {
			restore()
			r, err := l.Corruptions().BeginRepair(t.Context(), 0, testNow)
			if err == nil {
				defer r.Close()
				err = r.Commit(t.Context(), 0, testNow)
			}
			if err != nil {
				t.Fatal(err)
			}
		}, 3 * time.Second, 9},
		"corruption truncated": {func(t testing.TB, l *storage.Log, _ func()) {
			if err := l.TruncateTo(5); err != nil {
				t.Fatal(err)
			}
			if err := l.Roll(time.Now().UnixMilli()); err != nil {
				t.Fatal(err)
			}
		}, 3 * time.Second, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem, logged := vfs.FS(pebblevfs.NewMem()), bytes.Buffer{}
				o := dirsOptions(t, mem, "/a")
				o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
				o.Config = func(string) storage.LogConfig { c := defaultConfig(); c.Compact, c.Delete = true, false; return c }
				o.Cleaner = storage.CleanerOptions{Threads: 1, KeyMemory: 1 << 20, Backoff: time.Second}
				d := mustOpenDirs(t, o)
				l, err := d.Create(part("t", 0), topicA, o.Config("t"), kafka.DirectoryUnassigned)
				if err != nil {
					t.Fatal(err)
				}
				nowMs := time.Now().UnixMilli()
				for range 10 {
					appendKeyed(t, l, -1, "k", nowMs)
				}
				if err := l.Roll(nowMs); err != nil {
					t.Fatal(err)
				}
				where, err := l.Locate(7)
				if err != nil {
					t.Fatal(err)
				}
				whole, err := vfs.ReadStart(mem, where.File, math.MaxInt64)
				if err != nil {
					t.Fatal(err)
				}
				storagetest.Overwrite(t, mem, where.File, where.Position+8, 0xff, 0xff, 0xff, 0xff)
				stop := runDirs(d)
				time.Sleep(10 * time.Minute)
				synctest.Wait()
				if s := d.Cleaner.Stats(); s.Uncleanable != 1 || s.UncleanableBytes != int64(len(whole)) {
					t.Errorf("unexpected stats with a corrupt segment of %d bytes: %+v", len(whole), s)
				}
				c.repair(t, l, func() { storagetest.Overwrite(t, mem, where.File, 0, whole...) })
				l.SetHighWatermark(l.LogEnd())
				time.Sleep(c.within)
				synctest.Wait()
				if s := d.Cleaner.Stats(); s.Uncleanable != 0 || s.UncleanableBytes != 0 {
					t.Errorf("unexpected stats after the repair: %+v", s)
				}
				if got := keyedOffsets(t, l); len(got) != 1 || got[0] != c.last {
					t.Errorf("unexpected records after compaction: offsets %v", got)
				}
				stop()
				if n := strings.Count(logged.String(), "cannot compact log"); n != 1 {
					t.Errorf("compaction failure was logged %d times, want 1:\n%s", n, &logged)
				}
				if err := d.Close(1); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}
