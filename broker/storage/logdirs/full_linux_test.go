package logdirs

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

// mountSmall mounts a real file system of limited size.
func mountSmall(t *testing.T, options string) string {
	t.Helper()
	testtier.Default(t)
	dir := t.TempDir()
	testtier.Needs(t, "root, to mount a tmpfs", unix.Mount("tmpfs", dir, "tmpfs", 0, options))
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// TestFullFileSystem fills a real file system. Producers must get an error. Once there is space again, all acknowledged records must be present and
// appends must succeed, without intervention.
func TestFullFileSystem(t *testing.T) {
	const size = minFree + 16<<20
	dir := mountSmall(t, "size=80m")
	o := dirsOptions(t, vfs.Default, filepath.Join(dir, "logs"))
	o.Times.Probe, o.Times.HighWatermark = 20*time.Millisecond, 20*time.Millisecond
	reopened := make(chan *storage.Log, 64)
	eventsOf(&o).reopened = func(l *storage.Log) { reopened <- l }
	eventsOf(&o).failed = func(_ kafka.DirectoryID, err error) { t.Errorf("the directory failed: %v", err) }
	d := mustOpenDirs(t, o)
	stop := runDirs(d)
	l := mustCreate(t, d, part("t", 0))
	want := appendN(t, l, 3, 2, 100, 1)
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, size-4<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for l.Err() == nil {
		data := storagetest.Records(1, 500_000, testNow)
		_, err := l.AppendLeader(data, 1, storage.AppendOptions{NowMs: testNow})
		if err == nil {
			want = append(want, data...)
		} else if errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Fatalf("append to a full disk: got %v, want KAFKA_STORAGE_ERROR", err)
		}
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	select {
	case l = <-reopened:
	case <-ctx.Done():
		t.Fatal("timed out waiting for the log to reopen")
	}
	if got := storagetest.ReadAll(t, l, 1<<20); !bytes.Equal(got, want) {
		t.Errorf("got %d bytes after reopening, want %d", len(got), len(want))
	}
	appendN(t, l, 1, 1, 10, 1)
	stop()
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

// TestFullDiskRecoversByShortening fills a real disk with a single segment. Deleting most of its records, or setting a small retention.bytes, must
// free space for new records.
func TestFullDiskRecoversByShortening(t *testing.T) {
	for name, free := range map[string]func(*Dirs, *storage.Log) error{
		"DeleteRecords": func(d *Dirs, l *storage.Log) error {
			_, err := d.DeleteRecords(l.Partition(), l.LogEnd()-30)
			return err
		},
		"retention.bytes": func(_ *Dirs, l *storage.Log) error {
			c := l.Config()
			c.RetentionBytes = 3 << 20
			l.SetConfig(c)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := mountSmall(t, "size=128m")
			disk, err := diskspace.Open(dir, diskspace.Options{
				Limits: diskspace.Limits{MinFree: 64 << 20, Reserve: 64 << 20}, Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			o := dirsOptions(t, vfs.Default, filepath.Join(dir, "logs"))
			o.Disks = map[string]*diskspace.Disk{o.Directories[0].Path: disk}
			o.Times.Probe, o.Times.FirstRetention, o.Times.Retention = 20*time.Millisecond, 20*time.Millisecond, 20*time.Millisecond
			d := mustOpenDirs(t, o)
			stop := runDirs(d)
			t.Cleanup(func() {
				stop()
				if err := d.Close(1); err != nil {
					t.Error(err)
				}
			})
			l := mustCreate(t, d, part("t", 0))
			for l.HasSpaceFor(storage.Clients, 100_000) {
				now := time.Now().UnixMilli()
				if _, err := l.AppendLeader(storagetest.Records(1, 100_000, now), 1, storage.AppendOptions{NowMs: now}); err != nil {
					t.Fatal(err)
				}
				l.SetHighWatermark(l.LogEnd())
			}
			if n := l.SegmentCount(); n != 1 {
				t.Fatalf("got %d segments, want 1", n)
			}
			if err := free(d, l); err != nil {
				t.Fatal(err)
			}
			for start := time.Now(); disk.Refresh().State != diskspace.Enough; time.Sleep(20 * time.Millisecond) {
				if time.Since(start) > time.Minute {
					t.Fatalf("disk is still low on space after a minute: %s", disk.Status().Problem())
				}
			}
			if kept := l.LogEnd() - l.LogStart(); kept < 30 || kept > 35 {
				t.Errorf("got %d remaining records, want 30 to 35", kept)
			}
			if s := disk.Refresh(); s.Reserve != 4<<20 {
				t.Errorf("got a reserve of %d bytes, want 4 MiB", s.Reserve)
			}
		})
	}
}
