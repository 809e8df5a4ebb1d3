package robustness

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

// TestAStaleLeaderSendsNobodyBack: a leader stands still while another one is elected and gets
// records, and is then the first of all nodes that comes back. A consumer that has read further
// than it knows may not hear that its offset is out of range: it would begin anew.
func TestAStaleLeaderSendsNobodyBack(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	d := cluster.StartReference(ctx, t)
	ctx, nodes := d.Context(ctx), d.Nodes
	load := &nodeLoad{bootstrap: d.Bootstrap(), enter: d.Security}
	client, err := load.client(kgo.DefaultProduceTopic(ordersTopic), kgo.AllowIdempotentProduceCancellation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	create(ctx, t, admin, 1, 3, nil, ordersTopic)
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
	for range 10 { // the first one may have reached it still
		next = write() + 1
	}
	for _, n := range nodes {
		n.Kill()
	}
	stale.Start(t)
	stale.WaitReady(ctx, t)
	if err := fetchOne(ctx, stale.Client, topics[ordersTopic].ID, next); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("%s leads by what was true before it stood still, and says of offset %d: %v", stale, next, err)
	}
}

// fetchOne asks a broker for the records of a partition from an offset on.
func fetchOne(ctx context.Context, address string, id kadm.TopicID, offset int64) error {
	return peer.Ask(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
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
