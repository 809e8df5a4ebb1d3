package kvorumtest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
)

func ExampleNew() {
	ctx := context.Background()
	cluster, err := kvorumtest.New(ctx, 1, kvorumtest.Topics(kvorumtest.Topic{
		Name: "orders", Partitions: 3, Configs: map[string]string{"cleanup.policy": "compact"},
		Records: []*kgo.Record{kgo.KeyStringRecord("tea", "2"), kgo.KeyStringRecord("milk", "1")},
	}))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer cluster.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.ConsumeTopics("orders"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	for _, r := range client.PollFetches(ctx).Records() {
		fmt.Println(string(r.Key), string(r.Value))
	}
	// Output:
	// tea 2
	// milk 1
}

// TestInvalidInitialTopics checks that the startup error names the invalid topic.
func TestInvalidInitialTopics(t *testing.T) {
	t.Parallel()
	for want, topic := range map[string]kvorumtest.Topic{
		`"two words"`:                   {Name: "two words"},
		`"replicas"`:                    {Name: "replicas", Replicas: 2},
		`"config"`:                      {Name: "config", Configs: map[string]string{"retention": "1"}},
		`partition 1 of topic "record"`: {Name: "record", Records: []*kgo.Record{{Partition: 1}}},
	} {
		cluster, err := kvorumtest.New(t.Context(), 1, kvorumtest.Topics(topic))
		if err == nil {
			cluster.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s", err, want)
		}
	}
}

// TestRestartBroker checks that a restarted broker keeps its address and records, both for a plain broker and for the controller.
func TestRestartBroker(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cluster := kvorumtest.StartCluster(t, 2, kvorumtest.Topics(kvorumtest.Topic{Name: "words", Replicas: 2}))
	c, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.DefaultProduceTopic("words"), kgo.ConsumeTopics("words"),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for id := 2; id > 0; id-- {
		cluster.Stop(id)
		if err := cluster.Start(ctx, id); err != nil {
			t.Fatal(err)
		}
		value := fmt.Sprint(id)
		if err := c.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		var got []*kgo.Record
		for len(got) == 0 && ctx.Err() == nil { // a poll may return an error from the time the broker was down
			got = c.PollFetches(ctx).Records()
		}
		if len(got) != 1 || string(got[0].Value) != value {
			t.Errorf("got %v, want %s", got, value)
		}
	}
	if err := cluster.Start(ctx, 1); err == nil {
		t.Error("starting a running broker succeeded, want an error")
	}
}
