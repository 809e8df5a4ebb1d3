package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// TestReplicationTransactions measures transactions on three controllers and three brokers of
// each make, which all run and take turns, the short form on kvorum's alone.
func TestReplicationTransactions(t *testing.T) {
	var both []*six
	for _, s := range []side{kvorum, apache} {
		if s == apache && !full {
			continue
		}
		c := formatSix(t, s)
		c.start(t)
		createOn(t, c.clients[0], "transactions", writtenAtOnce, 3)
		c.awaitISR(t, "transactions")
		both = append(both, c)
	}
	measureCommits(t, both)
	measureStreams(t, both)
	both[0].measureOverhead(t)
}

// A transaction of the benchmark has so many records on so many partitions.
const (
	recordsOfOne  = 10
	writtenAtOnce = 3
)

// measureCommits has producers commit one transaction after the other, each as fast as it can.
// A commit is what the caller waits for: the records' acknowledgement and the answer to EndTxn.
func measureCommits(t *testing.T, both []*six) {
	t.Helper()
	for _, n := range []struct {
		producers int
		target    string
	}{{1, "5 times Apache's"}, {16, ""}, {64, "2 times Apache's"}} {
		rates, took, cpu := map[side][]float64{}, map[side][]time.Duration{}, map[side][]float64{}
		for round := range sizes.turns + 1 {
			for _, c := range both {
				commits, seconds := c.commit(t, n.producers)
				if round == 0 {
					continue // it warms up
				}
				rates[c.side] = append(rates[c.side], float64(len(commits))/sizes.transactions.Seconds())
				cpu[c.side] = append(cpu[c.side], seconds*1000/float64(len(commits)))
				took[c.side] = append(took[c.side], commits...)
			}
			slices.Reverse(both)
		}
		for _, c := range both {
			least, median, most := spread(rates[c.side])
			note(t, c.side, fmt.Sprintf("transactions, producers: %d", n.producers), n.target, median,
				fmt.Sprintf("%.0f/s (%.0f-%.0f)", median, least, most))
			p50, p99 := quantile(took[c.side], 0.5), quantile(took[c.side], 0.99)
			target := ""
			if n.producers == 1 {
				target = "5 ms / 20 ms"
			}
			note(t, c.side, fmt.Sprintf("a commit, producers: %d, p50 / p99", n.producers), target, p50.Seconds(), short(p50)+" / "+short(p99))
			_, median, _ = spread(cpu[c.side])
			note(t, c.side, fmt.Sprintf("processor time of all six for a transaction, producers: %d", n.producers), "", median, fmt.Sprintf("%.2f ms", median))
		}
	}
	slices.SortFunc(both, func(a, b *six) int { return -strings.Compare(string(a.side), string(b.side)) }) // kvorum first
}

// commit has so many producers commit for a while. It returns how long each commit took, and
// what processor time they have cost the nodes.
func (c *six) commit(t *testing.T, producers int) (commits []time.Duration, cpu float64) {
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
	each(func(i int) (err error) { // connections and producer ids are not what is measured
		if clients[i], err = c.transactional(fmt.Sprint("producer-", i)); err == nil {
			_, err = transact(t.Context(), clients[i])
		}
		return err
	})
	before, began := c.cpuSeconds(t), time.Now()
	each(func(i int) error {
		defer clients[i].Close()
		for time.Since(began) < sizes.transactions {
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

// transactional is a client that comes again as soon as Java's, where a transaction has not ended
// yet; by default it would after seconds.
func (c *six) transactional(id string, more ...kgo.Opt) (*kgo.Client, error) {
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
	for i := range recordsOfOne {
		client.Produce(ctx, &kgo.Record{Partition: int32(i % writtenAtOnce), Value: smallRecord}, written.Promise())
	}
	began := time.Now()
	if err := client.Flush(ctx); err != nil {
		return 0, err
	}
	if err := written.Err(); err != nil {
		return 0, err
	}
	err := client.EndTransaction(ctx, kgo.TryCommit)
	return time.Since(began), err
}

// measureOverhead compares the processor time that records cost with and without transactions,
// of which each takes a tenth of a second.
func (c *six) measureOverhead(t *testing.T) {
	t.Helper()
	var memory pages
	with, without := []float64{}, []float64{}
	inTurns(sizes.transactionPairs+1, true, false, func(pair int, transactional bool) {
		topic := fmt.Sprintf("overhead-%d-%t", pair, transactional)
		createOn(t, c.clients[0], topic, 6, 3)
		c.awaitISR(t, topic)
		memory.use(t)
		settleDisk()
		before := c.cpuSeconds(t)
		if transactional {
			c.produceTransactions(t, topic)
		} else {
			produceBytes(t, c.clients[0], topic, 1024, sizes.transactionBytes)
		}
		took := (c.cpuSeconds(t) - before) / (float64(sizes.transactionBytes) / 1e9)
		switch {
		case pair == 0: // it warms up
		case transactional:
			with = append(with, took)
		default:
			without = append(without, took)
		}
		removeOn(t, c.clients[0], topic)
	})
	if !full {
		return // it takes less processor time than the system counts
	}
	low, middle, high := interval(with, without)
	_, median, _ := spread(with)
	note(t, c.side, "processor time of all six, produce 1024 B in transactions", "", median, fmt.Sprintf("%.2f s/GB", median))
	note(t, c.side, "the same to that without transactions (95 %)", "1.05", 0, fmt.Sprintf("%.3f (%.3f-%.3f)", middle, low, high))
}

// produceTransactions is produceBytes in transactions.
func (c *six) produceTransactions(t *testing.T, topic string) {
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
		for began := time.Now(); left > 0 && time.Since(began) < 100*time.Millisecond; left-- {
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
