package logdirs

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

func TestPacingDelaysEachPassForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := dirsOptions(t, pebblevfs.NewMem(), "/a")
		o.Config = func(string) storage.LogConfig { c := defaultConfig(); c.Compact, c.Delete = true, false; return c }
		o.Cleaner = storage.CleanerOptions{KeyMemory: 1 << 20, Backoff: time.Second}
		o.Pace = func(context.Context, int) error { time.Sleep(maxPassDelay / 2); return nil }
		d := mustOpenDirs(t, o)
		l, err := d.Create(part("t", 0), topicA, o.Config("t"), kafka.DirectoryUnassigned)
		mustSucceed(t, err)
		for pass := range 2 {
			for range 10 {
				appendKeyed(t, l, -1, "k", time.Now().UnixMilli())
				mustSucceed(t, l.Roll(time.Now().UnixMilli()))
			}
			started := time.Now()
			d.Cleaner.cleanDirtiest(t.Context(), t.Context())
			if at := d.Cleaner.cleaned(d.partitions[part("t", 0)]); at != l.LogEnd() || time.Since(started) != maxPassDelay {
				t.Errorf("pass %d reached offset %d after %v, want %d after %v", pass, at, time.Since(started), l.LogEnd(), maxPassDelay)
			}
		}
		mustSucceed(t, d.Close(1))
	})
}
