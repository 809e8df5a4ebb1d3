package storage

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// TestConcurrent runs appends, reads, flushes, high watermark updates and record deletions concurrently. A reader must receive complete batches in
// order, at the requested offsets, unless the log start offset has passed its position. The test is most useful with the race detector.
func TestConcurrent(t *testing.T) {
	t.Parallel()
	o := testOptions(t, vfs.Default, t.TempDir())
	o.Config.SegmentBytes, o.Config.IndexIntervalBytes = 20_000, 500
	l := mustOpen(t, o)
	ctx, stop := context.WithCancel(context.Background())
	group, ctx := errgroup.WithContext(ctx)
	for range 2 {
		group.Go(func() error { return follow(ctx, l) })
	}
	group.Go(func() error {
		for ctx.Err() == nil {
			if err := l.Flush(); err != nil {
				return err
			}
		}
		return nil
	})
	group.Go(func() error { // Segments are deleted during these lookups.
		for ctx.Err() == nil {
			if _, err := l.OffsetForTimestamp(testNow); err != nil {
				return err
			}
		}
		return nil
	})
	for i := range 2000 {
		a, err := l.AppendLeader(storagetest.Records(1+testseeds.Shared.IntN(5), 100, testNow), 0, AppendOptions{NowMs: testNow})
		if err != nil {
			t.Fatal(err)
		}
		l.SetHighWatermark(a.Last + 1)
		if i%100 == 99 {
			if _, err := l.deletions.DeleteRecordsTo(a.Last - 300); err != nil {
				t.Fatal(err)
			}
			if err := removeOld(l); err != nil {
				t.Fatal(err)
			}
		}
	}
	stop()
	if err := group.Wait(); err != nil {
		t.Error(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// follow reads a log continuously, like a consumer.
func follow(ctx context.Context, l *Log) error {
	var at kafka.Offset
	var data []byte
	for ctx.Err() == nil {
		s, err := l.Read(at, 5000, l.HighWatermark(), true)
		if errcode.CodeOf(err) == errcode.OffsetOutOfRange {
			at = l.LogStart()
			continue
		}
		if err != nil {
			return err
		}
		data, err = s.AppendTo(data[:0])
		s.Release()
		if err != nil {
			return err
		}
		for v, err := range batch.All(data) {
			if err != nil {
				return err
			}
			if v.EndOffset() <= at {
				return errcode.New(errcode.UnknownServerError, "read at offset %d returned a batch that ends at %d", at, v.EndOffset())
			}
			if err := v.CheckCRC(); err != nil {
				return err
			}
			at = v.EndOffset()
		}
	}
	return nil
}

// TestReadCommittedDuringCompaction checks that a read_committed read during compaction reports every aborted transaction whose records it returns,
// whether they come from an old or a new segment.
func TestReadCommittedDuringCompaction(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	ctx, stop := context.WithCancel(context.Background())
	group, ctx := errgroup.WithContext(ctx)
	for range 2 {
		group.Go(func() error {
			for ctx.Err() == nil {
				if err := readCommitted(c.l); err != nil {
					return err
				}
			}
			return nil
		})
	}
	for i := range 150 {
		id := kafka.ProducerID(5 + i%2)
		c.open[id] = new(bool)
		c.append(t, batch.NewBuilder(batch.Compression{}), id, []record{{key: "a", value: "v", ms: c.nowMs}})
		c.end(t, id, id == 6) // Producer 5 aborts its transactions.
		if err := c.l.Roll(c.nowMs); err != nil {
			t.Fatal(err)
		}
		if i%5 == 4 {
			c.l.producers.Expire(math.MaxInt64) // Otherwise an empty batch would keep the transaction in the index.
			c.clean(t, 1<<20)
		}
	}
	stop()
	if err := group.Wait(); err != nil {
		t.Error(err)
	}
}

// readCommitted reads a log with two producers, of which producer 5 aborts every transaction.
func readCommitted(l *Log) error {
	for at := kafka.Offset(0); at < l.HighWatermark(); {
		s, aborted, err := l.ReadCommitted(at, 5000, l.LastStable(), true)
		if err != nil || s.Len() == 0 {
			return err
		}
		data, err := s.AppendTo(nil)
		s.Release()
		if err != nil {
			return err
		}
		for v, err := range batch.All(data) {
			if err != nil {
				return err
			}
			at = v.EndOffset()
			named := func(a AbortedTransaction) bool {
				return a.Producer == 5 && a.First <= v.BaseOffset() && v.BaseOffset() < a.Last
			}
			if v.ProducerID() == 5 && !v.Control() && v.Count() > 0 && !slices.ContainsFunc(aborted, named) {
				return errcode.New(errcode.UnknownServerError, "aborted batch at offset %d is not covered by %+v", v.BaseOffset(), aborted)
			}
		}
	}
	return nil
}

// TestIndexOfReplacedSegment checks that a segment that was removed from its log returns either its original aborted transactions or filecache.ErrGone, but
// never an empty list.
func TestIndexOfReplacedSegment(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	c.open[5] = new(bool)
	c.append(t, batch.NewBuilder(batch.Compression{}), 5, []record{{key: "a", value: "v", ms: c.nowMs}})
	c.end(t, 5, false)
	if err := c.l.Roll(c.nowMs); err != nil {
		t.Fatal(err)
	}
	before := *c.l.segments.Load()
	c.clean(t, 1<<20)
	if list, err := abortedIn(before, 0, 2); err != nil || len(list) != 1 {
		t.Errorf("segment with a loaded index: got %v, %v; want one transaction", list, err)
	}
	before[0].aborted = index.NewTxn(before[0].aborted.File(), before[0].base)
	if list, err := abortedIn(before, 0, 2); !errors.Is(err, filecache.ErrGone) {
		t.Errorf("segment with an unloaded index: got %v, %v; want ErrGone", list, err)
	}
}
