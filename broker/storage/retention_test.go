package storage

import (
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// segmented returns a log of four segments whose timestamps are one second apart. Each has two batches of one record, the last segment is active, and
// the log end offset is 8.
func segmented(t testing.TB, fsys vfs.FS) *Log {
	t.Helper()
	l := mustOpen(t, testOptions(t, fsys, "/orders-3"))
	for i := range 4 {
		if err := l.Roll(testNow); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := l.AppendLeader(storagetest.Records(1, 100, testNow+int64(i)*1000), 0, AppendOptions{NowMs: testNow}); err != nil {
				t.Fatal(err)
			}
		}
	}
	l.SetHighWatermark(8)
	return l
}

func TestRetention(t *testing.T) {
	const last = testNow + 3000 // timestamp of the latest record
	for name, c := range map[string]struct {
		change   func(c *LogConfig, segment int64)
		hw, from kafka.Offset
		now      int64
		start    kafka.Offset
		segments int
	}{
		"nothing expired":                    {nil, 8, 0, last, 0, 4},
		"no limit":                           {func(c *LogConfig, _ int64) { c.RetentionMs, c.RetentionBytes = -1, -1 }, 8, 0, last + 1e12, 0, 4},
		"two segments expired":               {func(c *LogConfig, _ int64) { c.RetentionMs = 1500 }, 8, 0, last, 4, 2},
		"exactly retention.ms old":           {func(c *LogConfig, _ int64) { c.RetentionMs = 3000 }, 8, 0, last, 0, 4},
		"all segments expired":               {func(c *LogConfig, _ int64) { c.RetentionMs = 1 }, 8, 0, last + 10, 8, 1},
		"limited by the high watermark":      {func(c *LogConfig, _ int64) { c.RetentionMs = 1 }, 5, 0, last + 10, 4, 2},
		"active segment not fully committed": {func(c *LogConfig, _ int64) { c.RetentionMs = 1 }, 7, 0, last + 10, 6, 1},
		"by size":                            {func(c *LogConfig, n int64) { c.RetentionBytes = 2*n + 1 }, 8, 0, last, 2, 3},
		"by size, exactly":                   {func(c *LogConfig, n int64) { c.RetentionBytes = 2 * n }, 8, 0, last, 4, 2},
		"retention.bytes is 0":               {func(c *LogConfig, _ int64) { c.RetentionBytes = 0 }, 8, 0, last, 8, 1},
		"below the log start offset":         {nil, 8, 4, last, 4, 2},
		"compacted: only below the log start offset": {func(c *LogConfig, _ int64) { c.Delete, c.Compact, c.RetentionMs, c.RetentionBytes = false, true, 1, 1 },
			8, 3, last + 10, 3, 3},
		"compacted and deleted": {func(c *LogConfig, _ int64) { c.Compact, c.RetentionMs = true, 1500 }, 8, 0, last, 4, 2},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			l := segmented(t, mem)
			config := l.Config()
			if c.change != nil {
				c.change(&config, l.Size()/4)
			}
			l.SetConfig(config)
			l.SetHighWatermark(c.hw)
			if _, err := l.deletions.DeleteRecordsTo(c.from); err != nil {
				t.Fatal(err)
			}
			before := l.SegmentCount()
			reading, err := l.Read(max(c.from, 0), 1<<20, c.hw, true)
			if err != nil {
				t.Fatal(err)
			}
			paths, err := applyRetention(l, c.now)
			if err != nil || l.LogStart() != c.start || l.SegmentCount() != c.segments || l.LogEnd() != 8 {
				t.Fatalf("start %d, %d segments, end %d, %v; want start %d, %d segments", l.LogStart(), l.SegmentCount(), l.LogEnd(), err, c.start,
					c.segments)
			}
			checkDeleted(t, mem, paths, before-c.segments)
			if data, err := reading.AppendTo(nil); err != nil || len(data) != reading.Len() {
				t.Errorf("open reader got %d of %d bytes, %v", len(data), reading.Len(), err)
			}
			reading.Release()
			if again, err := applyRetention(l, c.now); err != nil || len(again) > 0 {
				t.Errorf("second check deleted %v, %v; want nothing", again, err)
			}
			config.Compact = false // A compacted log would require keys.
			l.SetConfig(config)
			appendN(t, l, 1, 1, 10, 0)
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// TestRetentionBySizeExcludesDeletedSegments has another rule delete a large segment, after which the log is within retention.bytes. The small
// segments after it must remain.
func TestRetentionBySizeExcludesDeletedSegments(t *testing.T) {
	for name, change := range map[string]func(testing.TB, *Log, *LogConfig){
		"by time": func(_ testing.TB, _ *Log, c *LogConfig) { c.RetentionMs = 1500 },
		"by log start offset": func(t testing.TB, l *Log, _ *LogConfig) {
			if _, err := l.deletions.DeleteRecordsTo(1); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/orders-3"))
			for i, size := range []int{10_000, 100, 100, 100} {
				if err := l.Roll(testNow); err != nil {
					t.Fatal(err)
				}
				if _, err := l.AppendLeader(storagetest.Records(1, size, testNow+int64(min(i, 1))*1000), 0, AppendOptions{NowMs: testNow}); err != nil {
					t.Fatal(err)
				}
			}
			l.SetHighWatermark(4)
			c := l.Config()
			c.RetentionBytes = l.Size() - 5000
			change(t, l, &c)
			l.SetConfig(c)
			if _, err := applyRetention(l, testNow+2000); err != nil || l.LogStart() != 1 || l.SegmentCount() != 3 {
				t.Errorf("the log starts at %d with %d segments, %v; want 1 and 3", l.LogStart(), l.SegmentCount(), err)
			}
		})
	}
}

// checkDeleted verifies that all paths exist with the .deleted suffix and include at least atLeast segment files.
func checkDeleted(t *testing.T, fsys vfs.FS, paths []string, atLeast int) {
	t.Helper()
	logs := 0
	for _, path := range paths {
		if _, err := fsys.Stat(path); err != nil || !strings.HasSuffix(path, logfile.Deleted) {
			t.Errorf("%s: %v", path, err)
		}
		if strings.HasSuffix(path, logfile.Log+logfile.Deleted) {
			logs++
		}
	}
	if logs < atLeast {
		t.Errorf("got %d segments marked as deleted, want %d: %v", logs, atLeast, paths)
	}
}

func TestEmptiedSegmentDoesNotHoldUpRetention(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	for range 2 {
		c.append(t, plainBuilder(), -1, []record{{key: "k", value: "v", ms: testNow}})
		if err := c.l.Roll(testNow); err != nil {
			t.Fatal(err)
		}
	}
	config := c.l.Config()
	config.SegmentBytes, config.Delete, config.RetentionMs = 1, true, 1000 // The cleaner must not merge the segments.
	c.l.SetConfig(config)
	c.clean(t, 1<<16)
	first := (*c.l.segments.Load())[0]
	if first.size.Load() > 0 {
		t.Fatal("compaction has not emptied the first segment")
	}
	first.arrival.ms.Store(testNow + 3_600_000) // The clock was an hour ahead.
	c.wantStart(t, testNow+999, 0)
	if _, err := applyRetention(c.l, testNow+2000); err != nil || c.l.LogStart() != 2 {
		t.Errorf("the log starts at %d, want 2: %v", c.l.LogStart(), err)
	}
}
