package repair

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
	"kvorum/protocol/batch"
)

// TestEveryFlippedHeaderBit covers the first, a middle, an indexed and the last batch of a segment, the first of a leader epoch, and the last of the log.
func TestEveryFlippedHeaderBit(t *testing.T) {
	p := newPartition(t, 2, false)
	p.fill(24)
	r, want := p[0], p[0].content()
	second := r.locate(40).Segment
	for _, at := range []kafka.Offset{0, 2, r.locate(12).IndexOffset, 26, second - 1, second, 47} {
		for bit := range 28 * 8 {
			if at == 26 && bit == 15*8 {
				continue // The batch gets the epoch of its predecessor, which only the comparison of digests reveals.
			}
			r.edit(r.locate(at), func(b []byte) { b[bit/8] ^= 1 << (bit % 8) })
			from := []kafka.Offset{0, at, min(at+2, 47)}[bit%3]
			got, err := r.consume(from)
			if rest, _ := p[1].consume(from); !bytes.HasPrefix(rest, got) || err == nil && len(got) < len(rest) {
				t.Fatalf("bit %d at offset %d: a consumer from offset %d has received wrong batches, and error %v", bit, at, from, err)
			}
			must(t, r.log.Corruptions().Inspect(at, 0))
			if r.retry(); r.log.Corruptions().First() != nil || !bytes.Equal(r.content(), want) {
				t.Fatalf("bit %d at offset %d is not repaired: %+v", bit, at, r.Status().Open)
			}
		}
	}
}

func TestOneIntactCopyOfEachBatchHealsAllReplicas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const batches = 40
		p := newPartition(t, 3, rapid.Bool().Draw(t, "compact"))
		p.fill(batches)
		want := p[0].content()
		var edits []func()
		for _, i := range rapid.SliceOfDistinct(rapid.IntRange(0, batches-1), rapid.ID).Draw(t, "batches") {
			for _, n := range rapid.SliceOfNDistinct(rapid.IntRange(0, 2), 1, 2, rapid.ID).Draw(t, "replicas") {
				where, change := p[n].locate(kafka.Offset(2*i)), func(b []byte) { clear(b) }
				if rapid.Bool().Draw(t, "flip") { // Wrong base offsets and epochs in adjacent batches are left to the comparison of digests.
					at := rapid.OneOf(rapid.IntRange(8, 11), rapid.IntRange(16, 90)).Draw(t, "byte")
					change = func(b []byte) { b[at] ^= 2 }
				}
				edits = append(edits, func() { p[n].edit(where, change) })
			}
		}
		for _, edit := range edits {
			edit()
		}
		if got, _ := p[0].consume(0); !bytes.HasPrefix(want, got) {
			t.Fatal("a consumer has received wrong batches")
		}
		p.heal()
		p.expect(want)
	})
}

// No replica has the batches on both sides of the gap. Without a gap, the same damage must not hide that a batch is lost.
func TestGapBetweenCorruptBatchesIsNotLost(t *testing.T) {
	for _, damage := range []func([]byte){func(b []byte) { clear(b) }, func(b []byte) { b[40] ^= 1 }} {
		for _, bases := range [][]kafka.Offset{{0, 2, 6, 8}, {0, 2, 4, 6, 8}} {
			p := newPartition(t, 2, true)
			for _, r := range p {
				for _, base := range bases {
					_, err := r.log.AppendFollower(batch.AppendEmpty(nil, base, base+2, 1), testNow)
					must(t, err)
				}
				r.log.SetHighWatermark(10)
			}
			want, gap := p[0].content(), len(bases) == 4
			for i, r := range p {
				own, middle := r.locate(kafka.Offset(2+4*i)), r.locate(4)
				if r.edit(own, damage); !gap {
					r.edit(middle, damage)
				}
			}
			if p.heal(); gap {
				p.expect(want)
			} else if open := p[0].Status().Open; len(open) != 1 || describe(open[0].Lost) != "4-5" {
				t.Errorf("got %+v, want offsets 4-5 to be lost", open)
			}
		}
	}
}

// appendAt appends batches of equal size that have one offset each.
func (r *replica) appendAt(offsets ...kafka.Offset) {
	for _, at := range offsets {
		b := batch.NewBuilder(batch.Compression{})
		b.Add(testNow, fmt.Append(nil, at), []byte("value"))
		_, err := r.log.AppendFollower(b.AppendTo(nil, at, 1), testNow)
		must(r.t, err)
		r.log.SetHighWatermark(at + 1)
	}
}

