package plan

import (
	"bytes"
	"slices"
	"testing"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

func TestSegmentsSpanSeveralLists(t *testing.T) {
	var want, got [][]byte
	for i := range 15_000 {
		want = append(want, CatalogRecords(events, segment(1, kafka.Offset(i+1), 0, i))[0].Append(nil))
	}
	lists := slices.Collect(EncodeSegments(want))
	for _, list := range lists {
		segments, err := DecodeSegments(events, list)
		check(t, err)
		got = append(got, segments...)
	}
	if len(lists) != 2 || !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("got %d segments in %d lists, want the original %d in 2 lists", len(got), len(lists), len(want))
	}
	if _, err := DecodeSegments(core.Partition{}, lists[0]); err == nil {
		t.Error("the list of another partition was accepted")
	}
	if _, err := DecodeSegments(events, lists[0][:50]); err == nil {
		t.Error("a truncated list was accepted")
	}
}

func FuzzSegmentList(f *testing.F) {
	for list := range EncodeSegments([][]byte{CatalogRecords(events, segment(1, 10, 0, 0))[0].Append(nil)}) {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list []byte) {
		segments, _ := DecodeSegments(events, list)
		check(t, validateSegments(events, segments))
	})
}
