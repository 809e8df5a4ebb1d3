package core

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/storage/tier"
)

func TestSnapshotPreservesTheFold(t *testing.T) {
	c := new(Catalog)
	add(t, c, remote(1, 0, 99, 0, 0), CopyFinished, DeleteStarted, DeleteFinished)
	add(t, c, remote(2, 100, 199, 1, 100), CopyFinished, DeleteStarted)
	add(t, c, remote(3, 200, 299, 1, 210, 2, 250), CopyFinished)
	add(t, c, remote(4, 300, 399, 2, 300))
	for i, id := range []byte{7, 5, 6} { // three copies of the same records
		s := remote(id, 300, 399, 2, 300)
		s.TxnIndexEmpty = true
		add(t, c, s)
		if err := c.Apply(Record{Type: SegmentUpdated, Segment: Segment{ID: s.ID, State: CopyFinished, EventMs: int64(i), Custom: []byte{id}}}); err != nil {
			t.Fatal(err)
		}
	}
	data := c.AppendSnapshot(nil)
	got, err := ReadSnapshot(&kbin.Reader{Src: data})
	if err != nil {
		t.Fatal(err)
	}
	sorted := func(c *Catalog) []Segment {
		return slices.SortedFunc(c.All(), func(a, b Segment) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	}
	if !reflect.DeepEqual(sorted(got), sorted(c)) || got.MemoryBytes() != c.MemoryBytes() {
		t.Errorf("got %+v in %d bytes, want %+v in %d bytes", sorted(got), got.MemoryBytes(), sorted(c), c.MemoryBytes())
	}
	for epoch, want := range c.epochs {
		x := got.epochs[epoch]
		if x.deletedEnd != want.deletedEnd || !slices.EqualFunc(x.spans, want.spans, func(a, b span) bool { return compareSpans(a, b) == 0 }) {
			t.Errorf("epoch %d has index %+v, want %+v", epoch, x, want)
		}
	}
	if e, _ := got.Find(LogOf(tier.Layout{End: 400, Epochs: epochs(2, 250)}), 300); e.Segment.ID != (SegmentID{6}) {
		t.Errorf("found %+v, want the latest copy", e.Segment)
	}
	for n := range data {
		if _, err := ReadSnapshot(&kbin.Reader{Src: data[:n]}); err == nil {
			t.Errorf("accepted the first %d of %d bytes", n, len(data))
		}
	}
}
