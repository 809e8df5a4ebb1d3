package logdirs

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/diskspace"
)

// The first append waits for the fsyncs of the inventory and the log directory, and the second for those that create the write-ahead log.
func TestNoTwoFsyncsShareAStallTimeout(t *testing.T) {
	const timeout = 4 * time.Second
	for _, latency := range []time.Duration{timeout * 3 / 4, timeout * 2} {
		synctest.Test(t, func(t *testing.T) {
			disk, err := diskspace.Open(t.TempDir(), diskspace.Options{StallTimeout: timeout, Logger: slog.New(slog.DiscardHandler)})
			mustSucceed(t, err)
			var running sync.WaitGroup
			running.Go(func() { _ = disk.Run(t.Context()) })
			t.Cleanup(running.Wait)
			var slow, stalled atomic.Bool
			o := dirsOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if slow.Load() && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
					time.Sleep(latency)
					stalled.CompareAndSwap(false, disk.Status().Unresponsive)
				}
				return nil
			})), "/a")
			o.Disks = map[string]*diskspace.Disk{"/a": disk}
			d := mustOpenDirs(t, o)
			l := mustCreate(t, d, flushed)
			slow.Store(true)
			for i := range 3 {
				stalled.Store(false)
				_, err := l.AppendLeader(storagetest.Records(1, 100, testNow), 0, storage.AppendOptions{NowMs: testNow})
				mustSucceed(t, err)
				if mustSucceed(t, l.CompleteFlush()); stalled.Load() != (latency > timeout) {
					t.Errorf("with fsyncs of %v, stalled is %t during append %d", latency, stalled.Load(), i)
				}
			}
			slow.Store(false)
			mustSucceed(t, d.Close(1))
		})
	}
}
