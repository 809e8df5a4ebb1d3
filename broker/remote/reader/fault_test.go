package reader

import (
	"bytes"
	"context"
	"encoding/binary"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol/errcode"
)

// bubble runs a subtest with simulated time.
func bubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func wantRetriable(t *testing.T, err error) {
	t.Helper()
	if errcode.CodeOf(err) != errcode.ReplicaNotAvailable {
		t.Fatalf("got error %v, want REPLICA_NOT_AVAILABLE", err)
	}
}

func TestBadObjectIsReportedUntilRepaired(t *testing.T) {
	// flip changes a byte of the sixth batch.
	flip := func(position int, bits byte) func([]byte) []byte {
		return func(data []byte) []byte {
			data[len(data)/20*5+position] ^= bits
			return data
		}
	}
	remove := func([]byte) []byte { return nil }
	halve := func(data []byte) []byte { return data[:len(data)/2] }
	for name, c := range map[string]struct {
		kind   object.Kind
		change func([]byte) []byte
		want   problem.Kind
	}{
		"missing log":        {object.LogObject, remove, problem.RemoteObjectMissing},
		"missing manifest":   {object.ManifestObject, remove, problem.RemoteObjectMissing},
		"truncated log":      {object.LogObject, halve, problem.RemoteObjectCorrupt},
		"truncated manifest": {object.ManifestObject, halve, problem.RemoteObjectCorrupt},
		"record":             {object.LogObject, flip(90, 1), problem.RemoteObjectCorrupt},
		"raised base offset": {object.LogObject, flip(7, 2), problem.RemoteObjectCorrupt},
		"lower base offset":  {object.LogObject, flip(7, 1), problem.RemoteObjectCorrupt},
		"length":             {object.LogObject, flip(10, 1), problem.RemoteObjectCorrupt},
		"leader epoch":       {object.LogObject, flip(15, 1), problem.RemoteObjectCorrupt},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newFixture(t)
			f.fill(1, 20, 100)
			l := f.upload(object.Options{ChunkSize: 1000})
			f.dropChecksums(0)
			restore := f.edit(0, c.kind, c.change)
			var defects atomic.Int32
			var confirmed atomic.Bool // The first attempt finds the broker cut off.
			r, stop := f.start(Config{CacheBytes: 1 << 20, Defective: func(context.Context, core.Partition, core.Segment) bool {
				return confirmed.Swap(true) && defects.Add(1) > 0
			}})
			defer stop()
			want := f.local(0, 20)
			for range 200 {
				got, err := consume(r, l, 0, 20, 500)
				if wantRetriable(t, err); !bytes.HasPrefix(want, got) {
					t.Fatal("corrupt records were returned")
				}
				time.Sleep(10 * time.Millisecond)
			}
			if n := f.requests.Load(); n > 20 {
				t.Errorf("200 retries caused %d requests", n)
			}
			if p := r.Problems(); len(p) != 1 || p[0].Kind != c.want || !strings.Contains(p[0].Summary, filepath.Base(f.path(0, c.kind))) {
				t.Fatalf("got problems %v, want one of kind %s that names the object", p, c.want)
			}
			time.Sleep(2 * maintenanceInterval)
			recorded := defects.Load()
			time.Sleep(3 * maintenanceInterval)
			if recorded == 0 || defects.Load() != recorded {
				t.Errorf("the defect was recorded %d times at first and %d times in all", recorded, defects.Load())
			}
			restore()
			time.Sleep(3 * maintenanceInterval)
			if p := r.Problems(); len(p) > 0 {
				t.Errorf("got problems %v after the repair", p)
			}
			if !bytes.Equal(must(consume(r, l, 0, 20, 500)), want) {
				t.Error("the records differ after the repair")
			}
		})
	}
}

