package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
)

func TestRewind(t *testing.T) {
	s := New()
	load := func(key, value []byte) {
		if err := s.Load(s.End(), -1, key, value); err != nil {
			t.Fatal(err)
		}
	}
	for group, d := range map[string]*partitionState{
		"behind":  {start: 3, batches: []Batch{{4, 9, 2, 1}}},
		"partly":  {start: 3, batches: []Batch{{4, 12, 2, 1}, {15, 16, 2, 1}}},
		"further": {start: 20, batches: []Batch{{21, 22, 2, 1}}},
	} {
		r := entry(typeSnapshot, Part{Group: group}.key(), d.snapshot())
		load(r.Key, r.Value)
	}
	records := Rewind(s, func(kafka.TopicID, kafka.PartitionID) kafka.Offset { return 10 })
	if len(records) != 2 {
		t.Errorf("got %d records, want 2", len(records))
	}
	for _, r := range records {
		load(r.Key, r.Value)
	}
	for group, want := range map[string]partitionState{"partly": {start: 3, batches: []Batch{{4, 9, 2, 1}}}, "further": {start: 10}} {
		if got, _ := s.(*state).parts.Get(Part{Group: group}.key()); got.start != want.start || !slices.Equal(got.batches, want.batches) {
			t.Errorf("%s: got %+v, want %+v", group, got, want)
		}
	}
}
