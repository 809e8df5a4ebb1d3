//go:build processes

package replication

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// fetchedFrom counts the bytes of Fetch responses by broker.
type fetchedFrom struct {
	mu    sync.Mutex
	bytes map[int32]int
}

func (f *fetchedFrom) OnBrokerRead(m kgo.BrokerMetadata, key int16, n int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.bytes[m.NodeID] += n
	}
}

// TestNearestReplica tests fetching from followers (KIP-392). A consumer that specifies its rack must read all records from the replica in that rack.
// A consumer in the leader's rack, in a rack without brokers, or without a rack must read from the leader.
func TestNearestReplica(t *testing.T) {
	ctx := t.Context()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: map[string]string{"broker.session.timeout.ms": longSession}})
	brokers := q.FormatKvorumBrokers(ctx,
		t, 3, map[string]string{"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"})
	var racks []string
	for i, b := range brokers {
		racks = append(racks, fmt.Sprintf("rack-%d", i))
		b.AddProperties(t, map[string]string{"broker.rack": racks[i]})
	}
	cluster.StartReady(ctx, t, brokers...)
	seeds := cluster.Bootstrap(brokers)
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(seeds...)))
	cluster.CreateTopic(ctx, t, admin, 1, 3, nil, "t")
	cluster.AwaitISR(ctx, t, admin, "t", 3)
	topics, err := admin.ListTopics(ctx, "t")
	if err != nil {
		t.Fatal(err)
	}
	leader := topics["t"].Partitions[0].Leader
	const records, size = 3000, 1000
	producer := newClient(t, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range records {
		producer.Produce(ctx, &kgo.Record{Value: make([]byte, size)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := producer.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	for _, rack := range []string{"rack-0", "rack-1", "rack-2", "rack-3", ""} {
		from := &fetchedFrom{bytes: map[int32]int{}}
		consumer := newClient(t, kgo.SeedBrokers(seeds...), kgo.ConsumeTopics("t"), kgo.Rack(rack), kgo.WithHooks(from),
			kgo.FetchMaxPartitionBytes(100*size))
		cluster.Consume(ctx, t, consumer, records)
		consumer.Close()
		want := leader
		if i := slices.Index(racks, rack); i >= 0 {
			want = brokers[i].ID
		}
		from.mu.Lock()
		if from.bytes[want] < records*size {
			t.Errorf("consumer in rack %q: bytes by broker are %v, want all records from broker %d (leader %d)", rack, from.bytes, want, leader)
		}
		from.mu.Unlock()
	}
}
