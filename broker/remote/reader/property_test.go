package reader

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/testkit/testparallel"
	"kvorum/protocol/batch"
)

func TestMain(m *testing.M) {
	testparallel.Raise()
	testleak.Main(m)
}

// writeRandomLog writes transactions, offset gaps, leader epochs and unordered timestamps. Some transactions end in the active segment.
func writeRandomLog(t *rapid.T, f *fixture) {
	f.write(-1, 0, 10, testNow)
	for range rapid.IntRange(5, 60).Draw(t, "steps") {
		id := kafka.ProducerID(rapid.IntRange(-1, 2).Draw(t, "producer"))
		switch step := rapid.IntRange(0, 11).Draw(t, "step"); {
		case step == 11:
			f.epoch++
		case step == 10:
			f.roll()
		case step >= 8 && id >= 0:
			f.endTransaction(id, step == 9)
		default:
			gap, size := rapid.SampledFrom([]kafka.Offset{0, 0, 0, 3}).Draw(t, "gap"), rapid.SampledFrom([]int{5, 100, 700}).Draw(t, "size")
			if l := core.LogOf(f.log.Tiering().Layout()); l.Segments[len(l.Segments)-1].Size == 0 {
				gap = 0
			}
			f.write(id, gap, size, rapid.SliceOfN(rapid.Int64Range(testNow, testNow+200), 1, 3).Draw(t, "timestamps")...)
		}
	}
	f.roll()
	for id := range kafka.ProducerID(3) {
		f.endTransaction(id, rapid.Bool().Draw(t, "commit"))
	}
}

// abortedBatches returns the base offsets of the batches that a read_committed consumer would skip.
func abortedBatches(records []byte, aborted []storage.AbortedTransaction) (skipped []kafka.Offset) {
	for v := range batch.All(records) {
		if !v.Control() && slices.ContainsFunc(aborted, func(a storage.AbortedTransaction) bool {
			return a.Producer == v.ProducerID() && a.First <= v.BaseOffset() && v.BaseOffset() < a.Last
		}) {
			skipped = append(skipped, v.BaseOffset())
		}
	}
	return skipped
}

func TestRemoteReadsMatchTheLocalLog(outer *testing.T) {
	rapid.Check(outer, func(t *rapid.T) {
		f := newFixture(outer)
		writeRandomLog(t, f)
		options := object.Options{
			ChunkSize: rapid.SampledFrom([]int{257, 2000, 1 << 20}).Draw(t, "chunk size"), Compress: rapid.Bool().Draw(t, "compress"),
			KeyID: rapid.SampledFrom([]string{"", "", "", "test"}).Draw(t, "key"), Keys: testKeys(),
		}
		l := f.upload(options)
		r, stop := f.start(Config{
			Keys: testKeys(), CacheBytes: rapid.SampledFrom([]int64{1 << 20, 1 << 20, 30_000}).Draw(t, "cache"),
			ReadAheadBytes: rapid.SampledFrom([]int64{0, 4000}).Draw(t, "read-ahead"),
		})
		defer stop()
		if got := must(consume(r, l, 0, l.LocalStart(), 1500)); !bytes.Equal(got, f.local(0, l.LocalStart())) {
			t.Fatal("a sequential read differs from the local log")
		}
		for range 8 {
			compareRead(t, f, r, l)
		}
		l.Start = kafka.Offset(rapid.Int64Range(0, int64(l.LocalStart())-1).Draw(t, "log start"))
		compareTimestamps(t, f, r, l)
	})
}

func compareRead(t *rapid.T, f *fixture, r *Reader, l core.Log) {
	q := Request{
		Offset: kafka.Offset(rapid.Int64Range(0, int64(l.LocalStart())-1).Draw(t, "offset")), MaxBytes: rapid.IntRange(1, 5000).Draw(t, "max bytes"),
		MinOne: rapid.Bool().Draw(t, "min one"), Committed: true,
	}
	got := must(fetch(r, l, q))
	first, _, err := batch.Next(f.local(q.Offset, l.LocalStart()))
	check(err)
	if first.Size() > q.MaxBytes && !q.MinOne {
		if len(got.Records) > 0 || got.End != q.Offset {
			t.Fatalf("got %d bytes up to offset %d, want none", len(got.Records), got.End)
		}
		return
	}
	if len(got.Records) == 0 || len(got.Records) > max(q.MaxBytes, first.Size()) || !bytes.Equal(got.Records, f.local(q.Offset, got.End)) {
		t.Fatalf("the %d bytes up to offset %d differ from the local log or exceed the limit", len(got.Records), got.End)
	}
	all := must(f.log.AbortedTransactions(q.Offset, got.End))
	for _, a := range all {
		if got.CheckLocal && a.Last >= l.LocalStart() {
			got.Aborted = append(got.Aborted, a)
		}
	}
	if !slices.Equal(abortedBatches(got.Records, got.Aborted), abortedBatches(got.Records, all)) {
		t.Fatalf("got aborted transactions %v, want %v", got.Aborted, all)
	}
}

func compareTimestamps(t *rapid.T, f *fixture, r *Reader, l core.Log) {
	targetMs := rapid.Int64Range(testNow-1, testNow+201).Draw(t, "target")
	first, largest := noRecord, noRecord
	for v := range batch.All(f.local(l.Start, l.LocalStart())) {
		for it := v.Records(); it.Next(); {
			record := storage.TimestampOffset{TimestampMs: v.BaseTimestamp() + it.Record().TimestampDelta, Offset: it.Offset(), Epoch: v.Epoch()}
			if record.Offset >= l.Start && first == noRecord && record.TimestampMs >= targetMs {
				first = record
			}
			if record.Offset >= l.Start && record.TimestampMs > largest.TimestampMs {
				largest = record
			}
		}
	}
	if got, ok, err := r.OffsetForTimestamp(context.Background(), testPartition, l, targetMs); got != first || ok != (first != noRecord) || err != nil {
		t.Fatalf("OffsetForTimestamp = %v, %v, %v; want %v", got, ok, err, first)
	}
	for _, localMs := range []int64{noRecord.TimestampMs, targetMs, largest.TimestampMs, largest.TimestampMs + 1} {
		local, want := noRecord, largest
		if localMs >= 0 {
			local = storage.TimestampOffset{TimestampMs: localMs, Offset: l.LocalStart()}
		}
		if localMs > largest.TimestampMs {
			want = local
		}
		if got, err := r.MaxTimestamp(context.Background(), testPartition, l, local); got != want || err != nil {
			t.Fatalf("MaxTimestamp with the local record %v = %v, %v; want %v", local, got, err, want)
		}
	}
}
