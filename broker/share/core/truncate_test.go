package core

import (
	"reflect"
	"testing"

	"kvorum/internal/kafka"
)

func TestTruncateKeepsTheProgressBeforeTheEnd(t *testing.T) {
	released, acknowledged := Batch{Range{10, 11}, Available, 2}, Batch{Range{12, 19}, Acknowledged, 1}
	stored := Stored{Start: 10, Done: 8, Batches: []Batch{released, acknowledged}}
	for end, want := range map[kafka.Offset]Stored{
		20: stored,
		15: {Start: 10, Done: 3, Batches: []Batch{released, {Range{12, 14}, Acknowledged, 1}}},
		10: {Start: 10},
		4:  {Start: 4},
	} {
		if got, changed := stored.Truncate(end); !reflect.DeepEqual(got, want) || changed != (end < 20) {
			t.Errorf("end %d: got %+v and changed=%t, want %+v", end, got, changed, want)
		}
	}
}
