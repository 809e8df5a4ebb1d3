//go:build processes

package security

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestReplicationDefaults checks that the replication defaults of `storage format --secure` apply to created, auto-created and
// internal topics, and that a topic with one replica still accepts writes with acks=all.
func TestReplicationDefaults(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	c := formatSecured(ctx, t)
	c.start(ctx)
	c.Must(ctx, "kvorum topic create created "+c.connectFlags)
	c.Must(ctx, "kvorum topic create single --replicas 1 "+c.connectFlags)
	client, err := c.client(ctx, clientPort, c.Properties("admin.properties"), kgo.AllowAutoTopicCreation(), kgo.TransactionalID("defaults"),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))
	if err != nil {
		t.Fatal(err)
	}
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	cluster.Produce(ctx, t, client, &kgo.Record{Topic: "created"}, &kgo.Record{Topic: "single"}, &kgo.Record{Topic: "automatic"})
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	adm := kadm.NewClient(client)
	var offsets kadm.Offsets
	offsets.AddOffset("created", 0, 1, -1)
	if err := adm.CommitAllOffsets(ctx, "readers", offsets); err != nil {
		t.Fatal(err)
	}

	for topic, want := range map[string]int{"created": 3, "automatic": 3, "__consumer_offsets": 3, "__transaction_state": 3, "single": 1} {
		details, err := adm.ListTopicsWithInternal(ctx, topic)
		if got := details[topic].Partitions.NumReplicas(); err != nil || got != want {
			t.Errorf("topic %s has replication factor %d, want %d: %v", topic, got, want, err)
		}
		described, err := adm.DescribeTopicConfigs(ctx, topic)
		if err != nil {
			t.Fatal(err)
		}
		minISR := ""
		for _, config := range described[0].Configs {
			if config.Key == "min.insync.replicas" {
				minISR = config.MaybeValue()
			}
		}
		if minISR != "2" {
			t.Errorf("topic %s has min.insync.replicas=%q, want 2: %v", topic, minISR, described[0].Err)
		}
	}
}
