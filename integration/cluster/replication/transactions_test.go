//go:build processes

package replication

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// transactions writes transactions to a single-partition topic. The transaction coordinator is the Apache Kafka broker. The kvorum brokers replicate
// the partition and later take over as leaders.
type transactions struct {
	t         *testing.T
	seeds     []string
	topic     string
	client    *kgo.Client
	n         int
	committed []string // values that read_committed consumers must get, in order
	all       []string // values that read_uncommitted consumers must get
}

// onlyOnApache holds the configs that make the Apache Kafka broker the only transaction coordinator.
var onlyOnApache = map[string]string{
	"transaction.state.log.num.partitions": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
}

// startTransactions creates __transaction_state on the broker coordinator, and creates the test topic.
func startTransactions(ctx context.Context, t *testing.T, coordinator int32, admin *kadm.Client, seeds []string,
	topic string) *transactions {
	t.Helper()
	createOn(ctx, t, seeds[0], "__transaction_state", coordinator)
	cluster.CreateTopic(ctx, t, admin, 1, int16(len(seeds)), nil, topic)
	cluster.AwaitISR(ctx, t, admin, topic, len(seeds))
	return &transactions{t: t, seeds: seeds, topic: topic,
		client: newClient(t, kgo.SeedBrokers(seeds...), kgo.TransactionalID("mover"), kgo.TransactionTimeout(5*time.Minute),
			kgo.DefaultProduceTopic(topic))}
}

// begin writes the records of a transaction and leaves the transaction open. The Apache Kafka broker must be the partition's leader.
func (x *transactions) begin(ctx context.Context) (values []string) {
	x.t.Helper()
	cluster.Eventually(ctx, x.t, "begin a transaction", func(context.Context) error { return x.client.BeginTransaction() })
	for range 10 {
		value := fmt.Sprint(x.n)
		x.n++
		cluster.Produce(ctx, x.t, x.client, kgo.StringRecord(value))
		values = append(values, value)
	}
	x.all = append(x.all, values...)
	return values
}

// end commits or aborts the open transaction.
func (x *transactions) end(ctx context.Context, how kgo.TransactionEndTry, values []string) {
	x.t.Helper()
	if err := x.client.EndTransaction(ctx, how); err != nil {
		x.t.Fatal(err)
	}
	if how == kgo.TryCommit {
		x.committed = append(x.committed, values...)
	}
}

// plain writes a non-transactional record. It marks the end of the log, so that check sees all earlier records.
func (x *transactions) plain(ctx context.Context) {
	x.t.Helper()
	value := fmt.Sprint(x.n)
	x.n++
	client := newClient(x.t, kgo.SeedBrokers(x.seeds...), kgo.DefaultProduceTopic(x.topic))
	defer client.Close()
	cluster.Produce(ctx, x.t, client, kgo.StringRecord(value))
	x.all, x.committed = append(x.all, value), append(x.committed, value)
}

// check consumes the topic from its current leader at both isolation levels and compares the records.
func (x *transactions) check(ctx context.Context, leader int32) {
	x.t.Helper()
	for name, c := range map[string]struct {
		level kgo.IsolationLevel
		want  []string
	}{"committed": {kgo.ReadCommitted(), x.committed}, "uncommitted": {kgo.ReadUncommitted(), x.all}} {
		client := newClient(x.t, kgo.SeedBrokers(x.seeds...), kgo.ConsumeTopics(x.topic), kgo.FetchIsolationLevel(c.level),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond))
		var got []string
		cluster.Eventually(ctx, x.t, fmt.Sprintf("%s records from broker %d", name, leader), func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second) // timeout of one poll
			defer cancel()
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
			if len(got) < len(c.want) {
				return fmt.Errorf("read %v of %v", got, c.want)
			}
			return nil
		})
		client.Close()
		if !slices.Equal(got, c.want) {
			x.t.Errorf("broker %d returned %v for read_%s, want %v", leader, got, name, c.want)
		}
	}
}
