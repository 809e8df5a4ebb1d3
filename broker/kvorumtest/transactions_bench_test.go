package kvorumtest_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
)

// BenchmarkTransactions measures transactions of ten records across three partitions on three brokers, with one producer and with concurrent
// producers.
func BenchmarkTransactions(b *testing.B) {
	cluster := kvorumtest.StartCluster(b, 3, kvorumtest.Topics(kvorumtest.Topic{Name: "t", Partitions: 3, Replicas: 3}),
		kvorumtest.Property("transaction.state.log.replication.factor", "3"), kvorumtest.Property("transaction.state.log.min.isr", "2"))
	for _, producers := range []int{1, 16} {
		b.Run(fmt.Sprint(producers), func(b *testing.B) {
			var running sync.WaitGroup
			took := make([][]time.Duration, producers)
			for i := range producers {
				c, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.TransactionalID(fmt.Sprint(i)), kgo.ProducerLinger(0),
					kgo.RecordPartitioner(kgo.ManualPartitioner()))
				if err != nil {
					b.Fatal(err)
				}
				defer c.Close()
				if _, err := transact(b, c); err != nil { // warm up, so that the client finds its coordinator
					b.Fatal(err)
				}
				running.Go(func() {
					for range max(1, b.N/producers) {
						commit, err := transact(b, c)
						if err != nil {
							b.Error(err)
							return
						}
						took[i] = append(took[i], commit)
					}
				})
			}
			b.ResetTimer()
			running.Wait()
			all := slices.Concat(took...)
			slices.Sort(all)
			b.ReportMetric(float64(len(all))/b.Elapsed().Seconds(), "commits/s")
			b.ReportMetric(float64(all[len(all)/2].Microseconds()), "µs/commit-p50")
			b.ReportMetric(float64(all[len(all)*99/100].Microseconds()), "µs/commit-p99")
		})
	}
}

// transact commits ten records and returns the latency of the commit.
func transact(b *testing.B, c *kgo.Client) (time.Duration, error) {
	if err := c.BeginTransaction(); err != nil {
		return 0, err
	}
	var records []*kgo.Record
	for i := range int32(10) {
		records = append(records, &kgo.Record{Topic: "t", Partition: i % 3, Value: make([]byte, 100)})
	}
	if err := c.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
		return 0, err
	}
	start := time.Now()
	err := c.EndTransaction(b.Context(), kgo.TryCommit)
	return time.Since(start), err
}
