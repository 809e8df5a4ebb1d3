package admin_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/groups"
	"kvorum/broker/kvorumtest"
)

// TestDescribeGroupsInAnOutage checks that an offline partition and a deleted topic do not hide the rest of a group's description, for either group
// protocol (KAFKA-19435, KAFKA-17218).
func TestDescribeGroupsInAnOutage(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	topics := []kvorumtest.Topic{{Name: "orders", Partitions: 2, Replicas: 1}, {Name: "gone", Partitions: 2, Replicas: 1}}
	for i := range topics {
		for p := range int32(2) {
			topics[i].Records = append(topics[i].Records, &kgo.Record{Partition: p}, &kgo.Record{Partition: p})
		}
	}
	cluster := kvorumtest.StartCluster(t, 2, kvorumtest.Topics(topics...), kvorumtest.Property("offsets.topic.replication.factor", "2"))
	c := connectTo(t, cluster)
	_, a := c.Admin()
	kinds := map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}}
	for name, more := range kinds {
		reader, err := kgo.NewClient(append(more, kgo.SeedBrokers(cluster.Bootstrap), kgo.ConsumerGroup(name), kgo.ConsumeTopics("orders", "gone"),
			kgo.DisableAutoCommit())...)
		if err != nil {
			t.Fatal(err)
		}
		for read := 0; read < 8 && ctx.Err() == nil; {
			read += reader.PollFetches(ctx).NumRecords()
		}
		var at kadm.Offsets
		for _, topic := range topics {
			for p := range int32(2) {
				at.AddOffset(topic.Name, p, 1, -1)
			}
		}
		reader.Close()
		if err := a.CommitAllOffsets(ctx, name, at); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.DeleteTopics(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	cluster.Stop(2)
	described, err := groups.Describe(ctx, c, "classic", "consumer")
	if err != nil || len(described) != 2 {
		t.Fatalf("%+v, %v", described, err)
	}
	for _, g := range described {
		known := 0
		for _, o := range g.Offsets {
			switch {
			case o.Topic != "orders" || o.Committed != 1:
				t.Errorf("%s: %+v", g.Name, o)
			case o.Error == "" && o.Lag == 1:
				known++
			case o.Error != "no response from the partition leader" || o.End != -1 || o.Lag != -1:
				t.Errorf("%s: %+v", g.Name, o)
			}
		}
		if len(g.Offsets) != 2 || known != 1 || g.TotalLag != 1 || !g.LagIncomplete {
			t.Errorf("%s: got total lag %d, offsets %+v", g.Name, g.TotalLag, g.Offsets)
		}
	}
	if all, err := groups.SumOffsets(ctx, c); err != nil || all.Lag != 2 || all.Ends["orders"] != 2 || !all.LagIncomplete || all.UnavailablePartitions != 1 {
		t.Errorf("Totals() = %+v, %v", all, err)
	}
	summaries, err := groups.Summarize(ctx, c)
	if err != nil || len(summaries) != 2 || !slices.Equal(summaries[0].Topics, []groups.TopicLag{{Topic: "orders", Lag: 1, Incomplete: true}}) {
		t.Errorf("SummarizeGroups() = %+v, %v", summaries, err)
	}
	stop := errors.New("stop")
	err = groups.Watch(ctx, c, "classic", func(e groups.Event) error {
		if e.Kind != groups.GroupIs {
			return nil
		}
		if *e.TotalLag != 1 || !e.LagIncomplete {
			t.Errorf("WatchGroup reported lag %d, incomplete %t", *e.TotalLag, e.LagIncomplete)
		}
		return stop
	})
	if !errors.Is(err, stop) {
		t.Errorf("WatchGroup() = %v", err)
	}
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListGroups}, Error: kerr.CoordinatorLoadInProgress, Times: 1})
	if listed, err := groups.List(ctx, c); err != nil || len(listed) != 2 {
		t.Errorf("ListGroups while a coordinator is loading: got %+v, %v", listed, err)
	}
}

func TestListGroupsReportsAnOfflineCoordinator(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 2, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1, Replicas: 2}),
		kvorumtest.Property("offsets.topic.replication.factor", "1"), kvorumtest.Property("offsets.topic.num.partitions", "2"))
	c := connectTo(t, cluster)
	_, a := c.Admin()
	var at kadm.Offsets
	at.AddOffset("orders", 0, 0, -1)
	for _, name := range []string{"group0", "group1"} { // one for each coordinator
		if err := a.CommitAllOffsets(t.Context(), name, at); err != nil {
			t.Fatal(err)
		}
	}
	cluster.Stop(2)
	if listed, err := groups.List(t.Context(), c); len(listed) != 1 || err == nil {
		t.Errorf("got %+v and %v, want one group and an error", listed, err)
	}
}
