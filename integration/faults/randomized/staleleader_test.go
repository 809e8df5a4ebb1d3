//go:build processes

package randomized

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestStaleLeaderDoesNotResetConsumer pauses a leader while a new leader is elected and accepts records. It then kills all nodes and restarts only the
// stale leader. A consumer whose offset is beyond that leader's log must not get OFFSET_OUT_OF_RANGE, because it would reset its offset.
func TestStaleLeaderDoesNotResetConsumer(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), recoveryTimeout)
	defer cancel()
	d := cluster.StartReference(ctx, t)
	ctx, nodes := d.Context(ctx), d.Nodes
	load := &nodeLoad{bootstrap: d.Bootstrap(), auth: d.Security}
	client := cluster.NewClient(t, load.options(kgo.DefaultProduceTopic(ordersTopic), kgo.AllowIdempotentProduceCancellation())...)
	defer client.Close()
	admin := kadm.NewClient(client)
	cluster.CreateTopic(ctx, t, admin, 1, 3, nil, ordersTopic)
	write := func() int64 {
		t.Helper()
		r, err := client.ProduceSync(ctx, kgo.StringRecord("order")).First()
		if err != nil {
			t.Fatal(err)
		}
		return r.Offset
	}
	write()
	topics, err := admin.ListTopics(ctx, ordersTopic)
	if err != nil {
		t.Fatal(err)
	}
	stale := nodes[topics[ordersTopic].Partitions[0].Leader-1]
	stale.Pause()
	var next int64
	for range 10 { // The first record may still have reached the paused leader.
		next = write() + 1
	}
	cluster.Kill(nodes...)
	cluster.StartReady(ctx, t, stale)
	if err := fetchOne(ctx, stale.Client, topics[ordersTopic].ID, next); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("fetch from the stale leader %s at offset %d: got %v, want NOT_LEADER_OR_FOLLOWER", stale, next, err)
	}
}

// fetchOne fetches partition 0 from a broker at the given offset and returns the partition's error.
func fetchOne(ctx context.Context, address string, id kadm.TopicID, offset int64) error {
	return peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		q := kmsg.NewPtrFetchRequest()
		topic, p := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
		topic.Topic, topic.TopicID = ordersTopic, id
		p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
		topic.Partitions = append(topic.Partitions, p)
		q.MaxBytes, q.Topics = 1<<20, append(q.Topics, topic)
		resp, err := q.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		if len(resp.Topics) == 0 {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}
