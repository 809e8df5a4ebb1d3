package storage

import (
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
)

// Every batch of the log has one record and the same size.
func TestPreviewCleanupOfHeldLog(t *testing.T) {
	const last = testNow + 3000 // timestamp of the latest record
	for name, c := range map[string]struct {
		change               func(c *LogConfig, batch int64)
		hw, start            kafka.Offset
		expired, compactable int64
	}{
		"within the limits":         {func(*LogConfig, int64) {}, 8, 0, 0, 0},
		"by time":                   {func(c *LogConfig, _ int64) { c.RetentionMs = 1500 }, 8, 0, 4, 0},
		"by size":                   {func(c *LogConfig, n int64) { c.RetentionBytes = 4 * n }, 8, 0, 4, 0},
		"everything":                {func(c *LogConfig, _ int64) { c.RetentionBytes = 0 }, 8, 0, 8, 0},
		"only committed records":    {func(c *LogConfig, _ int64) { c.RetentionBytes = 0 }, 7, 0, 7, 0},
		"without deleted records":   {func(c *LogConfig, _ int64) { c.RetentionMs = 1500 }, 8, 3, 1, 0},
		"compacted":                 {func(c *LogConfig, _ int64) { c.Compact, c.Delete, c.RetentionMs = true, false, 1 }, 8, 0, 0, 8},
		"compacted after retention": {func(c *LogConfig, _ int64) { c.Compact, c.RetentionMs = true, 2500 }, 8, 0, 2, 6},
	} {
		t.Run(name, func(t *testing.T) {
			l := segmented(t, pebblevfs.NewMem())
			config, batch := l.Config(), l.Size()/8
			c.change(&config, batch)
			config.Held = true
			l.SetConfig(config)
			l.SetHighWatermark(c.hw)
			if _, err := l.deletions.DeleteRecordsTo(c.start); err != nil {
				t.Fatal(err)
			}
			of := func(records int64) Amount { return Amount{records, records * batch} }
			want := CleanupPreview{Total: of(int64(c.hw - c.start)), Expired: of(c.expired), Compactable: of(c.compactable)}
			if got, err := l.PreviewCleanup(nil, last); err != nil || got != want {
				t.Errorf("got %+v, %v, want %+v", got, err, want)
			}
		})
	}
}

// Retention deletes these records only after their segment has expired, but the operator must see them before the release.
func TestPreviewCleanupCountsExpiredRecordsOfActiveSegment(t *testing.T) {
	l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/orders-3"))
	for i := range int64(10) {
		if _, err := l.AppendLeader(storagetest.Records(1, 100, testNow+i*1000), 0, AppendOptions{NowMs: testNow}); err != nil {
			t.Fatal(err)
		}
	}
	l.SetHighWatermark(10)
	config := l.Config()
	config.RetentionMs = 2000
	l.SetConfig(config)
	if got, err := l.PreviewCleanup(nil, testNow+9000); err != nil || got.Expired != (Amount{7, l.Size() / 10 * 7}) {
		t.Errorf("got %+v, %v, want 7 expired records", got, err)
	}
}

func TestPreviewCleanupCountsRemoteSegments(t *testing.T) {
	l := segmented(t, pebblevfs.NewMem())
	if _, err := l.deleteFirst(2); err != nil {
		t.Fatal(err)
	}
	segment := l.Size() / 2
	remote := []RemoteSegment{{End: 2, Bytes: segment, MaxTimestampMs: testNow}, {End: 4, Bytes: segment, MaxTimestampMs: testNow + 1000}}
	for name, c := range map[string]struct {
		change   func(*LogConfig)
		segments int64
	}{
		"within the limits":    {func(*LogConfig) {}, 0},
		"by time":              {func(c *LogConfig) { c.RetentionMs = 2500 }, 1},
		"by size, both tiers":  {func(c *LogConfig) { c.RetentionBytes = segment }, 3},
		"tiering was disabled": {func(c *LogConfig) { c.DeleteOnDisable = true }, 2},
	} {
		config := defaultConfig()
		c.change(&config)
		l.SetConfig(config)
		want := CleanupPreview{Total: Amount{8, 4 * segment}, Expired: Amount{2 * c.segments, c.segments * segment}}
		if got, err := l.PreviewCleanup(remote, testNow+3000); err != nil || got != want {
			t.Errorf("%s: got %+v, %v, want %+v", name, got, err, want)
		}
	}
}

func TestPreviewCleanupOfALogWithoutFiles(t *testing.T) {
	l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/orders-3"))
	if got, err := l.PreviewCleanup(nil, testNow); err != nil || got != (CleanupPreview{}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
