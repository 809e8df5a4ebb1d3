package replication

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestCombinedNodesWithoutMajority kills all five combined nodes and restarts only the two that host a topic. Although they are not a majority of the
// controllers, they must serve the topic from the metadata on their own disks. When the other nodes return, nothing may be lost and topic creation
// must work again.
func TestCombinedNodesWithoutMajority(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	nodes := cluster.StartKvorumCombined(ctx, t, 5, nil)
	seeds, _ := addresses(nodes)
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(seeds...)))
	const topic, partitions = "t", 1
	min := "2"
	create(ctx, t, admin, partitions, 2, map[string]*string{"min.insync.replicas": &min}, topic)
	awaitISR(ctx, t, admin, topic, 2)
	topics, err := admin.ListTopics(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	var with, without []*cluster.Node
	for _, n := range nodes {
		for _, id := range topics[topic].Partitions[0].Replicas {
			if id == n.ID {
				with = append(with, n)
			}
		}
	}
	for _, n := range nodes {
		if n != with[0] && n != with[1] {
			without = append(without, n)
		}
	}
	ours, dirs := addresses(with)
	p := startProducer(t, ours, topic, partitions)
	p.more(ctx, 100)
	for range rounds(t, 1) {
		for _, n := range nodes {
			n.Kill()
		}
		start := time.Now()
		for _, n := range with {
			n.Start(t)
		}
		p.more(ctx, 100)
		t.Logf("two of five nodes: 100 more records acknowledged %v after their start", time.Since(start).Round(time.Millisecond))
		admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(ours...)))
		checkCreateTopicFails(ctx, t, admin)
		for _, n := range without {
			n.Start(t)
		}
		create(ctx, t, admin, 1, 2, nil, "after")
		p.more(ctx, 100)
	}
	p.finish(ctx, ours)
	t.Logf("%d bytes are identical on both replicas", cluster.SameBytes(ctx, t, dirs, topic, partitions))
}
