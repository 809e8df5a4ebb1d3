package replica

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestMoreFetchers raises num.replica.fetchers while a follower is fetching. A partition that moves to another fetcher must continue at its position.
func TestMoreFetchers(t *testing.T) {
	w := newWorld(t)
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self))
	s.nextFetch()
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = batchAt(0, 0, 3) })
	s.nextFetch() // the first three records are in the log
	p := w.led("a")
	// Add fetchers until the partition moves to another one, regardless of its topic's hash. The move recalls the pending fetch.
	for n, recalled := 2, *s.interrupt.Load(); recalled.Err() == nil; n++ {
		w.ps.fetchers.Resize(n)
	}
	s.respond("a", nil) // responds to the first fetcher, which then has nothing to fetch
	if req, requested := s.nextFetch(); req.SessionEpoch != 0 || requested.FetchOffset != 3 {
		t.Fatalf("unexpected request from the new fetcher: %+v", req)
	}
	s.respond("a", func(p *kmsg.FetchResponseTopicPartition) { p.HighWatermark, p.RecordBatches = 6, batchAt(3, 0, 3) })
	s.next()
	if end := p.Log().LogEnd(); end != 6 {
		t.Errorf("got log end offset %d, want 6", end)
	}
}
