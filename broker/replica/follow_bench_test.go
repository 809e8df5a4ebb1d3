package replica

import (
	"context"
	"testing"
	"time"

	"kvorum/protocol/batch"
)

// BenchmarkWokenFetch appends to one of a thousand partitions on which a fetch is waiting.
func BenchmarkWokenFetch(b *testing.B) {
	w := newDiskWorld(b)
	w.createLocalTopic("orders", 1000)
	records := []ProducePartition{{TopicPartition: tp("orders", 0), Records: someRecords(100)}}
	var in []FetchPartition
	for i := range 1000 {
		in = append(in, from("orders", i, 0))
	}
	responses := make(chan []FetchResult)
	b.ReportAllocs()
	for b.Loop() {
		go func() { responses <- w.ps.Fetch(context.Background(), consume(time.Minute), in, nil) }()
		batch.Restamp(batch.View(records[0].Records), 0, 0)
		out := w.ps.Produce(context.Background(), ProduceOptions{Acks: -1, Timeout: time.Second, NowMs: 1000}, records, nil)
		if out[0].Err != nil {
			b.Fatal(out[0].Err)
		}
		read := <-responses
		in[0].Offset = out[0].Last + 1
		ReleaseAll(read)
	}
}
