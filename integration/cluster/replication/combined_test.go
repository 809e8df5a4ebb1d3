//go:build processes

package replication

import (
	"context"
	"slices"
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
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := cluster.StartCombined(ctx, t, 5, nil)
	d.Options = quick
	nodes, admin := d.Nodes, d.Admin()
	const topic, partitions = "t", 1
	cluster.CreateTopic(ctx, t, admin, partitions, 2, cluster.MinISR(2), topic)
	cluster.AwaitISR(ctx, t, admin, topic, 2)
	topics, err := admin.ListTopics(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	var with, without []*cluster.Node
	for _, n := range nodes {
		if slices.Contains(topics[topic].Partitions[0].Replicas, n.ID) {
			with = append(with, n)
		} else {
			without = append(without, n)
		}
	}
	ours, dirs := cluster.Bootstrap(with), cluster.DataDirs(with...)
	p := startProducer(t, ours, topic, partitions)
	p.more(ctx, 100)
	for range rounds(t, 1) {
		cluster.Kill(nodes...)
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
		cluster.CreateTopic(ctx, t, admin, 1, 2, nil, "after")
		p.more(ctx, 100)
	}
	p.finish(ctx, ours)
	t.Logf("%d bytes are identical on both replicas", cluster.SameBytes(ctx, t, dirs, topic, partitions))
}
