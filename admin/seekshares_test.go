package admin_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/admin/offsets"
	"kvorum/broker/kvorumtest"
)

// TestSeekOfAShareGroup checks that accepted records are delivered again after an offset reset, even by a leader that has seen their acknowledgments
// (KAFKA-20910).
func TestSeekOfAShareGroup(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	jobs := kvorumtest.Topic{Name: "jobs", Records: []*kgo.Record{kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")}}
	broker := kvorumtest.Start(t, kvorumtest.Topics(jobs), kvorumtest.Property("share.coordinator.state.topic.replication.factor", "1"),
		kvorumtest.Property("share.coordinator.state.topic.min.isr", "1"))
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{broker}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	start, err := offsets.ParsePosition("start", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	seek := func(to offsets.Position) {
		t.Helper()
		plan, err := groups.PlanReset(ctx, c, "workers", []string{"jobs"}, groups.SeekTo{At: &to})
		if err == nil {
			err = groups.ResetOffsets(ctx, c, "workers", plan)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	client, _ := c.Admin()
	earliest := "earliest"
	begin := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: &earliest}},
	}}}
	if set, err := begin.RequestWith(ctx, client); err != nil || set.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", set, err)
	}
	for round := range 2 {
		worker, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for len(got) < 3 && ctx.Err() == nil {
			worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				got = append(got, string(r.Value))
				r.Ack(kgo.AckAccept)
			})
		}
		if err := worker.FlushAcks(ctx); err != nil || fmt.Sprint(got) != "[a b c]" {
			t.Fatalf("round %d: got %v, %v", round, got, err)
		}
		if _, err := groups.PlanReset(ctx, c, "workers", []string{"jobs"}, groups.SeekTo{At: &start}); err == nil ||
			!strings.Contains(err.Error(), "has active members") {
			t.Errorf("PlanSeek with an active member: got %v", err)
		}
		worker.Close()
		groups, err := groups.Describe(ctx, c, "workers")
		if err != nil || groups[0].TotalLag != 0 {
			t.Errorf("round %d: %+v, %v", round, groups, err)
		}
		seek(start)
	}
}
