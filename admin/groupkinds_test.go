package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/groups"
	"kvorum/admin/offsets"
)

// TestDescribeConsumerGroup checks that a KIP-848 group is described like a classic group, and that its offsets cannot be reset while it has members.
func TestDescribeConsumerGroup(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := connected(ctx, t)
	client, a := c.Admin()
	if _, err := a.CreateTopic(ctx, 3, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(client.OptValue(kgo.SeedBrokers).([]string)...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.ServerSideBalancer(), kgo.ClientID("till"), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	for consumer.PollFetches(ctx).Empty() && ctx.Err() == nil {
	}
	described, err := groups.Describe(ctx, c, "billing")
	if err != nil {
		t.Fatal(err)
	}
	g := described[0]
	if g.Type != "consumer" || g.State != "Stable" || g.Assignor != "uniform" || g.TotalLag != 1 || len(g.Offsets) != 3 {
		t.Errorf("%+v", g)
	}
	if len(g.Members) != 1 || g.Members[0].ClientID != "till" || g.Members[0].Partitions != 3 || g.Offsets[2].ClientID != "till" {
		t.Errorf("%+v, %+v", g.Members, g.Offsets)
	}
	start, err := offsets.ParsePosition("start", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	_, err = groups.PlanReset(ctx, c, "billing", []string{"orders"}, groups.SeekTo{At: &start})
	if err == nil || !strings.Contains(err.Error(), "has active members") {
		t.Errorf("PlanSeek with an active member: got %v", err)
	}
	if _, err := groups.Describe(ctx, c, "missing"); err == nil || !strings.Contains(err.Error(), "group not found") {
		t.Errorf("describing an unknown group: got %v", err)
	}
}