func TestOtherBatchesOfTheSameSizeDoNotHideALoss(t *testing.T) {
	p := newPartition(t, 2, true)
	p[0].appendAt(0, 2, 3)
	p[1].appendAt(0, 1, 2, 3)
	p[0].corrupt(2)
	p[1].corrupt(2)
	if p.heal(); len(p[0].Status().Open) != 1 {
		t.Error("offset 1 has replaced the lost offset 2")
	}
}

func TestUndetectedGapOfASourceIsNotCopied(t *testing.T) {
	p := newPartition(t, 3, true)
	p[0].appendAt(0, 1, 2, 3, 4)
	p[1].appendAt(0, 1, 3, 4)
	p[2].appendAt(0, 1, 2, 3, 4)
	for _, at := range []kafka.Offset{3, 2, 1} {
		p[0].corrupt(at)
	}
	p.heal()
	p[:1].expect(p[2].content())
}

func TestRepairFetchesOnlyTheCorruptBatch(t *testing.T) {
	p := newPartition(t, 3, false)
	p.fill(60)
	want, size := p[0].content(), int64(0)
	for _, at := range []kafka.Offset{10, 50, 100} {
		size += p[0].locate(at).Size
		p[0].corrupt(at)
	}
	p.heal()
	p.expect(want)
	if got := p[0].Status().Counts; got != (Counts{Found: 3, Repaired: 3, FetchedBytes: size}) {
		t.Errorf("got %+v, want 3 repairs of %d bytes in total", got, size)
	}
	if got := kindsOf(p[0]); !slices.Equal(got, []problem.Kind{problem.DiskUnreliable, problem.CorruptionRepaired}) {
		t.Errorf("got problems %v", got)
	}
}

func TestAdviceToReplaceADiskCountsEachSegmentOnceAcrossRestarts(t *testing.T) {
	p := newPartition(t, 1, false)
	p.fill(60)
	for i, at := range []kafka.Offset{10, 50, 100} {
		p[0].corrupt(at)
		p[0].scrub()
		p[0].retry()
		p[0].stop()
		p[0].start()
		if got := kindsOf(p[0]); slices.Contains(got, problem.DiskUnreliable) != (i == 2) {
			t.Errorf("after %d corrupt segments: got problems %v", i+1, got)
		}
	}
}

