package storage

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/producer"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TestShortenOnLowDiskSpace uses a log with one segment of 100 records, each 10,000 bytes and ten seconds apart. Shortening must free what retention
// and DeleteRecords no longer cover, and nothing else.
func TestShortenOnLowDiskSpace(t *testing.T) {
	const size = 10_000
	for name, c := range map[string]struct {
		enough   bool
		trim, hw kafka.Offset
		change   func(*LogConfig)
		untimed  int // index of a record without a timestamp, or 0 for none
		start    kafka.Offset
		records  int // number of records that remain on disk
	}{
		"enough disk space":                      {enough: true, trim: 90, hw: 100, start: 90, records: 100},
		"all but ten deleted":                    {trim: 90, hw: 100, start: 90, records: 10},
		"all deleted":                            {trim: 100, hw: 100, start: 100},
		"less than half deleted":                 {trim: 40, hw: 100, start: 40, records: 100},
		"by size":                                {hw: 100, change: func(c *LogConfig) { c.RetentionBytes = 20 * size }, start: 80, records: 20},
		"by size, limited by the high watermark": {hw: 60, change: func(c *LogConfig) { c.RetentionBytes = 20 * size }, start: 60, records: 40},
		"by time":                                {hw: 100, change: func(c *LogConfig) { c.RetentionMs = 205_000 }, start: 70, records: 30},
		"by time, late record without timestamp": {hw: 100, change: func(c *LogConfig) { c.RetentionMs = 205_000 }, untimed: 60, start: 60,
			records: 40},
		"by time, early record without timestamp": {hw: 100, change: func(c *LogConfig) { c.RetentionMs = 205_000 }, untimed: 10, records: 100},
		"compacted log ignores retention": {hw: 100, change: func(c *LogConfig) { c.Delete, c.Compact, c.RetentionBytes = false, true, 0 },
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
					if i > 0 && i == c.untimed {
						timestamp = -1
					}
					data := records(1, size, timestamp)
					if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: time.Now().UnixMilli()}); err != nil {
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
				check := func(when string, l *Log) {
					t.Helper()
					if got := int(l.Size()) / size; l.LogStart() != c.start || l.LogEnd() != 100 || got != c.records {
						t.Errorf("%s: %d to %d with %d records, want %d to 100 with %d", when, l.LogStart(), l.LogEnd(), got, c.start, c.records)
					}
					if !bytes.Equal(readAll(t, l, 1<<20), bytes.Join(want[c.start:], nil)) {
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

// shorten deletes the records before an offset, as Dirs does on a disk that is low on space.
func (x *crashSim) shorten(to kafka.Offset) {
	x.t.Helper()
	if _, err := x.l.DeleteRecordsTo(to); err != nil {
		x.t.Fatal(err)
	}
	found, err := x.l.findExcess(testNow)
	if err == nil {
		err = x.l.prepareShorten(found, testNow)
	}
	if err != nil || !found.worthwhile() || found.start != to {
		x.t.Fatalf("%+v, %v", found, err)
	}
	x.flush()
	x.start = to
	c := &cleaning{l: x.l, truncations: found.truncations, throttle: func(context.Context, int) error { return nil }}
	if _, err := c.shorten(context.Background(), found); err != nil {
		x.t.Fatal(err)
	}
}

// TestCrashWhileASegmentIsShortened checks that every crash image contains the records to keep, and that an aborted transaction stays indexed.
func TestCrashWhileASegmentIsShortened(t *testing.T) {
	x := newCrashSim(t)
	x.o.Config.SegmentBytes = 1 << 20
	x.open(false)
	for i := range int32(20) {
		x.produce(7, i, false, 9000)
	}
	x.produce(8, 0, true, 3000)
	x.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 8}), producer.Coordinator)
	x.produce(9, 0, false, 9000)
	x.shorten(19)
	x.produce(9, 1, false, 100)
	if got := x.l.Size(); got > 30_000 {
		t.Errorf("%d bytes are left", got)
	}
	aborted, err := x.l.AbortedTransactions(19, x.l.LogEnd())
	if err != nil || len(aborted) != 1 || aborted[0].First != 20 || aborted[0].Last != 21 {
		t.Errorf("aborted: %+v, %v", aborted, err)
	}
	if x.images < 100 {
		t.Errorf("only %d images", x.images)
	}
	if len(x.l.Producers()) != 3 {
		t.Errorf("producers: %+v", x.l.Producers())
	}
}

// TestTruncationAbortsSegmentRewrite checks that the output of a compaction or a shortening never replaces records that were appended after a
// truncation.
func TestTruncationAbortsSegmentRewrite(t *testing.T) {
	for name, rewrite := range map[string]func(*cleaning) error{
		"shortening": func(c *cleaning) error {
			found, err := c.l.findExcess(testNow)
			if err != nil {
				return err
			}
			c.truncations = found.truncations
			_, err = c.shorten(context.Background(), found)
			return err
		},
		"compaction": func(c *cleaning) (err error) {
			config := c.l.Config()
			config.Compact = true
			c.l.SetConfig(config)
			if c.r, err = c.l.dirty(0, testNow); err != nil {
				return err
			}
			_, _, err = c.clean(context.Background())
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/orders-3"))
			write := func(n int, value byte) (all []byte) {
				for range n {
					b := batch.NewBuilder(batch.Compression{})
					b.Add(testNow, []byte{value}, bytes.Repeat([]byte{value}, 10_000))
					data := b.AppendTo(nil, 0, 0)
					if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow}); err != nil {
						t.Fatal(err)
					}
					all = append(all, data...)
				}
				return all
			}
			want := write(20, 'a')
			l.SetHighWatermark(20)
			if _, err := l.DeleteRecordsTo(15); err != nil {
				t.Fatal(err)
			}
			if err := l.Roll(testNow); err != nil {
				t.Fatal(err)
			}
			done := false
			c := &cleaning{l: l, nowMs: testNow, o: CleanerOptions{KeyMemory: 1 << 20}, throttle: func(context.Context, int) error {
				if !done {
					done = true
					if err := l.TruncateTo(18); err != nil {
						t.Fatal(err)
					}
					want = append(want[len(want)/20*15:len(want)/20*18], write(2, 'b')...)
					if err := l.Roll(testNow); err != nil {
						t.Fatal(err)
					}
				}
				return nil
			}}
			if err := rewrite(c); err != errCleaningStopped {
				t.Errorf("got %v, want errCleaningStopped", err)
			}
			if !bytes.Equal(readAll(t, l, 1<<20), want) {
				t.Error("records appended after the truncation are missing")
			}
		})
	}
}
