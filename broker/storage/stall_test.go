package storage

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/internal/diskspace"
)

// The log directory's fsync is shared with other logs, and the removal of a roll marker follows it.
func TestFsyncOfTheLogDirectoryRestartsTheStallTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, parentSynced := runDisk(t), false
		o := testOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if parentSynced && op.Kind == errorfs.OpFileSync {
				if time.Sleep(stallTimeout * 3 / 4); disk.Status().Unresponsive {
					t.Error("the disk is stalled")
				}
			}
			return nil
		})), "/log")
		o.Disk, o.Config.FlushMessages = disk, 2
		ownerOf(&o).syncParent = func() error { time.Sleep(stallTimeout * 3 / 4); parentSynced = true; return nil }
		l := mustOpen(t, o)
		appendN(t, l, 1, 1, 100, 0)
		must(t, l.Roll(0))
		if appendN(t, l, 1, 10, 100, 0); !parentSynced {
			t.Error("the append did not flush the log directory")
		}
	})
}

const stallTimeout = 4 * time.Second

// runDisk returns a monitored disk. It must be called in a synctest bubble.
func runDisk(t *testing.T) *diskspace.Disk {
	disk, err := diskspace.Open(t.TempDir(), diskspace.Options{StallTimeout: stallTimeout, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = disk.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return disk
}

// The first flush of a log needs several fsyncs, which together exceed the stall timeout.
func TestFlushIsStalledOnlyIfAnFsyncIs(t *testing.T) {
	for _, latency := range []time.Duration{stallTimeout * 2 / 5, stallTimeout * 2} {
		synctest.Test(t, func(t *testing.T) {
			disk, stalled := runDisk(t), false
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
			if took := time.Since(start); took <= stallTimeout || stalled != (latency > stallTimeout) {
				t.Errorf("with fsyncs of %v, the append took %v, and stalled is %t", latency, took, stalled)
			}
		})
	}
}
