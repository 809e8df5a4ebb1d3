package kvorumtest_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
)

// TestTopicCreatedDuringRollingRestart checks that a cleanly stopped broker is assigned a replica, and joins the ISR after its restart.
func TestTopicCreatedDuringRollingRestart(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cluster := kvorumtest.StartCluster(t, 3, kvorumtest.Topics(kvorumtest.Topic{Name: "old", Partitions: 3, Replicas: 3}))
	cluster.Stop(3) // The broker leads a partition, so it goes through controlled shutdown.
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.DefaultProduceTopic("new"), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 3, nil, "new"); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := cluster.Start(ctx, 3); err != nil {
		t.Fatal(err)
	}
	for inSync := 0; inSync < 3; time.Sleep(10 * time.Millisecond) {
		topics, err := admin.ListTopics(ctx, "new")
		if err != nil {
			t.Fatalf("%d of 3 replicas are in sync: %v", inSync, err)
		}
		inSync = len(topics["new"].Partitions[0].ISR)
	}
}
