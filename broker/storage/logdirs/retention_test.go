package logdirs

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

// TestDirsApplyRetention checks that the background task deletes expired segments, that their files are removed after file.delete.delay.ms, and that
// reads of deleted offsets fail.
func TestDirsApplyRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.FS(pebblevfs.NewMem())
		o := dirsOptions(t, mem, "/a")
		o.Config = func(string) storage.LogConfig { c := defaultConfig(); c.RetentionMs = 60_000; return c }
		d := mustOpenDirs(t, o)
		l, err := d.Create(part("t", 0), topicA, o.Config("t"), kafka.DirectoryUnassigned)
		if err != nil {
			t.Fatal(err)
		}
		now := time.Now().UnixMilli()
		if _, err := l.AppendLeader(storagetest.Records(1, 10, now), 0, storage.AppendOptions{NowMs: now}); err != nil {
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
			return slices.ContainsFunc(storagetest.ListAll(t, mem, "/a/t-0"), func(n string) bool { return strings.HasSuffix(n, ".log.deleted") })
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
		o.Config = func(string) storage.LogConfig { c := defaultConfig(); c.Compact, c.Delete = true, false; return c }
		o.Cleaner = storage.CleanerOptions{Threads: 2, KeyMemory: 1 << 20, Backoff: time.Second, BytesPerSecond: 1 << 20}
		d := mustOpenDirs(t, o)
		if s := d.Cleaner.Stats(); s != (CleanerStats{}) {
			t.Errorf("before the first scan: %+v", s)
		}
		stop := runDirs(d)
		logs := map[int]*storage.Log{}
		for i := range 3 {
			l, err := d.Create(part("t", i), topicA, o.Config("t"), kafka.DirectoryUnassigned)
			if err != nil {
				t.Fatal(err)
			}
			logs[i] = l
			nowMs := time.Now().UnixMilli()
			for range 10 {
				appendKeyed(t, l, -1, "k", nowMs)
			}
			if err := l.Roll(nowMs); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		for i, l := range logs {
			if got := keyedOffsets(t, l); len(got) != 1 || got[0] != 9 {
				t.Errorf("log %d has offsets %v", i, got)
			}
			e := d.partitions[part("t", i)]
			if at := d.Cleaner.cleaned(e); at != 10 {
				t.Errorf("log %d: got cleaner checkpoint %d, want 10", i, at)
			}
		}
		if s := d.Cleaner.Stats(); s.Uncleanable != 0 || s.DirtyRatio != 0 || s.SinceScan > time.Second || s.Took <= 0 {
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
		if got := d.Cleaner.checkpoints[d.dirs[0]]; len(got) != 2 || got[part("t", 1)] != 10 {
			t.Errorf("after a restart: %v", got)
		}
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}