func kindsOf(r *replica) (kinds []problem.Kind) {
	for _, p := range r.Problems() {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func TestSegmentCutAtABatchBoundaryStaysCorruptAcrossRestarts(t *testing.T) {
	p := newPartition(t, 2, false)
	p.fill(40)
	r, want, where := p[0], p[0].content(), p[0].locate(10)
	r.stop()
	must(t, vfs.Replace(r.options.FS, where.File, want[:where.Position]))
	r.start()
	if _, err := r.consume(0); err == nil {
		t.Fatal("a consumer has skipped the missing records")
	}
	r.stop()
	r.start()
	if got := kindsOf(r); !slices.Equal(got, []problem.Kind{problem.LogCorrupt}) {
		t.Errorf("got problems %v after a restart", got)
	}
	r.retry()
	p.expect(want)
}

func TestBatchInsideARecordIsNotMistakenForTheNextBatch(t *testing.T) {
	p := newPartition(t, 1, false)
	b := batch.NewBuilder(batch.Compression{})
	b.Add(testNow, nil, batch.AppendEmpty(nil, 1, 2, 2))
	b.Add(testNow, nil, nil)
	p.append(b.AppendTo(nil, 0, 0))
	p.fill(2)
	p[0].edit(p[0].locate(0), func(b []byte) { clear(b[:20]) })
	if p[0].scrub(); len(p[0].log.Corruptions().All()) != 1 || p[0].log.Corruptions().First().To != 2 {
		t.Errorf("got %+v, want the offsets up to 2", p[0].log.Corruptions().All())
	}
}

func TestRepairSurvivesAPowerLoss(t *testing.T) {
	p := newPartition(t, 2, false)
	p.fill(40)
	r, want := p[0], p[0].content()
	r.corrupt(10)
	r.stop()
	disk := vfstest.NewCrashing(r.options.FS.(*pebblevfs.MemFS))
	r.options.FS = disk
	r.start()
	p.heal()
	if len(disk.Images) < 3 {
		t.Fatalf("got only %d crash images", len(disk.Images))
	}
	for _, image := range slices.Clone(disk.Images) {
		r.stop()
		r.options.FS = image
		r.start()
		p.heal()
		p.expect(want)
	}
}

// table returns the latest value of each key that is not deleted, as a read_committed consumer sees it.
func (r *replica) table() map[string]string {
	aborted, err := r.log.AbortedTransactions(0, r.log.LogEnd())
	must(r.t, err)
	values, skipping, open := map[string]string{}, false, false
	for v := range batch.AllValidated(r.content()) {
		for len(aborted) > 0 && aborted[0].First <= v.LastOffset() {
			aborted, skipping = aborted[1:], true
		}
		if m, ok, _ := v.EndTxn(); ok {
			skipping, open = skipping && m.Commit, false
		}
		if open = open || v.Transactional() && !v.Control(); v.Control() || v.Transactional() && skipping {
			continue
		}
		for it := v.Records(); it.Next(); {
			if record := it.Record(); record.Value == nil {
				delete(values, string(record.Key))
			} else {
				values[string(record.Key)] = string(record.Value)
			}
		}
	}
	if open {
		r.t.Fatalf("the last transaction has no marker")
	}
	return values
}

// compact compacts the whole log on a given day. Tombstones expire after one day.
func (r *replica) compact(day int) {
	nowMs := testNow + int64(day)*86_400_001
	must(r.t, r.log.Roll(nowMs))
	dirty, err := r.log.DirtyRange(0, nowMs)
	must(r.t, err)
	if dirty.DirtyBytes > 0 {
		_, _, err = r.log.Compact(r.t.Context(), dirty, storage.CleanerOptions{KeyMemory: 1 << 16}, func(context.Context, int) error { return nil }, nowMs)
		must(r.t, err)
	}
}

// The replicas compact at different times. A repair must either preserve the value of every key, or ask for a copy of the whole log.
func TestRepairNeverRevivesDeletedOrAbortedRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := newPartition(t, 2, true)
		for day := range rapid.IntRange(1, 25).Draw(t, "days") {
			b := batch.NewBuilder(batch.Compression{})
			transactional := rapid.Bool().Draw(t, "transactional")
			if transactional {
				b.SetProducer(7, int16(day), 0, true)
			}
			for _, n := range rapid.SliceOfN(rapid.IntRange(0, 11), 1, 3).Draw(t, "records") {
				b.Add(testNow, fmt.Append(nil, n/2), [][]byte{nil, fmt.Append(nil, "day", day)}[n%2])
			}
			p.append(b.AppendTo(nil, 0, 0))
			if transactional {
				p.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 7, ProducerEpoch: int16(day), Commit: rapid.Bool().Draw(t, "commit")}))
			}
			if n := rapid.IntRange(0, 3).Draw(t, "compacts"); n < len(p) {
				p[n].compact(day)
			}
		}
		r, want := p[0], p[0].table()
		at := kafka.Offset(rapid.Int64Range(0, int64(r.log.LogEnd())-1).Draw(t, "offset"))
		if rapid.Bool().Draw(t, "zeroed") {
			r.edit(r.locate(at), func(b []byte) { clear(b) })
		} else {
			r.corrupt(at)
		}
		p.heal()
		if open := r.Status().Open; len(open) == 1 && open[0].State == Rebuilding {
			return
		}
		if got := r.table(); !maps.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestSkipLosesOnlyWhatNoReplicaHas(t *testing.T) {
	p := newPartition(t, 3, false)
	p.fill(20)
	r, lost, original := p[0], p[0].locate(12), p[0].content()
	for _, at := range []kafka.Offset{14, 12, 10} {
		r.corrupt(at)
	}
	p[1].corrupt(12)
	p[2].corrupt(12)
	p[2].down = true
	p.heal()
	if _, err := r.Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{}); err == nil || r.Status().Open[0].State != Waiting {
		t.Fatalf("records that a stopped replica may have were given up: %v, %+v", err, r.Status().Open)
	}
	p[2].down = false
	p.heal()
	for _, dryRun := range []bool{true, false} {
		if got := r.Problems()[0]; got.Kind != problem.RecordsUnrecoverable || !strings.Contains(got.Summary, "offsets 12-13 ") {
			t.Fatalf("got problem %+v", got)
		}
		if got, err := r.Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{DryRun: dryRun}); err != nil || describe(got) != "12-13" {
			t.Fatalf("skipped %v, %v", got, err)
		}
	}
	p.heal()
	p.expect(slices.Concat(original[:lost.Position], batch.AppendEmpty(nil, 12, 14, 2), original[lost.Position+lost.Size:]))
	if r.setAside < lost.Size {
		t.Errorf("%d bytes were set aside, want at least %d", r.setAside, lost.Size)
	}
}

