package vfs_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/internal/diskspace"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/watched"
)

const timeout = 4 * time.Second

func openDisk(t *testing.T) *diskspace.Disk {
	disk, err := diskspace.Open(t.TempDir(), diskspace.Options{StallTimeout: timeout, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return disk
}

func TestSlowCallsStallTheDisk(t *testing.T) {
	for _, c := range []struct {
		name    string
		slow    errorfs.OpKind
		latency time.Duration
		awaited bool
		want    bool
	}{
		{"creation", errorfs.OpCreate, 2 * timeout, false, true},
		{"write", errorfs.OpFileWrite, 2 * timeout, false, true},
		{"background rename", errorfs.OpRename, 2 * timeout, false, false},
		{"awaited rename", errorfs.OpRename, 2 * timeout, true, true},
		{"background fsync", errorfs.OpFileSync, 2 * timeout, false, false},
		{"awaited fsync", errorfs.OpFileSync, 2 * timeout, true, true},
		{"awaited fsyncs that only together exceed the timeout", errorfs.OpFileSync, timeout * 3 / 4, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, stalled := openDisk(t), false
				var running sync.WaitGroup
				defer running.Wait()
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				running.Go(func() { _ = disk.Run(ctx) })
				var wait watched.Wait
				fs := watched.Wrap(errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
					if op.Kind == c.slow {
						time.Sleep(c.latency)
						stalled = stalled || disk.Status().Unresponsive
					}
					return nil
				})), disk, &wait)
				if c.awaited {
					wait.Join(disk)
					defer wait.Leave()
				}
				if err := vfs.Replace(fs, "/file", []byte("text")); err != nil || stalled != c.want {
					t.Errorf("stalled is %t, want %t (error: %v)", stalled, c.want, err)
				}
			})
		})
	}
}

// A truncation that fell back on a copy would rewrite an entire segment.
func TestFilesAreTruncatedInPlace(t *testing.T) {
	fs, path := watched.Wrap(vfs.Default, openDisk(t)), filepath.Join(t.TempDir(), "file")
	f, err := vfs.OpenReadWrite(fs, path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte("text"), 0)
	truncated, failure := vfs.Truncate(fs, f, path, 2)
	text, unread := vfs.ReadStart(fs, path, 10)
	if err := errors.Join(err, failure, unread, f.Close()); err != nil || truncated != f || string(text) != "te" {
		t.Errorf("the file has %q, was replaced: %t, error: %v", text, truncated != f, err)
	}
}
