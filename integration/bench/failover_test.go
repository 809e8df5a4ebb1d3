//go:build processes

package bench

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// createInTenTopics creates n partitions with replication factor 3, and returns the names of their topics.
func createInTenTopics(t *testing.T, c *testCluster, n int) (topics []string) {
	t.Helper()
	for len(topics) < 10 {
		topics = append(topics, fmt.Sprintf("many-%d", len(topics)))
		createOn(t, c.clients[0], topics[len(topics)-1], int32(n/10), 3)
	}
	return topics
}

// failOverLastBroker kills the third broker, and waits until the partitions that it led have new leaders.
func failOverLastBroker(t *testing.T, c *testCluster) (led []kadm.Partition, killed time.Time) {
	t.Helper()
	admin := kadm.NewClient(c.client(t, kgo.SeedBrokers(c.clients[0], c.clients[1])))
	victim := c.ids[2]
	led, err := ledBy(t.Context(), admin, victim)
	if err != nil {
		t.Fatal(err)
	}
	killed = time.Now()
	c.brokers[2].Kill()
	for left := led; len(left) > 0 || err != nil; {
		if time.Since(killed) > 2*time.Minute {
			t.Fatalf("broker %d still leads %d partitions two minutes after it was killed: %v", victim, len(left), err)
		}
		left, err = ledBy(t.Context(), admin, victim)
	}
	return led, killed
}

// ledBy returns the partitions that the given broker leads or that have no leader, according to the metadata of any broker.
func ledBy(ctx context.Context, admin *kadm.Client, id int32) (led []kadm.Partition, err error) {
	topics, err := admin.ListTopics(ctx)
	if err = errors.Join(err, topics.Error()); err != nil {
		return nil, err
	}
	for _, d := range topics {
		for _, p := range d.Partitions {
			if p.Leader == id || p.Leader < 0 {
				led = append(led, kadm.Partition{Topic: p.Topic, Partition: p.Partition})
			}
		}
	}
	return led, nil
}

// writeTo writes one record to each of the partitions.
func writeTo(t *testing.T, c *testCluster, partitions []kadm.Partition) {
	t.Helper()
	client := c.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond))
	cluster.Produce(t.Context(), t, client, recordsFor(partitions)...)
}

func recordsFor(partitions []kadm.Partition) []*kgo.Record {
	return column(partitions, func(p kadm.Partition) *kgo.Record {
		return &kgo.Record{Topic: p.Topic, Partition: p.Partition, Value: []byte("record")}
	})
}
