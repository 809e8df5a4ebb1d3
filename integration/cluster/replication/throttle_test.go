//go:build processes

package replication

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestThrottledReassignment reassigns a partition while its leader or its new follower is throttled to almost zero (KIP-73). The reassignment must stall
// while an unthrottled partition completes, and must complete once the throttle is removed.
func TestThrottledReassignment(t *testing.T) {
	ctx := t.Context()
	// Delay each response until all brokers have applied the throttle, even if a broker stalls.
	properties := map[string]string{"kvorum.metadata.propagation.max.wait.ms": "10000"}
	d := startCluster(ctx, t, 1, properties, 3, nil)
	brokers, dirs := d.Brokers, cluster.DataDirs(d.Brokers...)
	client := d.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(client)
	from, to := brokers[0], brokers[1]
	for _, side := range []struct {
		name   string
		broker *cluster.Node
	}{{"leader", from}, {"follower", to}} {
		topic, free := "held-"+side.name, "free-"+side.name
		fill(ctx, t, client, admin, topic, from.ID)
		fill(ctx, t, client, admin, free, from.ID)
		list, rate := side.name+".replication.throttled.replicas", side.name+".replication.throttled.rate"
		alterTopic(ctx, t, admin, topic, kadm.AlterConfig{Op: kadm.SetConfig, Name: list,
			Value: kadm.StringPtr(fmt.Sprintf("0:%d", side.broker.ID))})
		alterBroker(ctx, t, admin, side.broker.ID, kadm.AlterConfig{Op: kadm.SetConfig, Name: rate, Value: kadm.StringPtr("1000")})
		reassign(ctx, t, admin, topic, 1, []int32{from.ID, to.ID})
		move(ctx, t, admin, free, 1, []int32{from.ID, to.ID})
		topics, err := admin.ListTopics(ctx, topic)
		if err != nil {
			t.Fatal(err)
		}
		if p := topics[topic].Partitions[0]; len(p.ISR) != 1 || len(p.Replicas) != 2 {
			t.Fatalf("%s throttled: replicas %v, in sync %v", side.name, p.Replicas, p.ISR)
		}
		alterBroker(ctx, t, admin, side.broker.ID, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: rate})
		cluster.AwaitISR(ctx, t, admin, topic, 2)
		t.Logf("%d bytes are identical on both replicas", cluster.SameBytes(ctx, t, dirs[:2], topic, 1))
	}
}

// fill creates a topic with a single replica on broker and writes 8 MB to it. A follower needs eight fetches for this, and a throttle lets only the
// first one through.
func fill(ctx context.Context, t *testing.T, client *kgo.Client, admin *kadm.Client, topic string, broker int32) {
	t.Helper()
	cluster.CreateTopic(ctx, t, admin, 1, 1, nil, topic)
	move(ctx, t, admin, topic, 1, []int32{broker})
	var records []*kgo.Record
	for range 80 {
		records = append(records, &kgo.Record{Topic: topic, Value: make([]byte, 100_000)})
	}
	cluster.Produce(ctx, t, client, records...)
}

func alterTopic(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, change kadm.AlterConfig) {
	t.Helper()
	responses, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topic)
	checkAltered(t, responses, err)
}

func alterBroker(ctx context.Context, t *testing.T, admin *kadm.Client, id int32, change kadm.AlterConfig) {
	t.Helper()
	responses, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{change}, id)
	checkAltered(t, responses, err)
}

func checkAltered(t *testing.T, responses kadm.AlterConfigsResponses, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range responses {
		if a.Err != nil {
			t.Fatalf("%s: %v: %s", strconv.Quote(a.Name), a.Err, a.ErrMessage)
		}
	}
}
