package admin_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/groups"
	"kvorum/broker/kvorumtest"
)

// TestSummariesAndTotalsAgreeWithDescriptions covers every group type, with members that have committed nothing. A total over committed offsets alone
// would be 0, while each group's description shows lag.
func TestSummariesAndTotalsAgreeWithDescriptions(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	orders := kvorumtest.Topic{Name: "orders", Partitions: 2, Records: []*kgo.Record{{Partition: 0}, {Partition: 1}, {Partition: 1}}}
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(orders), kvorumtest.Property("group.streams.initial.rebalance.delay.ms", "0"))
	c := connectTo(t, cluster)
	client, _ := c.Admin()
	if resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "share",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}).RequestWith(ctx, client); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
	for _, options := range [][]kgo.Opt{
		{kgo.ConsumerGroup("classic"), kgo.DisableAutoCommit()},
		{kgo.ConsumerGroup("consumer"), kgo.DisableAutoCommit(), kgo.ServerSideBalancer()},
		{kgo.ShareGroup("share")},
	} {
		consumer, err := kgo.NewClient(append(options, kgo.SeedBrokers(cluster.Bootstrap), kgo.ConsumeTopics("orders"))...)
		if err != nil {
			t.Fatal(err)
		}
		defer consumer.Close()
		if err := consumer.PollFetches(ctx).Err(); err != nil {
			t.Fatal(err)
		}
	}
	join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group, join.MemberID, join.ProcessID, join.RebalanceTimeoutMillis = "streams", "member", new("process"), 60_000
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"orders"}}},
	}
	join.ActiveTasks, join.StandbyTasks, join.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if resp, err := join.RequestWith(ctx, client.Broker(1)); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}

	var summaries []groups.Summary
	var err error
	// The share consumer starts its two partitions separately.
	for len(summaries) != 4 || summaries[2].TotalLag != 3 {
		if summaries, err = groups.Summarize(ctx, c); err != nil || len(summaries) != 4 {
			t.Fatalf("SummarizeGroups() = %+v, %v", summaries, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
	described, err := groups.Describe(ctx, c, "classic", "consumer", "share", "streams")
	if err != nil {
		t.Fatal(err)
	}
	for i, s := range summaries {
		if s.GroupType != s.Name || s.Members != 1 || s.LagIncomplete || !slices.Equal(s.Topics, []groups.TopicLag{{Topic: "orders", Lag: 3}}) {
			t.Errorf("got summary %+v", s)
		}
		if g := described[i]; g.TotalLag != s.TotalLag || g.GroupType != s.GroupType || g.State != s.State {
			t.Errorf("summary %+v differs from description %+v", s, g)
		}
	}
	if totals, err := groups.SumOffsets(ctx, c); err != nil || totals.Lag != 12 || totals.LagIncomplete || totals.UnavailablePartitions != 0 {
		t.Errorf("Totals() = %+v, %v; want a complete lag of 12", totals, err)
	}
	if some, err := groups.Summarize(ctx, c, "share", "missing"); len(some) != 1 || !errors.Is(err, kerr.GroupIDNotFound) {
		t.Errorf("with an unknown group: got %+v, %v", some, err)
	}
}

// startWithGroups starts two brokers with n empty groups, each with a lag of 1.
func startWithGroups(tb testing.TB, n int) (*kvorumtest.Cluster, *admin.Cluster) {
	tb.Helper()
	orders := kvorumtest.Topic{Name: "orders", Partitions: 12, Replicas: 2, Records: []*kgo.Record{{}, {}}}
	cluster := kvorumtest.StartCluster(tb, 2, kvorumtest.Topics(orders), kvorumtest.Property("offsets.topic.num.partitions", "4"))
	c, err := admin.Connect(tb.Context(), admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	_, a := c.Admin()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 1, -1)
	for i := range n {
		if err := a.CommitAllOffsets(tb.Context(), fmt.Sprint("group-", i), offsets); err != nil {
			tb.Fatal(err)
		}
	}
	return cluster, c
}

func TestSummarizeGroups(t *testing.T) {
	t.Parallel()
	const count = 60
	cluster, c := startWithGroups(t, count)
	t.Run("requests are batched", func(t *testing.T) {
		var requests atomic.Int32
		defer cluster.Inject(kvorumtest.Fault{Delay: time.Nanosecond, Match: func(kmsg.Request) bool { requests.Add(1); return false }}).Remove()
		summaries, err := groups.Summarize(t.Context(), connectTo(t, cluster))
		if err != nil || len(summaries) != count || requests.Load() == 0 || requests.Load() > count/2 {
			t.Errorf("got %d groups with %d requests, error %v", len(summaries), requests.Load(), err)
		}
	})
	for _, failing := range []kmsg.Key{kmsg.ListGroups, kmsg.DescribeGroups, kmsg.OffsetFetch} {
		t.Run("one coordinator fails "+failing.Name(), func(t *testing.T) {
			defer cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{failing}, Broker: 2, Error: kerr.UnknownServerError}).Remove()
			summaries, err := groups.Summarize(t.Context(), c)
			var lag int64
			for _, s := range summaries {
				if lag += s.TotalLag; s.LagIncomplete != (s.Coordinator == 2) || s.LagIncomplete != (s.Error != "") || s.State != "Empty" {
					t.Errorf("got %+v", s)
				}
			}
			if unlisted := failing == kmsg.ListGroups; errors.As(err, new(failure.Failures)) != unlisted || (len(summaries) < count) != unlisted {
				t.Errorf("got %d groups, error %v", len(summaries), err)
			}
			if totals, err := groups.SumOffsets(t.Context(), c); err != nil || totals.Lag != lag || lag == 0 || !totals.LagIncomplete {
				t.Errorf("Totals() = %+v, %v; want an incomplete lag of %d", totals, err, lag)
			}
		})
	}
}

func BenchmarkSummarizeGroups(b *testing.B) {
	_, c := startWithGroups(b, 1000)
	for b.Loop() {
		if summaries, err := groups.Summarize(b.Context(), c); err != nil || len(summaries) != 1000 {
			b.Fatalf("got %d groups, error %v", len(summaries), err)
		}
	}
}
