package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestArrivalSurvivesTheRecordAndTheCatalog(t *testing.T) {
	const timestampMs, arrivalMs = 1000, 1_700_000_000_001
	s := Segment{ID: SegmentID{1}, Last: 9, MaxTimestampMs: timestampMs, Arrival: arrivalAt(arrivalMs), Epochs: []kafka.EpochStart{{}}, Size: 1}
	p := Partition{TopicPartition: kafka.TopicPartition{Topic: "orders"}, TopicID: kafka.TopicID{1}}
	decoded, err := DecodeRecord(Record{Type: SegmentAdded, Partition: p, Segment: s}.Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	stored := newEntry(&decoded.Segment).segment()
	if got := stored.LastWrittenMs(); got < arrivalMs || got >= arrivalMs+1000 || stored.MaxTimestampMs != timestampMs {
		t.Errorf("retention counts from %d, and a search from %d", got, stored.MaxTimestampMs)
	}
}
