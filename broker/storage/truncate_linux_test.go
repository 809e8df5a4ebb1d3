package storage

import (
	"testing"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The power loss is simulated by restoring the segment's old contents, which is the worst that it can do.
func TestTruncationOfAnUnflushedLogIsDurableWithoutAFlush(t *testing.T) {
	const batches, to = 30, 25
	for name, refetch := range map[string]bool{"diverged records are dropped": false, "records that were fetched again are retained": true} {
		t.Run(name, func(t *testing.T) {
			o := testOptions(t, vfs.Default, t.TempDir())
			l := mustOpen(t, o)
			all := appendN(t, l, batches, 1, maxSyncedOnTruncation/10, 0)
			mustSucceed(t, l.TruncateTo(to))
			if synced := l.active().synced.Load(); !l.dir.manifest.HasTruncated() || synced > 0 {
				t.Fatalf("the truncation wrote no marker, and flushed %d bytes", synced)
			}
			want := kafka.Offset(to)
			if refetch {
				_, err := l.AppendFollower(all[len(all)/batches*to:], testNow)
				mustSucceed(t, err)
				want = batches
			}
			mustSucceed(t, logfile.Write(l.dir.FS, l.active().log.Name(), all))
			reopened := mustOpen(t, o)
			if marked := storedManifest(t, l.dir.FS, o.Dir).HasTruncated(); reopened.LogEnd() != want || marked {
				t.Errorf("the log ends at %d, want %d; the marker remains: %t", reopened.LogEnd(), want, marked)
			}
			l.Fail(errRemoved)
			mustSucceed(t, l.Close(), reopened.Close())
		})
	}
}
