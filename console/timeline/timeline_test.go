package timeline

import (
	"testing"

	"kvorum/admin/metadata"
	"kvorum/internal/kafka"
)

func TestTimelineIsBounded(t *testing.T) {
	var tl Page
	anna, bert := &metadata.Author{Principal: "User:anna"}, &metadata.Author{Principal: "User:bert"}
	for i := range kafka.Offset(3 * MaxEvents * 30) {
		author := anna
		if i/30%2 == 1 {
			author = bert // Each request writes 30 records.
		}
		tl.add(metadata.Change{Offset: i, TimeMs: 7, Author: author}, nil)
	}
	if len(tl.Events) != MaxEvents || *tl.Older != 2*MaxEvents*30-1 {
		t.Fatalf("got %d events, older offset %d", len(tl.Events), *tl.Older)
	}
	for _, e := range tl.Events {
		if e.Records != 30 || e.Last-e.First != 29 || len(e.Changes) != maxChanges {
			t.Fatalf("got an event with %d records, offsets %d to %d, and %d changes", e.Records, e.First, e.Last, len(e.Changes))
		}
	}
}