func TestOnlyFailuresThatPersistAreLosses(t *testing.T) {
	const intact, segments = 2 * maxRechecks, 4 * maxRechecks
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.fill(segments, 1, 100)
		l := f.upload(object.Options{ChunkSize: 1000})
		var restores []func()
		for i := range segments {
			restores = append(restores, f.edit(i, object.ManifestObject, func([]byte) []byte { return nil }))
		}
		var recorded atomic.Int32
		r, stop := f.start(Config{CacheBytes: 1 << 20, Defective: func(_ context.Context, _ core.Partition, s core.Segment) bool {
			if recorded.Add(1); s.Start < intact {
				t.Errorf("the intact segment at offset %d is recorded as a loss", s.Start)
			}
			return true
		}})
		defer stop()
		for range 2 {
			for offset := range kafka.Offset(segments) {
				_, err := consume(r, l, offset, segments, 500)
				wantRetriable(t, err)
			}
			time.Sleep(2 * maxBackoff)
		}
		for _, restore := range restores[:intact] {
			restore()
		}
		time.Sleep(maintenanceInterval)
		if n, defective := recorded.Load(), len(r.Defective(testPartition)); n != segments-intact || defective != segments-intact {
			t.Errorf("one round has recorded %d segments and left %d defective, want %d", n, defective, segments-intact)
		}
	})
}

func TestFailuresThatCannotBeRepeatedDoNotHideALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.fill(2, 1, 100)
		l := f.upload(object.Options{ChunkSize: 1000})
		f.edit(1, object.ManifestObject, func([]byte) []byte { return nil })
		var recorded atomic.Bool
		r, stop := f.start(Config{CacheBytes: 1 << 20, Defective: func(_ context.Context, _ core.Partition, s core.Segment) bool {
			recorded.CompareAndSwap(false, s.Start == 1)
			return true
		}})
		defer stop()
		// The chunks of the first segment were missing, and now its manifest fails with another error, which leaves their failures unchanged.
		r.cache.mu.Lock()
		for n := range int64(maxRechecks) {
			chunk := item{key: key{testPartition, f.segments[0].ID, chunkPart, n}, segment: f.segments[0]}
			r.cache.recordFailure(chunk, bucket.ErrNotFound).count++
		}
		manifest := item{key: key{partition: testPartition, id: f.segments[0].ID, part: manifestPart}, segment: f.segments[0]}
		r.cache.recordFailure(manifest, bucket.ErrDenied).retryAt = time.Now().Add(24 * time.Hour)
		r.cache.mu.Unlock()
		time.Sleep(time.Second)
		_, err := consume(r, l, 1, 2, 500)
		wantRetriable(t, err)
		time.Sleep(500 * maintenanceInterval)
		if !recorded.Load() {
			t.Error("the missing segment was not recorded")
		}
	})
}

func TestAnotherCopyReplacesAMissingSegment(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.fill(1, 20, 100)
	f.upload(object.Options{ChunkSize: 1000})
	l := f.upload(object.Options{ChunkSize: 1000})
	f.edit(1, object.ManifestObject, func([]byte) []byte { return nil })
	r, stop := f.start(Config{CacheBytes: 1 << 20})
	defer stop()
	if !bytes.Equal(must(consume(r, l, 0, 20, 500)), f.local(0, 20)) {
		t.Error("the records differ")
	}
	s, start, err := r.Bootstrap(t.Context(), testPartition, 0, 7)
	if err != nil || s.ID != f.segments[0].ID || start.End != 20 {
		t.Fatalf("Bootstrap = %v, %v, %v", s, start, err)
	}
	if len(r.Problems()) != 1 {
		t.Errorf("got problems %v, want the missing manifest", r.Problems())
	}
	if f.setState(f.segments[1], core.DeleteStarted); len(r.Problems()) > 0 {
		t.Errorf("got problems %v after the deletion", r.Problems())
	}
}

func TestMissingKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.fill(1, 2, 100)
	l := f.upload(object.Options{ChunkSize: 1000, KeyID: "test", Keys: testKeys()})
	r, stop := f.start(Config{CacheBytes: 1 << 20})
	defer stop()
	_, err := consume(r, l, 0, 2, 500)
	if wantRetriable(t, err); len(r.Problems()) != 1 || r.Problems()[0].Kind != problem.RemoteKeyMissing {
		t.Errorf("got problems %v, want a missing key", r.Problems())
	}
}

