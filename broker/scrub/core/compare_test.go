package core

import (
	"bytes"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/scrubbing"
)

func offsets(from, to kafka.Offset) []scrubbing.Range { return []scrubbing.Range{{From: from, To: to}} }

// readingOf returns a reading with a batch of ten records at each base offset.
func readingOf(bases ...kafka.Offset) (r Reading) {
	r.Comparable.To = 1000
	for _, base := range bases {
		r.Batches = append(r.Batches, Batch{Base: base, Last: base + 9, CRC: uint32(base), Size: 100})
	}
	return r
}

func TestCompare(t *testing.T) {
	remove := func(r *Reading) { r.Batches = readingOf(0, 40, 50).Batches }
	shift := func(r *Reading) { r.Batches[1].Base, r.Batches[1].Last = 26, 35 }
	conflict := Differences{Conflicts: offsets(10, 20)}
	for name, c := range map[string]struct {
		change       func(*Reading)
		compactedEnd kafka.Offset
		want         Differences
	}{
		"shared gap":              {func(*Reading) {}, 0, Differences{}},
		"gap":                     {remove, 0, Differences{PeerGaps: offsets(10, 20)}},
		"gap after compaction":    {remove, 10, Differences{PeerGaps: offsets(10, 20)}},
		"compacted gap":           {remove, 20, Differences{}},
		"known corruption":        {func(r *Reading) { remove(r); r.Corrupt = offsets(10, 40) }, 0, Differences{}},
		"records":                 {func(r *Reading) { r.Batches[1].CRC++ }, 0, conflict},
		"compacted records":       {func(r *Reading) { r.Batches[1].Rewritten = true }, 20, Differences{}},
		"records, not rewritten":  {func(r *Reading) { r.Batches[1].CRC++ }, 60, conflict},
		"gap above the cleaner":   {func(r *Reading) { remove(r); r.CompactedEnd = 60 }, 0, Differences{PeerSuspects: offsets(10, 20)}},
		"forgotten compaction":    {func(r *Reading) { remove(r); r.Batches[1].Rewritten = true }, 0, Differences{PeerSuspects: offsets(10, 20)}},
		"epoch, though compacted": {func(r *Reading) { r.Batches[1].Epoch++ }, 60, conflict},
		"shift, though compacted": {shift, 60, Differences{Conflicts: offsets(10, 36)}},
		"gaps on both": {func(r *Reading) { shift(r); r.Batches[1].CRC++ }, 0,
			Differences{Conflicts: append(offsets(10, 20), offsets(26, 36)...)}},
	} {
		local, peer := readingOf(0, 10, 40, 50), readingOf(0, 10, 40, 50)
		c.change(&peer)
		peer.CleanedEnd, peer.CompactedEnd = c.compactedEnd, max(peer.CompactedEnd, c.compactedEnd)
		if got := Compare(local, peer); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		if got := Compare(peer, local); !reflect.DeepEqual(got.LocalGaps, c.want.PeerGaps) || len(got.Conflicts) != len(c.want.Conflicts) {
			t.Errorf("%s, reversed: got %+v", name, got)
		}
		if !c.want.None() && bytes.Equal(local.Batches.Digest(), peer.Batches.Digest()) {
			t.Errorf("%s: the digests are equal", name)
		}
	}
}

func TestRetentionCompactionAndUncommittedRecordsAreNoDifference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		offset := func() kafka.Offset { return kafka.Offset(rapid.IntRange(0, 80).Draw(t, "offset")) }
		replica := func() (r Reading) {
			r.Comparable, r.CompactedEnd = scrubbing.Range{From: offset(), To: 80 - offset()}, offset()
			r.CleanedEnd = r.CompactedEnd
			for _, b := range readingOf(0, 10, 20, 40, 50, 60, 70).Batches {
				if b.Last < r.CompactedEnd || !b.offsets().Overlaps(r.Comparable) {
					if b.Rewritten, b.Size = true, rapid.Uint32Range(0, 2).Draw(t, "size"); b.Size == 0 {
						continue
					}
				}
				r.Batches = append(r.Batches, b)
			}
			return r
		}
		if d := Compare(replica(), replica()); !d.None() {
			t.Fatalf("got %+v", d)
		}
	})
}

func TestSkippedOffsetsConflictWithRecords(t *testing.T) {
	empty := BatchOf(batch.AppendEmpty(nil, 0, 10, 0))
	skipped, other := readingOf(), readingOf()
	skipped.Batches, _ = DecodeBatches(Batches{empty}.Encode())
	for b, want := range map[Batch]int{
		empty:                                 0,
		{Last: 9, Size: 100}:                  1,
		{Last: 9, Size: 100, Rewritten: true}: 1,
		{Last: 9, Size: empty.Size, Rewritten: true}: 0,
	} {
		other.Batches = Batches{b}
		if d := Compare(skipped, other); len(d.Conflicts) != want || len(Compare(other, skipped).Conflicts) != want {
			t.Errorf("%+v: got %+v, want %d conflicts", b, d, want)
		}
	}
}

func FuzzDecodeBatches(f *testing.F) {
	f.Add([]byte("short"))
	f.Add(Batches{{Base: 1, Last: 2, Epoch: 3, CRC: 4, Size: 5, Rewritten: true}}.Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if bs, err := DecodeBatches(data); err == nil && !bytes.Equal(bs.Encode(), data) {
			t.Errorf("%x decoded as %v", data, bs)
		}
	})
}
