//go:build processes

package replication

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// benchCluster starts three controllers and three brokers, creates a topic with replication factor 3, and returns a client that produces to it with
// acks=all.
func benchCluster(b *testing.B, options ...kgo.Opt) *kgo.Client {
	b.Helper()
	ctx := context.Background()
	c := cluster.StartSeparate(ctx, b, cluster.Options{Size: 3}, 3, nil).NewClient(append(options, kgo.DefaultProduceTopic("t"))...)
	if _, err := kadm.NewClient(c).CreateTopic(ctx, 6, 3, cluster.MinISR(2), "t"); err != nil {
		b.Fatal(err)
	}
	cluster.Produce(ctx, b, c, &kgo.Record{Value: []byte("first")})
	return c
}

// BenchmarkProduce measures produce throughput with 1 KiB records. The client and the cluster share one machine.
func BenchmarkProduce(b *testing.B) {
	c := benchCluster(b, kgo.MaxBufferedRecords(50_000), kgo.ProducerBatchMaxBytes(1_000_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(5*time.Millisecond))
	value := make([]byte, 1024)
	b.SetBytes(int64(len(value)))
	b.ResetTimer()
	for range b.N {
		c.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	if err := c.Flush(context.Background()); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkProduceLatency produces 1,000 evenly spaced records per second and reports the acknowledgement latency.
func BenchmarkProduceLatency(b *testing.B) {
	c := benchCluster(b)
	value := make([]byte, 1024)
	took := make([]time.Duration, b.N)
	var acks sync.WaitGroup
	b.ResetTimer()
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	for i := range b.N {
		<-ticker.C
		start := time.Now()
		acks.Add(1)
		c.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
			took[i] = time.Since(start)
			acks.Done()
		})
	}
	acks.Wait()
	slices.Sort(took)
	at := func(share float64) float64 {
		return float64(took[min(len(took)-1, int(share*float64(len(took))))].Microseconds()) / 1000
	}
	b.ReportMetric(at(0.5), "p50-ms")
	b.ReportMetric(at(0.99), "p99-ms")
}
