package logdirs

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
)

// TestShortenOnLowDiskSpace uses a log with one segment of 100 records, each 10,000 bytes and ten seconds apart. Shortening must free what retention
// and DeleteRecords no longer cover, and nothing else.
func TestShortenOnLowDiskSpace(t *testing.T) {
	t.Parallel()
	const size = 10_000
	for name, c := range map[string]struct {
		enough   bool
		trim, hw kafka.Offset
		change   func(*storage.LogConfig)
		untimed  int // index of a record without a timestamp, or 0 for none
		start    kafka.Offset
		records  int // number of records that remain on disk
	}{
		"enough disk space":                      {enough: true, trim: 90, hw: 100, start: 90, records: 100},
		"all but ten deleted":                    {trim: 90, hw: 100, start: 90, records: 10},
		"all deleted":                            {trim: 100, hw: 100, start: 100},
		"less than half deleted":                 {trim: 40, hw: 100, start: 40, records: 100},
		"by size":                                {hw: 100, change: func(c *storage.LogConfig) { c.RetentionBytes = 20 * size }, start: 80, records: 20},
		"by size, limited by the high watermark": {hw: 60, change: func(c *storage.LogConfig) { c.RetentionBytes = 20 * size }, start: 60, records: 40},
		"by time":                                {hw: 100, change: func(c *storage.LogConfig) { c.RetentionMs = 205_000 }, start: 70, records: 30},
		"by time, record without timestamp":      {hw: 100, change: func(c *storage.LogConfig) { c.RetentionMs = 205_000 }, untimed: 10, records: 100},
		"compacted log ignores retention": {hw: 100, change: func(c *storage.LogConfig) { c.Delete, c.Compact, c.RetentionBytes = false, true, 0 },
			records: 100},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := pebblevfs.NewMem()
				o := dirsOptions(t, mem, "/a")
				var space gauge
				space.free.Store(1 << 30)
				disk := space.watch(t, "/a", diskspace.Limits{MinFree: 16 << 20})
				o.Disks = map[string]*diskspace.Disk{"/a": disk}
				d := mustOpenDirs(t, o)
				stop := runDirs(d)
				time.Sleep(time.Minute) // Wait until the first retention check has run.
				l := mustCreate(t, d, part("t", 0))
				var want [][]byte
				for i := range 100 {
					timestamp := time.Now().UnixMilli() + int64(i-90)*10_000 // Far enough apart that the exact time of the retention check does not matter.
					arrival := timestamp
					if i > 0 && i == c.untimed {
						timestamp = -1
					}
					data := storagetest.Records(1, size, timestamp)
					if _, err := l.AppendLeader(data, 0, storage.AppendOptions{NowMs: arrival}); err != nil {
						t.Fatal(err)
					}
					want = append(want, data)
				}
				l.SetHighWatermark(c.hw)
				config := l.Config()
				if c.change != nil {
					c.change(&config)
				}
				l.SetConfig(config)
				if _, err := d.DeleteRecords(part("t", 0), c.trim); err != nil {
					t.Fatal(err)
				}
				if !c.enough {
					space.free.Store(10 << 20)
				}
				disk.Refresh()
				time.Sleep(2 * time.Second)
				check := func(when string, l *storage.Log) {
					t.Helper()
					if got := int(l.Size()) / size; l.LogStart() != c.start || l.LogEnd() != 100 || got != c.records {
						t.Errorf("%s: %d to %d with %d records, want %d to 100 with %d", when, l.LogStart(), l.LogEnd(), got, c.start, c.records)
					}
					if !bytes.Equal(storagetest.ReadAll(t, l, 1<<20), bytes.Join(want[c.start:], nil)) {
						t.Errorf("%s: records from offset %d differ from what was written", when, c.start)
					}
				}
				check("after retention", l)
				stop()
				if err := d.Close(1); err != nil {
					t.Fatal(err)
				}
				d = mustOpenDirs(t, o)
				check("after reopening", mustGet(t, d, part("t", 0)))
			})
		})
	}
}
