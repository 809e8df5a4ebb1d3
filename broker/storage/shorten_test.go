package storage

import (
	"bytes"
	"context"
	"errors"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/batch"
)

// shorten deletes the records before an offset, as package logdirs does on a disk that is low on space.
func (x *crashSim) shorten(to kafka.Offset) {
	x.t.Helper()
	if _, err := x.l.deletions.DeleteRecordsTo(to); err != nil {
		x.t.Fatal(err)
	}
	found, err := x.l.measureExcess(testNow)
	if err == nil {
		found, err = x.l.PrepareShorten(found, confirmedAt(testNow))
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
	t.Parallel()
	testtier.Sequential(t)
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
	if len(x.l.producers.All()) != 3 {
		t.Errorf("producers: %+v", x.l.producers.All())
	}
}

// TestTruncationAbortsSegmentRewrite checks that the output of a compaction or a shortening never replaces records that were appended after a
// truncation.
func TestTruncationAbortsSegmentRewrite(t *testing.T) {
	for name, rewrite := range map[string]func(*cleaning) error{
		"shortening": func(c *cleaning) error {
			found, err := c.l.measureExcess(testNow)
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
			if c.r, err = c.l.DirtyRange(0, testNow); err != nil {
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
			if _, err := l.deletions.DeleteRecordsTo(15); err != nil {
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
			if err := rewrite(c); !errors.Is(err, ErrRewriteAborted) {
				t.Errorf("got %v, want ErrRewriteAborted", err)
			}
			if !bytes.Equal(storagetest.ReadAll(t, l, 1<<20), want) {
				t.Error("records appended after the truncation are missing")
			}
		})
	}
}