func TestWrongIndexesDoNotChangeResults(t *testing.T) {
	t.Parallel()
	// change adds to the last four bytes of each entry, which are the position in the offset index and the offset in the time index.
	change := func(index []byte, entrySize int, by uint32) {
		for at := entrySize - 4; at < len(index); at += entrySize {
			binary.BigEndian.PutUint32(index[at:], binary.BigEndian.Uint32(index[at:])+by)
		}
	}
	for name, damage := range map[string]func(offsets, times []byte, batchSize uint32){
		"later batches":   func(offsets, _ []byte, batchSize uint32) { change(offsets, 8, 3*batchSize) },
		"inside batches":  func(offsets, _ []byte, _ uint32) { change(offsets, 8, 7) },
		"beyond the end":  func(offsets, _ []byte, _ uint32) { change(offsets, 8, 1<<20) },
		"later timestamp": func(_, times []byte, _ uint32) { change(times, 12, 4) },
	} {
		bubble(t, name, func(t *testing.T) {
			f := newFixture(t)
			f.fill(1, 30, 100)
			l := f.upload(object.Options{ChunkSize: 1000})
			f.dropChecksums(0)
			sealed := must(f.log.Tiering().LendSegment(0))
			defer sealed.Release()
			f.edit(0, object.IndexesObject, func(data []byte) []byte {
				damage(data[:len(sealed.OffsetIndex)], data[len(sealed.OffsetIndex):][:len(sealed.TimeIndex)], uint32(sealed.Size/30))
				return data
			})
			r, stop := f.start(Config{CacheBytes: 1 << 20})
			defer stop()
			for offset := kafka.Offset(29); offset >= 0; offset-- {
				if !bytes.Equal(must(consume(r, l, offset, offset+1, 1)), f.local(offset, offset+1)) {
					t.Errorf("offset %d differs", offset)
				}
				if got, _, err := r.OffsetForTimestamp(t.Context(), testPartition, l, testNow+int64(offset)); got.Offset != offset {
					t.Errorf("got %v, %v for the timestamp of offset %d", got, err, offset)
				}
			}
		})
	}
}

func TestMarkersOverrideACorruptTransactionIndex(t *testing.T) {
	t.Parallel()
	// The transaction index ends the object. Its last entry ends with four numbers of 8 bytes: the producer, and the first, last and last stable offset.
	// The last stable offset moves beyond the marker, where a follower can also have put it.
	for field, fromEnd := range map[string]int{"producer": 25, "first offset": 17, "last offset": 9, "last stable offset": 1} {
		f := newFixture(t)
		f.write(-1, 0, 10, testNow)
		f.write(-1, 0, 10, testNow)
		f.write(7, 0, 10, testNow, testNow, testNow)
		f.endTransaction(7, false)
		f.roll()
		l := f.upload(object.Options{ChunkSize: 1000})
		f.dropChecksums(0)
		f.edit(0, object.IndexesObject, func(data []byte) []byte { data[len(data)-fromEnd] ^= 1; return data })
		r, stop := f.start(Config{CacheBytes: 1 << 20})
		got, err := fetch(r, l, Request{MaxBytes: 1000, Committed: true})
		stop()
		hidden := slices.ContainsFunc(got.Aborted, func(a storage.AbortedTransaction) bool { return a.Producer == 7 && a.First == 2 && a.Last == 5 })
		if err == nil && !hidden || err != nil && field != "last offset" {
			t.Errorf("corrupt %s: got %+v, %v", field, got.Aborted, err)
		}
	}
}

func TestHangingBucket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.fill(1, 5, 100)
		l := f.upload(object.Options{ChunkSize: 1000})
		var healthy atomic.Bool
		f.beforeGet = func(ctx context.Context, _ string) error {
			if !healthy.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		r, stop := f.start(Config{CacheBytes: 1 << 20})
		defer stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := r.OffsetForTimestamp(ctx, testPartition, l, 0)
		wantRetriable(t, err)
		_, err = consume(r, l, 0, 5, 500)
		if wantRetriable(t, err); f.requests.Load() != 1 {
			t.Errorf("got %d requests, want one shared download", f.requests.Load())
		}
		healthy.Store(true)
		time.Sleep(maxBackoff)
		must(consume(r, l, 0, 5, 500))
	})
}