func TestSkipKeepsTheIntactBatchesBetweenOtherCorruptRanges(t *testing.T) {
	p := newPartition(t, 1, false)
	p.fill(20)
	r := p[0]
	for _, at := range []kafka.Offset{26, 14, 2} {
		r.edit(r.locate(at), func(b []byte) { clear(b) })
	}
	p.heal()
	_, err := r.Skip(t.Context(), orders, 2, 4, SkipOptions{})
	must(t, err)
	for range 2 {
		p.heal()
		if got, err := r.Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{DryRun: true}); err != nil || describe(got) != "14-15, 26-27" {
			t.Fatalf("got the lost offsets %s, %v", describe(got), err)
		}
		r.stop()
		r.start()
	}
}

func TestSkipRecreatesTransactionMarkers(t *testing.T) {
	p := newPartition(t, 1, false)
	outcomes := []bool{true, false, true}
	for i, commit := range outcomes {
		b := batch.NewBuilder(batch.Compression{})
		b.SetProducer(7, 0, int32(i), true)
		b.Add(testNow, nil, []byte("payment"))
		p.append(b.AppendTo(nil, 0, 0))
		p.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 7, Commit: commit}))
	}
	for _, at := range []kafka.Offset{5, 3, 1} {
		p[0].corrupt(at)
	}
	p.heal()
	_, err := p[0].Skip(t.Context(), orders, 0, math.MaxInt64, SkipOptions{})
	must(t, err)
	var got []bool
	for v := range batch.AllValidated(p[0].content()) {
		if m, ok, _ := v.EndTxn(); ok && m.ProducerID == 7 {
			got = append(got, m.Commit)
		}
	}
	if !slices.Equal(got, outcomes) {
		t.Errorf("the markers have the outcomes %v, want %v", got, outcomes)
	}
}

func TestBatchOfTheSameSizeWithoutItsTombstoneIsNotUsed(t *testing.T) {
	p := newPartition(t, 2, true)
	for _, records := range [][]string{{"a=1"}, {"a", "b=1", "c=1"}, {"d=1"}} {
		b := batch.NewBuilder(batch.Compression{})
		for _, record := range records {
			if key, value, found := strings.Cut(record, "="); found {
				b.Add(testNow, []byte(key), []byte(value))
			} else {
				b.Add(testNow, []byte(key), nil)
			}
		}
		p.append(b.AppendTo(nil, 0, 0))
	}
	for day := 3; day < 8; day++ {
		p[1].compact(day)
	}
	if own, source := p[0].locate(2).Size, p[1].locate(2).Size; own != source {
		t.Fatalf("the delete horizon should make up for the tombstone, but the batches have %d and %d bytes", own, source)
	}
	p[0].corrupt(2)
	for _, p[1].untagged = range []bool{false, true} {
		p.heal()
		if open := p[0].Status().Open; len(open) != 1 || open[0].State != Rebuilding {
			t.Errorf("untagged %t: got %+v, want a range that needs a copy of the whole log", p[1].untagged, open)
		}
	}
}

func TestUncommittedBatchIsUsedOnlyIfTheLogHadIt(t *testing.T) {
	for name, test := range map[string]struct {
		sourceEpoch      kafka.LeaderEpoch
		at               kafka.Offset
		zeroed, repaired bool
	}{
		"confirmed by the next batch": {2, 4, true, true},
		"confirmed by its header":     {2, 5, false, true},
		"unconfirmed":                 {2, 5, true, false},
		"from another leader":         {3, 4, false, false},
	} {
		p := newPartition(t, 2, false)
		p.fill(2)
		for i, epoch := range []kafka.LeaderEpoch{2, test.sourceEpoch} {
			for at := kafka.Offset(4); at < 6; at++ {
				b := batch.NewBuilder(batch.Compression{})
				b.Add(testNow, nil, []byte("retried"))
				_, err := p[i].log.AppendFollower(b.AppendTo(nil, at, epoch), testNow)
				must(t, err)
			}
		}
		if test.zeroed {
			p[0].edit(p[0].locate(test.at), func(b []byte) { clear(b) })
		} else {
			p[0].corrupt(test.at)
		}
		p.heal()
		if open := p[0].Status().Open; (len(open) == 0) != test.repaired || len(open) > 0 && open[0].State != Waiting {
			t.Errorf("%s: got the open ranges %+v", name, open)
		}
	}
}
