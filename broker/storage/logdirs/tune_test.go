package logdirs

import (
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// TestChangedSettingsReachOpenLogs checks that log.cleaner.threads starts and stops compaction, and that an open log expires producers according to
// the latest producer.id.expiration.ms.
func TestChangedSettingsReachOpenLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := dirsOptions(t, vfs.FS(pebblevfs.NewMem()), "/a")
		o.Config = func(string) storage.LogConfig { c := defaultConfig(); c.Compact, c.Delete = true, false; return c }
		o.Cleaner = storage.CleanerOptions{}
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		l, err := d.Create(part("t", 0), topicA, o.Config("t"), kafka.DirectoryUnassigned)
		if err != nil {
			t.Fatal(err)
		}
		nowMs := time.Now().UnixMilli()
		appendKeyed(t, l, 5, "p", nowMs)
		roll := func() {
			for range 10 {
				appendKeyed(t, l, -1, "k", nowMs)
			}
			if err := l.Roll(nowMs); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
		}
		cleaned := func() kafka.Offset { return d.Cleaner.cleaned(d.partitions[part("t", 0)]) }
		roll()
		if at := cleaned(); at != kafka.NoOffset {
			t.Fatalf("compacted up to %d with no cleaner threads", at)
		}
		tuned := Tuning{
			RecoveryThreads: 3, ProducerExpirationMs: 77, Cleaner: storage.CleanerOptions{Threads: 2, KeyMemory: 1 << 20, Backoff: time.Second},
		}
		d.Tune(tuned)
		roll()
		if at := cleaned(); at != 21 {
			t.Fatalf("compacted to %d with two threads, want 21", at)
		}
		if n := l.Producers().Expire(time.Now().UnixMilli()); n != 1 {
			t.Errorf("got %d expired producers, want the one that was idle for more than 77 ms", n)
		}
		tuned.Cleaner.Threads = 0
		d.Tune(tuned)
		roll()
		if at := cleaned(); at != 21 {
			t.Errorf("compacted up to %d after the threads were stopped, want 21", at)
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}

// TestProducersExpire checks that the first expiration check after producer.id.expiration.ms removes an idle producer.
func TestProducersExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := dirsOptions(t, pebblevfs.NewMem(), "/a")
		o.ProducerExpirationMs, o.Times.ProducerExpiry = 90_000, time.Minute
		d := mustOpenDirs(t, o)
		stop := runDirs(d)
		l, err := d.Create(part("t", 0), topicA, o.Config("t"), kafka.DirectoryUnassigned)
		if err != nil {
			t.Fatal(err)
		}
		nowMs := time.Now().UnixMilli()
		appendKeyed(t, l, 5, "k", nowMs)
		for _, x := range []struct {
			after time.Duration
			know  int
		}{{time.Minute, 1}, {59 * time.Second, 1}, {2 * time.Second, 0}} {
			time.Sleep(x.after)
			synctest.Wait()
			if n := len(l.Producers().All()); n != x.know {
				t.Errorf("after another %v: got %d producers, want %d", x.after, n, x.know)
			}
		}
		stop()
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}
