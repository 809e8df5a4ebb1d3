package logdirs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// TestFullDiskRecoversByCompaction fills a real disk with the active segment of a compacted log, while no controller confirms a compaction. Once one
// does, the cleaner must free the space without ever filling the disk.
func TestFullDiskRecoversByCompaction(t *testing.T) {
	for name, keys := range map[string]int{"ten keys": 10, "most records survive": 450} {
		t.Run(name, func(t *testing.T) {
			dir := mountSmall(t, "size=64m")
			var logged lines
			logger := slog.New(slog.NewTextHandler(&logged, nil))
			disk, err := diskspace.Open(dir, diskspace.Options{Limits: diskspace.Limits{MinFree: diskspace.Automatic, Reserve: 32 << 20}, Logger: logger})
			mustSucceed(t, err)
			o := dirsOptions(t, vfs.Default, filepath.Join(dir, "logs"))
			o.Disks, o.Logger = map[string]*diskspace.Disk{o.Directories[0].Path: disk}, logger
			o.Times.Probe, o.Cleaner = 20*time.Millisecond, storage.CleanerOptions{Threads: 1, KeyMemory: 1 << 20, Backoff: time.Hour}
			var confirmations atomic.Int32
			metadataOf(&o).confirm = func(context.Context) (deletion.Confirmation, error) {
				if confirmations.Add(1) <= 5 {
					return deletion.Confirmation{}, errors.New("no controller is active")
				}
				return deletion.Confirmation{NowMs: time.Now().UnixMilli()}, nil
			}
			d := mustOpenDirs(t, o)
			c := defaultConfig()
			c.Compact, c.Delete = true, false
			l, err := d.Create(part("state", 0), topicA, c, kafka.DirectoryUnassigned)
			mustSucceed(t, err)
			disk.Refresh()
			for i := 0; l.HasSpaceFor(storage.Clients, 100_000); i++ {
				b, nowMs := batch.NewBuilder(batch.Compression{}), time.Now().UnixMilli()
				b.Add(nowMs, fmt.Append(nil, i%keys), bytes.Repeat([]byte{'v'}, 100_000))
				_, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, storage.AppendOptions{NowMs: nowMs})
				mustSucceed(t, err)
				l.SetHighWatermark(l.LogEnd())
			}
			ctx, cancel := context.WithCancel(t.Context())
			var monitor sync.WaitGroup
			monitor.Go(func() { _ = disk.Run(ctx) })
			stop := runDirs(d)
			t.Cleanup(func() {
				stop()
				cancel()
				monitor.Wait()
				mustSucceed(t, d.Close(1))
			})
			for start := time.Now(); logged.count("compacted log") == 0 || disk.Refresh().State != diskspace.Enough; time.Sleep(20 * time.Millisecond) {
				if time.Since(start) > time.Minute {
					t.Fatalf("the disk is still low on space after a minute: %s", disk.Status().Problem())
				}
			}
			if got := int(l.Size() / 100_000); got != keys || logged.count("no space left") > 0 {
				t.Errorf("got %d records for %d keys, and the log lines\n%s", got, keys, &logged.all)
			}
		})
	}
}
