package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/diskspace"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// diskWith returns a disk without limits, on which a step is half of the free space.
func diskWith(t testing.TB, free func() int64) *diskspace.Disk {
	t.Helper()
	d, err := diskspace.Open("/", diskspace.Options{
		Logger: slog.New(slog.DiscardHandler), Measure: func(string) (diskspace.Usage, error) { return diskspace.Usage{Free: free(), Total: 1 << 30}, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// splitFirst splits the first segment of a log until it has at most step bytes.
func splitFirst(ctx context.Context, t testing.TB, l *Log, step int64) error {
	t.Helper()
	unlimited := l.options.Disk
	defer func() { l.options.Disk = unlimited }()
	l.options.Disk = diskWith(t, func() int64 { return 2 * step })
	c := &cleaning{l: l, nowMs: testNow, truncations: l.truncations.Load(), throttle: func(context.Context, int) error { return nil }}
	_, err := c.fit(ctx, l.segmentAt(0), 0)
	return err
}

// TestCrashWhileASegmentIsSplit checks that every crash image has all batches once, and that a transaction that spans the pieces stays aborted.
func TestCrashWhileASegmentIsSplit(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	x := newCrashSim(t)
	x.o.Config.SegmentBytes = 1 << 20
	x.busy = true
	x.open(false)
	x.produce(8, 0, true, 3000)
	for i := range int32(6) {
		x.produce(7, i, false, 3000)
	}
	x.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 8}), producer.Coordinator)
	if err := x.l.Roll(testNow); err != nil {
		t.Fatal(err)
	}
	x.flush()
	x.busy = false
	x.crashed = func(name string, image vfs.FS) {
		if r, err := verifyPartition(image, crashDir); err != nil || len(r.Findings) > 0 {
			t.Fatalf("%s: `kvorum storage verify` reports %+v, %v", name, r.Findings, err)
		}
	}
	x.recovered = func(name string, l *Log) {
		if aborted, err := l.AbortedTransactions(0, 1); err != nil || len(aborted) != 1 || aborted[0].Last != 7 {
			t.Fatalf("%s: got the aborted transactions %+v, %v", name, aborted, err)
		}
	}
	if err := splitFirst(t.Context(), t, x.l, 12_000); err != nil {
		t.Fatal(err)
	}
	x.crashed = nil // The append can be torn.
	x.produce(9, 0, false, 100)
	if x.recovered("the running log", x.l); x.l.SegmentCount() != 4 || x.images < 100 {
		t.Errorf("got %d segments and %d images", x.l.SegmentCount(), x.images)
	}
}

// newSealedLog returns a log with one inactive segment of 40 batches, whose timestamps increase, and the batches.
func newSealedLog(t *testing.T, fsys vfs.FS) (*Log, []byte) {
	t.Helper()
	l := mustOpen(t, testOptions(t, fsys, "/log"))
	var all []byte
	for i := range int64(40) {
		data := storagetest.Records(1, 2000, testNow+i)
		if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow}); err != nil {
			t.Fatal(err)
		}
		all = append(all, data...)
	}
	l.SetHighWatermark(l.LogEnd())
	if err := errors.Join(l.Roll(testNow), l.Flush()); err != nil {
		t.Fatal(err)
	}
	return l, all
}

func TestSplitSegmentsHaveValidIndexes(t *testing.T) {
	l, want := newSealedLog(t, pebblevfs.NewMem())
	var logged bytes.Buffer
	l.dir.logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if err := splitFirst(t.Context(), t, l, 20_000); err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"after the split", "after a restart"} {
		for _, base := range l.SegmentBases() {
			if err := l.CheckDerived(base); err != nil || logged.Len() > 0 || l.segmentAt(base).size.Load() > 20_000 {
				t.Fatalf("%s: segment %d has %d bytes: %v\n%s", when, base, l.segmentAt(base).size.Load(), err, &logged)
			}
		}
		for i := range int64(40) {
			if found, err := l.OffsetForTimestamp(testNow + i); err != nil || int64(found.Offset) != i {
				t.Fatalf("%s: got offset %d for the timestamp of offset %d: %v", when, found.Offset, i, err)
			}
		}
		if wantNoFalseAlarm(t, when, l); !bytes.Equal(storagetest.ReadAll(t, l, 5000), want) {
			t.Fatalf("%s: the batches have changed", when)
		}
		o := l.options
		o.Clean, o.Logger = true, l.dir.logger
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = mustOpen(t, o)
		l.SetHighWatermark(l.LogEnd())
	}
}

func TestSplitWaitsForReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := pebblevfs.NewMem()
		l, want := newSealedLog(t, fsys)
		held, err := l.Read(0, 1<<20, l.LogEnd(), true)
		if err != nil {
			t.Fatal(err)
		}
		if err := splitFirst(t.Context(), t, l, 50_000); !errors.Is(err, ErrSegmentInUse) || l.SegmentCount() != 2 {
			t.Fatalf("got %v and %d segments while a reader never finishes", err, l.SegmentCount())
		}
		if names := storagetest.ListAll(t, fsys, "/log"); slices.ContainsFunc(names, isTemporary) {
			t.Errorf("temporary files remain in %v", names)
		}
		done := make(chan error)
		go func() { done <- splitFirst(t.Context(), t, l, 50_000) }()
		time.Sleep(time.Second)
		got, err := held.AppendTo(nil)
		held.Release()
		if err := errors.Join(err, <-done); err != nil || !bytes.Equal(got, want) || l.SegmentCount() != 3 {
			t.Errorf("the reader got %d of %d bytes, and the log has %d segments: %v", len(got), len(want), l.SegmentCount(), err)
		}
	})
}

func TestActiveSegmentIsRolledForSpaceOnlyIfItCanBeCompacted(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	c.l.options.Disk = diskWith(t, func() int64 { return 0 })
	_ = c.l.options.Disk.Request(diskspace.Replicate, 1) // The refusal causes a shortfall.
	config := c.l.Config()
	config.MinCompactionLagMs = 1000
	c.l.SetConfig(config)
	for _, want := range []bool{true, false} {
		c.append(t, plainBuilder(), -1, []record{{key: "k", value: strings.Repeat("v", 2*minFreed), ms: c.nowMs}})
		if r, err := c.l.DirtyRange(0, c.nowMs); err != nil || r.NeedsRoll(config) != want {
			t.Errorf("got %+v, %v; want a roll: %t", r, err, want)
		}
		if err := c.l.Roll(c.nowMs); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSegmentWithAnApacheKafka3IndexIsSplit(t *testing.T) {
	x := newTiered(t)
	where, err := x.Locate(12)
	x.must(err)
	x.stop(true)
	x.remove(sidecar.Manifest.With(""))
	x.overwrite(logfile.Name(10, logfile.Index), string(binary.BigEndian.AppendUint64(nil, 9<<32|uint64(where.Position))))
	x.open()
	before, s := x.SegmentCount(), x.segmentAt(10)
	x.options.Disk = diskWith(t, s.size.Load)
	c := &cleaning{l: x.Log, nowMs: testNow, throttle: func(context.Context, int) error { return nil }}
	if _, err := c.fit(t.Context(), s, 0); err != nil || x.SegmentCount() == before {
		t.Errorf("got %d segments: %v", x.SegmentCount(), err)
	}
}

// TestCompactionFitsInAFractionOfItsSegment compacts a segment that is 20 times as large as the free space, and of which half survives.
func TestCompactionFitsInAFractionOfItsSegment(t *testing.T) {
	fsys := pebblevfs.NewMem()
	c := newCompacted(t, fsys)
	for i := range 400 {
		c.append(t, plainBuilder(), -1, []record{{key: fmt.Sprint("k", i/2), value: strings.Repeat("v", 5000), ms: c.nowMs}})
	}
	if err := errors.Join(c.l.Roll(c.nowMs), c.l.Flush()); err != nil {
		t.Fatal(err)
	}
	used := func() (bytes int64) {
		for _, name := range storagetest.ListAll(t, fsys, "/log") {
			if info, err := fsys.Stat("/log/" + name); err == nil {
				bytes += info.Size()
			}
		}
		return bytes
	}
	before := used()
	capacity, peak := before+before/20, before
	c.l.options.Disk = diskWith(t, func() int64 { return capacity - used() })
	c.throttle = func() { peak = max(peak, used()) }
	c.clean(t, 1<<20)
	if got, _ := stored(t, c.l); describe(got) != describe(c.records) || len(got) != 200 {
		t.Errorf("got %d records, want the last one of each of the 200 keys", len(got))
	}
	if peak <= before || peak > capacity {
		t.Errorf("the compaction of %d bytes used up to %d of %d", before, peak, capacity)
	}
}
