package restore

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

func TestOnlyRecordsOfOpenTransactionsAreCounted(t *testing.T) {
	var log []byte
	var end kafka.Offset
	write := func(producer kafka.ProducerID, records kafka.Offset) {
		b := batch.NewBuilder(batch.Compression{})
		if producer > 0 {
			b.SetProducer(producer, 0, 0, true)
		}
		for range records {
			b.Add(1, nil, []byte("value"))
		}
		log, end = b.AppendTo(log, end, 0), end+records
	}
	write(1, 2)
	write(2, 3)
	log, end = batch.AppendEndTxn(log, end, 0, 1, batch.EndTxn{ProducerID: 1, Commit: true}), end+1
	write(0, 5)
	write(1, 4)
	write(2, 7)
	counter := &openRecords{byProducer: map[kafka.ProducerID]int64{}, end: end}
	write(2, 100) // This batch is beyond the recovery point.
	for range 2 { // Segments overlap, and batches span chunks.
		var pending []byte
		for chunk := range slices.Chunk(log, 7) {
			var err error
			pending, err = counter.add(slices.Concat(pending, chunk))
			check(t, err)
		}
	}
	if want := map[kafka.ProducerID]int64{1: 4, 2: 10}; !maps.Equal(counter.byProducer, want) {
		t.Errorf("got %v, want %v", counter.byProducer, want)
	}
}

func TestCorruptBatchLengthDoesNotRetainTheSegment(t *testing.T) {
	if _, err := new(openRecords).add(slices.Repeat([]byte{0x70}, 100)); !errors.Is(err, object.ErrCorrupt) {
		t.Errorf("got error %v", err)
	}
}
