package share

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// logOf returns a log with one batch per text and one record per word.
func logOf(texts ...string) (data []byte) {
	at := kafka.Offset(0)
	for _, text := range texts {
		var b batch.Builder
		b.Reset()
		for _, word := range strings.Fields(text) {
			b.Add(0, nil, []byte(word))
		}
		data = b.AppendTo(data, at, 0)
		at += kafka.Offset(b.Count())
	}
	return data
}

// TestOversizedDeadLetterKeepsOnlyHeaders checks that a record that is too large for the dead-letter topic is written with only its headers and does
// not block other records (KAFKA-20771).
func TestOversizedDeadLetterKeepsOnlyHeaders(t *testing.T) {
	const maxBytes = 1000
	log := logOf("a b "+strings.Repeat("x", 5000)+" c", "d")
	letter := core.DeadLetter{Range: core.Range{First: 1, Last: 4}, Deliveries: 2, Cause: core.Rejected}
	var got []string
	for next := letter.First; next <= letter.Last; {
		copies, part := map[kafka.Offset]batch.Record{}, letter
		part.Last = extract(log, next, letter.Last, maxBytes, copies)
		data, after := write("g", kafka.TopicPartition{Topic: "t"}, part, next, copies, maxBytes, 0)
		if len(data) > maxBytes || after <= next {
			t.Fatalf("batch for offsets %d to %d has %d bytes", next, after-1, len(data))
		}
		for v := range batch.All(data) {
			records, err := v.AppendInflated(nil, maxBytes)
			if err != nil {
				t.Fatal(err)
			}
			for it := v.RecordsIn(records); it.Next(); {
				got = append(got, fmt.Sprintf("%s %d", it.Record().Value, it.Record().HeaderCount))
			}
		}
		next = after
	}
	if want := []string{"b 6", " 6", "c 6", "d 6"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got dead letters %q, want %q", got, want)
	}
}

// TestExtractStopsAtSizeLimit checks that the decompressed contents of a whole log read are not held in memory at the same time (KAFKA-20723).
func TestExtractStopsAtSizeLimit(t *testing.T) {
	log := logOf(strings.Repeat("x", 5000), strings.Repeat("y", 5000), "z")
	for _, test := range []struct{ next, maxBytes, want int }{{0, 1000, 0}, {0, 6000, 1}, {0, 1 << 20, 2}, {1, 1 << 20, 2}, {7, 1 << 20, 9}} {
		copies := map[kafka.Offset]batch.Record{}
		if got := extract(log, kafka.Offset(test.next), 9, test.maxBytes, copies); int(got) != test.want {
			t.Errorf("%+v: examined offsets up to %d and copied %d records", test, got, len(copies))
		}
	}
}
