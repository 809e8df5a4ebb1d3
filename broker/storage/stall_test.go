package storage

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/internal/diskspace"
)

// The first flush of a log needs several fsyncs, which together exceed the stall timeout.
func TestFlushIsStalledOnlyIfAnFsyncIs(t *testing.T) {
	const timeout = 4 * time.Second
	for _, latency := range []time.Duration{timeout * 2 / 5, timeout * 2} {
		synctest.Test(t, func(t *testing.T) {
			disk, err := diskspace.Open(t.TempDir(), diskspace.Options{StallTimeout: timeout, Logger: slog.New(slog.DiscardHandler)})
			must(t, err)
			var running sync.WaitGroup
			defer running.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			running.Go(func() { _ = disk.Run(ctx) })
			stalled := false
			o := testOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
					time.Sleep(latency)
					stalled = stalled || disk.Status().Unresponsive
				}
				return nil
			})), "/log")
			o.Disk, o.Config.FlushMessages = disk, 1
			l, start := mustOpen(t, o), time.Now()
			appendN(t, l, 1, 10, 100, 0)
			if took := time.Since(start); took <= timeout || stalled != (latency > timeout) {
				t.Errorf("with fsyncs of %v, the append took %v, and stalled is %t", latency, took, stalled)
			}
		})
	}
}
