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

// measureTransactions measures transactions on three controllers and three brokers.
func measureTransactions(t *testing.T, both []*testCluster) {
	t.Helper()
	for _, c := range both {
		createOn(t, c.clients[0], "transactions", transactionPartitions, 3)
		c.awaitISR(t, "transactions")
	}
	measureCommits(t, both)
	both[0].measureOverhead(t)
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

// measureOverhead compares the CPU time of producing with and without transactions. Each transaction lasts 100 ms.
func (c *testCluster) measureOverhead(t *testing.T) {
	t.Helper()
	var memory pageCache
	with, without := []float64{}, []float64{}
	alternate(sizes.transactionPairs+1, true, false, func(pair int, transactional bool) {
		topic := fmt.Sprintf("overhead-%d-%t", pair, transactional)
		createOn(t, c.clients[0], topic, 6, 3)
		c.awaitISR(t, topic)
		memory.fill(t)
		syncDisks()
		before := c.cpuSeconds(t)
		if transactional {
			c.produceTransactions(t, topic)
		} else {
			produceBytes(t, c.clients[0], topic, 1024, sizes.transactionBytes)
		}
		took := (c.cpuSeconds(t) - before) / (float64(sizes.transactionBytes) / 1e9)
		switch {
		case pair == 0: // the first pair is a warm-up
		case transactional:
			with = append(with, took)
		default:
			without = append(without, took)
		}
		removeOn(t, c.clients[0], topic)
	})
	if !full {
		return // the smoke test uses too little CPU time to measure
	}
	low, middle, high := interval(with, without)
	_, median, _ := spread(with)
	note(t, c.side, "CPU time of all six nodes, produce 1 KiB records in transactions", median, fmt.Sprintf("%.2f s/GB", median))
	note(t, c.side, "CPU time relative to idempotent produce (95% confidence interval)", 0, fmt.Sprintf("%.3f (%.3f-%.3f)", middle, low, high))
}

// produceTransactions is like produceBytes, but commits a transaction every 100 ms.
func (c *testCluster) produceTransactions(t *testing.T, topic string) {
	t.Helper()
	client, err := c.transactional("overhead", kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(1_000_000), kgo.MaxBufferedRecords(200_000),
		kgo.RecordPartitioner(kgo.UniformBytesPartitioner(1_000_000, false, false, nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value := randomBytes(1024)
	for left := sizes.transactionBytes / len(value); left > 0; {
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		written := kgo.AbortingFirstErrPromise(client)
		for started := time.Now(); left > 0 && time.Since(started) < 100*time.Millisecond; left-- {
			client.Produce(t.Context(), &kgo.Record{Value: value}, written.Promise())
		}
		if err := client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := written.Err(); err != nil {
			t.Fatal(err)
		}
		if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
	}
}
