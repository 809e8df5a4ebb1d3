package browse

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/testkit/testtier"
)

// BenchmarkSearchAgainstConsume finds one record among 5 million, with a scan and with the Consume call that `kvorum topic consume --filter` makes. The
// heap figures include the broker, which runs in the same process.
func BenchmarkSearchAgainstConsume(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	const total, partitions = 5_000_000, 12
	f := newFixture(b, kvorumtest.StartCluster(b, 1), "orders", partitions)
	f.fill(total, partitions, 1234)
	for _, term := range []string{"value*=planted", "value.status=planted"} {
		b.Run(term, func(b *testing.B) {
			filter := filterOf(b, term)
			var search, consume cost
			for b.Loop() {
				search.measure(func() {
					if records, report := f.page(Query{Limit: 50, Filter: filter}); len(records) != 1 || report.Records != total || !report.Complete {
						b.Fatalf("got %v with %+v", names(records), report)
					}
				})
				consume.measure(func() {
					found := 0
					options := &records.Consume{Topics: []string{f.topic}, Span: offsets.Span{To: &offsets.EndOfPartition}, Filter: filter, Decode: true}
					count := func(*kgo.FetchPartition, *kgo.Record) error { found++; return nil }
					err := records.Read(b.Context(), f.cluster, options, count, func() error { return nil })
					if err != nil || found != 1 {
						b.Fatalf("got %d records: %v", found, err)
					}
				})
			}
			b.ReportMetric(consume.took.Seconds()/search.took.Seconds(), "search/consume-speed")
			for name, c := range map[string]cost{"search": search, "consume": consume} {
				b.ReportMetric(float64(total*b.N)/c.took.Seconds(), name+"-records/s")
				b.ReportMetric(float64(c.peakHeap>>20), name+"-live-heap-MiB")
			}
		})
	}
}

// cost is the total time and the largest live heap of some runs.
type cost struct {
	took     time.Duration
	peakHeap uint64
}

func (c *cost) measure(run func()) {
	runtime.GC()
	done := make(chan struct{})
	var sampler sync.WaitGroup
	defer sampler.Wait()
	defer close(done)
	sampler.Go(func() {
		for sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}; ; {
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
				metrics.Read(sample)
				c.peakHeap = max(c.peakHeap, sample[0].Value.Uint64())
			}
		}
	})
	start := time.Now()
	run()
	c.took += time.Since(start)
}
