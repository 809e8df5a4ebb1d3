package admin_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/groups"
)

// TestWatchGroup checks the events for a group's creation, its assignment changes and their causes, and that the watch ends when its context is
// canceled.
func TestWatchGroup(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := connected(ctx, t)
	client, a := c.Admin()
	if _, err := a.CreateTopic(ctx, 4, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	events, ended := make(chan groups.Event, 1000), make(chan error, 1)
	watching, stop := context.WithCancel(ctx)
	go func() {
		ended <- groups.Watch(watching, c, "billing", func(e groups.Event) error { events <- e; return nil })
	}()
	await := func(what string, is func(*groups.Event) bool) {
		t.Helper()
		var seen []groups.Event
		for {
			select {
			case e := <-events:
				if is(&e) {
					return
				}
				seen = append(seen, e)
			case <-ctx.Done():
				t.Fatalf("timed out waiting for an event (%s); got %+v", what, seen)
			}
		}
	}
	join := func(name string) (leave func()) {
		reader, err := kgo.NewClient(kgo.SeedBrokers(client.OptValue(kgo.SeedBrokers).([]string)...), kgo.ConsumerGroup("billing"),
			kgo.ConsumeTopics("orders"), kgo.ServerSideBalancer(), kgo.ClientID(name), kgo.DisableAutoCommit())
		if err != nil {
			t.Fatal(err)
		}
		polled := make(chan struct{})
		go func() {
			defer close(polled)
			for !reader.PollFetches(ctx).IsClientClosed() && ctx.Err() == nil {
			}
		}()
		return func() { reader.Close(); <-polled }
	}
	await("the group does not exist", func(e *groups.Event) bool { return e.Kind == groups.GroupUnknown })
	defer join("one")()
	await("member one has all partitions", func(e *groups.Event) bool { return e.ClientID == "one" && len(e.Taken) == 4 })
	await("the group is stable and has lag", func(e *groups.Event) bool {
		return e.Kind == groups.GroupIs && e.State == "Stable" && *e.Members == 1 && *e.TotalLag == 1
	})
	leave := join("two")
	await("the cause of the rebalance", func(e *groups.Event) bool {
		return e.Kind == groups.GroupRebalanced && e.Reason == "two at 127.0.0.1 joined"
	})
	await("member one loses half of the partitions", func(e *groups.Event) bool { return e.ClientID == "one" && len(e.Revoked) == 2 })
	leave()
	await("member two has left", func(e *groups.Event) bool { return e.Kind == groups.GroupLeft && e.ClientID == "two" })
	await("member one has all partitions again", func(e *groups.Event) bool {
		return e.ClientID == "one" && slices.Contains([]int{2, 4}, len(e.Taken))
	})
	stop()
	if err := <-ended; err != nil {
		t.Errorf("WatchGroup returned %v", err)
	}
}
