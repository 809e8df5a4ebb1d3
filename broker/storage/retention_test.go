package storage

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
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
			if _, err := l.AppendLeader(records(1, 100, testNow+int64(i)*1000), 0, AppendOptions{NowMs: testNow}); err != nil {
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
			if _, err := l.DeleteRecordsTo(c.from); err != nil {
				t.Fatal(err)
			}
			before := l.SegmentCount()
			reading, err := l.Read(max(c.from, 0), 1<<20, c.hw, true)
			if err != nil {
				t.Fatal(err)
			}
			paths, err := l.deleteOld(c.now)
			if err != nil || l.LogStart() != c.start || l.SegmentCount() != c.segments || l.LogEnd() != 8 {
				t.Fatalf("start %d, %d segments, end %d, %v; want start %d, %d segments", l.LogStart(), l.SegmentCount(), l.LogEnd(), err, c.start,
					c.segments)
			}
			checkDeleted(t, mem, paths, before-c.segments)
			if data, err := reading.AppendTo(nil); err != nil || len(data) != reading.Len() {
				t.Errorf("open reader got %d of %d bytes, %v", len(data), reading.Len(), err)
			}
			reading.Release()
			if again, err := l.deleteOld(c.now); err != nil || len(again) > 0 {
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
			if _, err := l.DeleteRecordsTo(1); err != nil {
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
				if _, err := l.AppendLeader(records(1, size, testNow+int64(min(i, 1))*1000), 0, AppendOptions{NowMs: testNow}); err != nil {
					t.Fatal(err)
				}
			}
			l.SetHighWatermark(4)
			c := l.Config()
			c.RetentionBytes = l.Size() - 5000
			change(t, l, &c)
			l.SetConfig(c)
			if _, err := l.deleteOld(testNow + 2000); err != nil || l.LogStart() != 1 || l.SegmentCount() != 3 {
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
		if _, err := fsys.Stat(path); err != nil || !strings.HasSuffix(path, deletedSuffix) {
			t.Errorf("%s: %v", path, err)
		}
		if strings.HasSuffix(path, logSuffix+deletedSuffix) {
			logs++
		}
	}
	if logs < atLeast {
		t.Errorf("got %d segments marked as deleted, want %d: %v", logs, atLeast, paths)
	}
}

// TestDirsApplyRetention checks that the background task deletes expired segments, that their files are removed after file.delete.delay.ms, and that
// reads of deleted offsets fail.
func TestDirsApplyRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.FS(pebblevfs.NewMem())
		o := dirsOptions(t, mem, "/a")
		o.Config = func(string) LogConfig { c := defaultConfig(); c.RetentionMs = 60_000; return c }
		d := mustOpenDirs(t, o)
		l, err := d.Create(part("t", 0), topicA, o.Config("t"), kafka.DirectoryUnassigned)
		if err != nil {
			t.Fatal(err)
		}
		now := time.Now().UnixMilli()
		if _, err := l.AppendLeader(records(1, 10, now), 0, AppendOptions{NowMs: now}); err != nil {
			t.Fatal(err)
		}
		l.SetHighWatermark(1)
		stop := runDirs(d)
		time.Sleep(o.Times.FirstRetention + time.Second)
		synctest.Wait()
		if l.LogStart() != 0 {
			t.Error("a 30-second-old record was deleted")
		}
		time.Sleep(o.Times.Retention)
		synctest.Wait()
		if l.LogStart() != 1 {
			t.Error("an expired record was not deleted")
		}
		if _, err := l.Read(0, 100, 1, true); errcode.CodeOf(err) != errcode.OffsetOutOfRange {
			t.Errorf("read of a deleted offset: got %v, want OFFSET_OUT_OF_RANGE", err)
		}
		deleted := func() bool {
			return slices.ContainsFunc(listAll(t, mem, "/a/t-0"), func(n string) bool { return strings.HasSuffix(n, deletedSuffix) })
		}
		if !deleted() {
			t.Error("files were removed before file.delete.delay.ms")
		}
		time.Sleep(time.Duration(l.Config().FileDeleteDelayMs)*time.Millisecond + 2*time.Second)
		synctest.Wait()
		if deleted() {
			t.Error("files were not removed after file.delete.delay.ms")
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}

// TestDirsCompact checks that the cleaner compacts the logs that are due and checkpoints its progress, and that the checkpoint survives a restart.
func TestDirsCompact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.FS(pebblevfs.NewMem())
		o := dirsOptions(t, mem, "/a")
		o.Config = func(string) LogConfig { c := defaultConfig(); c.Compact, c.Delete = true, false; return c }
		o.Cleaner = CleanerOptions{Threads: 2, KeyMemory: 1 << 20, Backoff: time.Second, BytesPerSecond: 1 << 20}
		d := mustOpenDirs(t, o)
		if s := d.CleanerStats(); s != (CleanerStats{}) {
			t.Errorf("before the first scan: %+v", s)
		}
		stop := runDirs(d)
		logs := map[int]*Log{}
		for i := range 3 {
			l, err := d.Create(part("t", i), topicA, o.Config("t"), kafka.DirectoryUnassigned)
			if err != nil {
				t.Fatal(err)
			}
			logs[i] = l
			c := &compacted{l: l, nowMs: time.Now().UnixMilli()}
			for range 10 {
				c.append(t, plainBuilder(), -1, []record{{key: "k", value: "v", ms: c.nowMs}})
			}
			if err := l.Roll(c.nowMs); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		for i, l := range logs {
			if got, _ := stored(t, l); len(got) != 1 || got[0].at != 9 {
				t.Errorf("log %d has %s", i, describe(got))
			}
			e := d.partitions[part("t", i)]
			if at := d.cleaned(e); at != 10 {
				t.Errorf("log %d: got cleaner checkpoint %d, want 10", i, at)
			}
		}
		if s := d.CleanerStats(); s.Uncleanable != 0 || s.DirtyRatio != 0 || s.SinceScan > time.Second || s.Took <= 0 {
			t.Errorf("after all are compacted: %+v", s)
		}
		if err := errors.Join(d.Delete(part("t", 0))); err != nil {
			t.Fatal(err)
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		d = mustOpenDirs(t, o)
		if got := d.cleaner.offsets[d.dirs[0]]; len(got) != 2 || got[part("t", 1)] != 10 {
			t.Errorf("after a restart: %v", got)
		}
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}
