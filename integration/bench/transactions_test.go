//go:build processes

package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// TestTransactions compares the rate and the commit latency of small transactions on three controllers and three brokers with Apache Kafka.
func TestTransactions(t *testing.T) {
	var both []*testCluster
	for _, s := range comparedSides() {
		c := formatSix(t, s)
		c.start(t)
		createOn(t, c.clients[0], "transactions", transactionPartitions, 3)
		c.awaitISR(t, "transactions")
		both = append(both, c)
	}
	measureCommits(t, both)
}

// Each transaction writes recordsPerTransaction records to transactionPartitions partitions.
const (
	recordsPerTransaction = 10
	transactionPartitions = 3
)

// measureCommits measures producers that commit transactions back to back. The commit latency covers the acknowledgement of the records and the
// EndTxn response. The busiest workload runs first, because it warms up the JVMs fastest.
func measureCommits(t *testing.T, both []*testCluster) {
	t.Helper()
	type round struct {
		sample
		latencies []time.Duration
	}
	w := clusterWarmup
	for _, producers := range []int{64, 16, 1} {
		workload := fmt.Sprintf("producers: %d", producers)
		rounds := compare(t, workload, both, w, func(c *testCluster) (round, float64) {
			commits, cpu := c.commit(t, producers)
			rate := float64(len(commits)) / sizes.transactions.Seconds()
			return round{sample{rate, cpu * 1e3 / float64(len(commits))}, commits}, 1e3 / rate
		})
		for _, c := range both {
			r := rounds[c.side]
			notePerSecond(t, c.side, "Transactions, "+workload, column(r, round.getRate))
			noteLatency(t, c.side, "Commit latency, "+workload, slices.Concat(column(r, func(r round) []time.Duration { return r.latencies })...))
			cpu := medianOf(column(r, round.getCPU))
			note(t, c.side, "CPU time of all six nodes per transaction, "+workload, cpu, fmt.Sprintf("%.2f ms", cpu))
		}
		w = nextWarmup
	}
}

// commit runs the given number of transactional producers for one round. It returns the commit latencies and the CPU time of the nodes.
func (c *testCluster) commit(t *testing.T, producers int) (commits []time.Duration, cpu float64) {
	t.Helper()
	clients, took := make([]*kgo.Client, producers), make([][]time.Duration, producers)
	each := func(do func(i int) error) {
		var all errgroup.Group
		for i := range producers {
			all.Go(func() error { return do(i) })
		}
		if err := all.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	each(func(i int) (err error) { // connect and obtain a producer ID before the measurement
		if clients[i], err = c.transactional(fmt.Sprint("producer-", i)); err == nil {
			_, err = transact(t.Context(), clients[i])
		}
		return err
	})
	before, started := c.cpuSeconds(t), time.Now()
	each(func(i int) error {
		defer clients[i].Close()
		for time.Since(started) < sizes.transactions {
			d, err := transact(t.Context(), clients[i])
			if err != nil {
				return err
			}
			took[i] = append(took[i], d)
		}
		return nil
	})
	return slices.Concat(took...), c.cpuSeconds(t) - before
}

// transactional returns a transactional client that retries as quickly as the Java client if the previous transaction has not completed. The default
// backoff of franz-go grows to seconds.
func (c *testCluster) transactional(id string, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.clients...), kgo.TransactionalID(id), kgo.DefaultProduceTopic("transactions"),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())}, more...)...)
}

var smallRecord = randomBytes(100)

// transact writes and commits one transaction, and returns how long the commit took.
func transact(ctx context.Context, client *kgo.Client) (time.Duration, error) {
	if err := client.BeginTransaction(); err != nil {
		return 0, err
	}
	written := kgo.AbortingFirstErrPromise(client)
	for i := range recordsPerTransaction {
		client.Produce(ctx, &kgo.Record{Partition: int32(i % transactionPartitions), Value: smallRecord}, written.Promise())
	}
	started := time.Now()
	if err := client.Flush(ctx); err != nil {
		return 0, err
	}
	if err := written.Err(); err != nil {
		return 0, err
	}
	err := client.EndTransaction(ctx, kgo.TryCommit)
	return time.Since(started), err
}
