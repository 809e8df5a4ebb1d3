package txn

import (
	"context"
	"io"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/testkit/testseeds"
	"kvorum/protocol/errcode"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// cluster simulates the partition leaders and records the markers that they write.
type cluster struct {
	t  testing.TB
	mu sync.Mutex
	// leaders holds the leader of partition 0 of each topic. A missing topic has been deleted.
	leaders map[string]kafka.BrokerID
	// errorRate is the number of responses out of ten that report an error.
	errorRate int
	ended     map[markerKey]bool // true for a commit marker
	ids       kafka.ProducerID
	// txnCoordinator handles the brokers' AddPartitionsToTxn requests.
	txnCoordinator *Coordinator
}

// markerKey identifies a marker in a topic.
type markerKey struct {
	topic string
	of    core.Producer
}

func newCluster(t testing.TB, leaders map[string]kafka.BrokerID) *cluster {
	return &cluster{t: t, leaders: maps.Clone(leaders), ended: map[markerKey]bool{}}
}

// lead sets a topic's leader, which may be kafka.NoLeader.
func (c *cluster) lead(topic string, by kafka.BrokerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaders[topic] = by
}

func (c *cluster) remove(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.leaders, topic)
}

func (c *cluster) disturb(errorRate int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.errorRate = errorRate
}

func (c *cluster) leader(p kafka.TopicPartition) (kafka.BrokerID, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	leader, exists := c.leaders[p.Topic]
	return leader, exists
}

func (c *cluster) newID(context.Context) (kafka.ProducerID, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ids++
	return c.ids, nil
}

// coordinator returns a coordinator that leads the only state partition, stored in m.
func (c *cluster) coordinator(m *memlog.Log) *Coordinator {
	o := c.broker(1)
	l := m.Lead()
	o.Elect(0, l.Epoch, l)
	synctest.Wait()
	return o
}

// broker returns the coordinator of a broker that leads no state partition.
func (c *cluster) broker(id kafka.BrokerID) *Coordinator {
	o := New(Config{
		Self: id, World: core.World{Version: 2, ExpirationMs: 1 << 40, ExpiryCheckMs: 1 << 40}, NewID: c.newID, Leader: c.leader, RequestTimeout: time.Second,
		Dial: func(_ context.Context, to kafka.BrokerID) (batcher.Link, error) { return broker{c, to}, nil },
	})
	o.SetPartitions(1)
	return o
}

// broker is a connection to a fake broker that writes markers to the partitions that it leads.
type broker struct {
	*cluster
	id kafka.BrokerID
}

// vanished is a broker that never responds.
const vanished kafka.BrokerID = 99

func (broker) Close() {}

func (b broker) Do(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	if b.id == vanished {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	switch req := r.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		return b.join(ctx, req)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if testseeds.Shared.IntN(20) < b.errorRate {
		return nil, io.ErrUnexpectedEOF
	}
	req := r.(*kmsg.WriteTxnMarkersRequest)
	res := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	for _, m := range req.Markers {
		out := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			out.Topics = append(out.Topics, kmsg.WriteTxnMarkersResponseMarkerTopic{
				Topic: t.Topic, Partitions: []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{{ErrorCode: int16(b.write(t.Topic, &m))}},
			})
		}
		res.Markers = append(res.Markers, out)
	}
	return res, nil
}

// join handles AddPartitionsToTxn like a broker's request handler.
func (b broker) join(ctx context.Context, req *kmsg.AddPartitionsToTxnRequest) (kmsg.Response, error) {
	if b.txnCoordinator == nil {
		return nil, io.EOF
	}
	res := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	for _, x := range req.Transactions {
		q := core.Add{TransactionalID: x.TransactionalID, Producer: core.Producer{ID: kafka.ProducerID(x.ProducerID), Epoch: x.ProducerEpoch}, Version: 2}
		out := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: x.TransactionalID}
		for _, t := range x.Topics {
			q.Partitions = []kafka.TopicPartition{{Topic: t.Topic}}
			code := b.txnCoordinator.VerifyPartitions(ctx, q)[0]
			if !x.VerifyOnly {
				code = b.txnCoordinator.AddPartitions(ctx, q)
			}
			out.Topics = append(out.Topics, kmsg.AddPartitionsToTxnResponseTransactionTopic{
				Topic: t.Topic, Partitions: []kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{{ErrorCode: int16(code)}},
			})
		}
		res.Transactions = append(res.Transactions, out)
	}
	return res, nil
}

func (b broker) write(topic string, m *kmsg.WriteTxnMarkersRequestMarker) errcode.Code {
	switch {
	case b.leaders[topic] != b.id:
		return errcode.NotLeaderOrFollower
	case testseeds.Shared.IntN(10) < b.errorRate:
		return errcode.NotEnoughReplicas
	}
	e := markerKey{topic, core.Producer{ID: kafka.ProducerID(m.ProducerID), Epoch: m.ProducerEpoch}}
	if before, twice := b.ended[e]; twice && before != m.Committed {
		b.t.Errorf("%+v has both a commit marker and an abort marker", e)
	}
	b.ended[e] = m.Committed
	return errcode.None
}

// beginTxn initializes a producer and starts a transaction on the given topics.
func beginTxn(t testing.TB, o *Coordinator, id string, topics ...string) core.Producer {
	t.Helper()
	a := o.InitProducerID(t.Context(), core.Init{TransactionalID: id, TimeoutMs: 60_000, Expected: core.NoProducer})
	if a.Code != errcode.None {
		t.Fatal(a.Code)
	}
	if code := add(t.Context(), o, id, a.Producer, topics...); code != errcode.None {
		t.Fatal(code)
	}
	return a.Producer
}

func add(ctx context.Context, o *Coordinator, id string, p core.Producer, topics ...string) errcode.Code {
	q := core.Add{TransactionalID: id, Producer: p, Version: 2, MayHold: true}
	for _, topic := range topics {
		q.Partitions = append(q.Partitions, kafka.TopicPartition{Topic: topic})
	}
	return o.AddPartitions(ctx, q)
}
