//go:build processes && linux

package failover

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

const (
	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"
	// copiesTopic receives the records of transactions.
	copiesTopic = "copies"
	// scratchTopic receives records that are not part of a history.
	scratchTopic = "scratch"
)

// The kinds of the load's probes.
const (
	produceKind     = "Produce"
	commitKind      = "Offset commit"
	transactionKind = "Transaction"
)

// pauses holds the time between two operations of a probe, which is also the resolution of its measurement.
var pauses = map[string]time.Duration{produceKind: 50 * time.Millisecond, commitKind: 100 * time.Millisecond, transactionKind: 100 * time.Millisecond}

// load produces to each partition of cluster.Topic, and uses one group and one transactional ID on each broker.
type load struct {
	probes   []*probe
	stopping atomic.Bool
	running  atomic.Int32 // number of probes that have not stopped

	records      *history.History
	transactions *history.Transactions
	committers   []*committer
	copiers      []*copier
}

func (b *testbed) createTopics() {
	for topic, partitions := range map[string]int32{cluster.Topic: cluster.TopicPartitions, copiesTopic: replicas, scratchTopic: replicas} {
		b.await("topic "+topic+" exists", func(ctx context.Context, client *kgo.Client) error {
			if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, replicas, nil, topic); !errors.Is(err, kerr.TopicAlreadyExists) {
				return err
			}
			return nil
		})
	}
	b.await("the internal topics exist", func(ctx context.Context, client *kgo.Client) error {
		admin := kadm.NewClient(client)
		return errors.Join(admin.FindGroupCoordinators(ctx, "any").Error(), admin.FindTxnCoordinators(ctx, "any").Error())
	})
}

func (b *testbed) startLoad() *load {
	l := &load{records: history.New(), transactions: history.NewTransactions()}
	for i := range int32(cluster.TopicPartitions) {
		w := &writer{history: l.records, to: partition{cluster.Topic, i}}
		l.startProbe(b, produceKind, w.to, w.write)
	}
	for i, m := range b.brokers {
		g := &committer{history: history.NewGroup(), group: b.keyOn(m, offsetsTopic, "g")}
		c := &copier{history: l.transactions, index: int32(i), key: b.keyOn(m, transactionsTopic, "t"), group: b.keyOn(m, offsetsTopic, "c")}
		l.committers, l.copiers = append(l.committers, g), append(l.copiers, c)
		l.startProbe(b, commitKind, g.group.partition, g.commit)
		l.startProbe(b, transactionKind, c.key.partition, c.copy)
	}
	return l
}

// startProbe repeats an operation until the test ends, or until the operation succeeds while the load is stopping.
func (l *load) startProbe(b *testbed, kind string, at partition, operate func(context.Context, *router) error) {
	p := &probe{kind: kind, partition: at}
	r := b.newRouter(p)
	l.probes = append(l.probes, p)
	l.running.Add(1)
	b.background(func(ctx context.Context) {
		defer l.running.Add(-1)
		for done := false; !done && sleep(ctx, pauses[kind]); {
			if start := time.Now(); operate(ctx, r) == nil {
				p.succeeded(start)
				done = l.stopping.Load()
			}
		}
	})
}

// writer is an idempotent producer for one partition. It repeats each record until it is acknowledged.
type writer struct {
	history  *history.History
	to       partition
	producer *producer
	sequence int32
}

func (w *writer) write(ctx context.Context, r *router) (err error) {
	if w.producer == nil {
		if w.producer, err = r.initProducer(ctx, w.to, nil); err != nil {
			return err
		}
	}
	value := fmt.Sprintf("writer%d-%d", w.to.index, w.sequence)
	w.history.Sent(value)
	resp, err := r.send(ctx, w.to, w.producer.produceRequest(w.to, w.sequence, value))
	if err != nil {
		return err
	}
	w.history.Acked(value, history.Position{Partition: w.to.index, Offset: resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset})
	w.sequence++
	return nil
}

// committer commits increasing offsets for one group.
type committer struct {
	history *history.Group
	group   coordinatorKey
	sent    int64 // the highest offset in any request
	// coordinator acknowledged the last commit.
	coordinator int32
	violations  []string
}

// commit commits the next offset. It checks the offset of a new coordinator first, because the next commit would hide a lost commit.
func (c *committer) commit(ctx context.Context, r *router) error {
	leader := r.leaders.of(c.group.partition)
	if leader != c.coordinator {
		if err := c.verify(ctx, r); err != nil {
			return err
		}
	}
	c.sent++
	if _, err := r.attempt(ctx, leader, c.group.partition, commitRequest(c.group.name, c.sent)); err != nil {
		r.failed(kmsg.OffsetCommit.Int16(), c.group.partition, leader, err)
		return err
	}
	c.history.Committed(0, c.sent)
	c.coordinator = leader
	return nil
}

func (c *committer) verify(ctx context.Context, r *router) error {
	offset, err := r.fetchOffset(ctx, c.group)
	if err == nil {
		c.violations = append(c.violations, c.history.Check(map[int32]int64{0: offset}, map[int32]int64{0: c.sent})...)
	}
	return err
}