// Records without their aborted transactions would look committed, so a read_committed fetch waits for the transaction index of the marker's segment.
func TestHangingTransactionIndex(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.write(7, 0, 10, testNow, testNow)
		f.roll()
		f.endTransaction(7, false)
		f.roll()
		l := f.upload(object.Options{ChunkSize: 1000})
		var healthy atomic.Bool
		f.beforeGet = func(ctx context.Context, key string) error {
			if !healthy.Load() && filepath.Base(key) == filepath.Base(f.path(1, object.IndexesObject)) {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		r, stop := f.start(Config{CacheBytes: 1 << 20})
		defer stop()
		committed := Request{MaxBytes: 500, Committed: true}
		for range 2 {
			if got := must(r.Read(testPartition, l, committed)); !got.Pending || len(got.Records) > 0 {
				t.Fatalf("got %+v without the transaction index", got)
			}
			synctest.Wait()
		}
		if !bytes.Equal(must(consume(r, l, 0, 3, 500)), f.local(0, 3)) {
			t.Error("the records of a read_uncommitted fetch differ")
		}
		_, err := fetch(r, l, committed)
		wantRetriable(t, err)

		healthy.Store(true)
		time.Sleep(maxBackoff)
		got := must(fetch(r, l, committed))
		if !bytes.Equal(got.Records, f.local(0, 2)) || len(got.Aborted) != 1 || got.Aborted[0].Producer != 7 || got.Aborted[0].First != 0 {
			t.Errorf("got %+v after the recovery", got)
		}
	})
}

// The catalog answers these searches, even while other searches occupy every slot.
func TestSearchesAboveAllRemoteTimestampsNeedNoBucket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.fill(3, 5, 100)
		l := f.upload(object.Options{ChunkSize: 1000})
		f.beforeGet = func(ctx context.Context, _ string) error { <-ctx.Done(); return ctx.Err() }
		r, stop := f.start(Config{CacheBytes: 1 << 20, MaxPending: 1})
		defer stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var hanging sync.WaitGroup
		defer hanging.Wait()
		hanging.Go(func() { _, _, _ = r.OffsetForTimestamp(ctx, testPartition, l, 0) })
		synctest.Wait()

		local := storage.TimestampOffset{TimestampMs: testNow + 15, Offset: 15}
		if got, err := r.MaxTimestamp(ctx, testPartition, l, local); got != local || err != nil {
			t.Errorf("MaxTimestamp = %v, %v; want %v", got, err, local)
		}
		if got, found, err := r.OffsetForTimestamp(ctx, testPartition, l, local.TimestampMs); found || err != nil {
			t.Errorf("OffsetForTimestamp = %v, %v; want no record", got, err)
		}
		if ctx.Err() != nil || f.requests.Load() != 1 {
			t.Errorf("the searches waited or downloaded: %v, %d requests", ctx.Err(), f.requests.Load())
		}
	})
}

func TestHoleInTheCatalog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.fill(3, 5, 100)
		l := f.upload(object.Options{ChunkSize: 1000})
		f.setState(f.segments[1], core.DeleteStarted)
		r, stop := f.start(Config{CacheBytes: 1 << 20})
		defer stop()
		if !must(r.Read(testPartition, l, Request{Offset: 7, MaxBytes: 500})).Pending {
			t.Error("the first read is not pending")
		}
		_, err := consume(r, l, 7, 15, 500)
		wantRetriable(t, err)
		_, _, err = r.OffsetForTimestamp(t.Context(), testPartition, l, testNow+7)
		wantRetriable(t, err)
		_, err = r.MaxTimestamp(t.Context(), testPartition, l, storage.TimestampOffset{TimestampMs: testNow + 15, Offset: 15})
		wantRetriable(t, err)
	})
}
