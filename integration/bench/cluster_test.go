//go:build processes

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// testCluster is a cluster of one implementation, normally three controllers and three brokers in separate processes.
type testCluster struct {
	side    side
	quorum  *cluster.Quorum
	brokers []cluster.Server
	ids     []int32  // broker IDs
	clients []string // addresses of the brokers' client listeners
}

func (c *testCluster) implementation() side { return c.side }

func formatSix(t *testing.T, s side) *testCluster {
	if s == kvorum {
		return formatSixOf(t, cluster.Binary(t))
	}
	c := &testCluster{side: s, quorum: s.format(t, cluster.Options{Size: 3})}
	kit := requireApache(t)
	for _, n := range c.quorum.FormatBrokers(t.Context(), t, kit.StartDriver(t), nodeProperties, kit, kit, kit) {
		c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Listener)
	}
	return c
}

// formatSixOf formats a six-node cluster that runs the given kvorum binary.
func formatSixOf(t *testing.T, binary string) *testCluster {
	c := &testCluster{side: kvorum, quorum: kvorum.format(t, cluster.Options{Size: 3, Binary: binary})}
	for _, n := range c.quorum.FormatKvorumBrokers(t.Context(), t, 3, propertiesOf(t, binary)) {
		c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Client)
	}
	return c
}

// start starts all nodes concurrently and returns the time until the first record is acknowledged with replication factor 3.
func (c *testCluster) start(t *testing.T) time.Duration {
	t.Helper()
	started := time.Now()
	for _, n := range c.quorum.Controllers {
		n.Start(t)
	}
	for _, n := range c.brokers {
		n.Start(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := firstRecord(ctx, c.clients); err != nil {
		t.Fatal(err)
	}
	return time.Since(started)
}

// processes returns the brokers followed by the controllers.
func (c *testCluster) processes() (all []running) {
	for _, n := range c.brokers {
		all = append(all, n)
	}
	return append(all, controllers{c.side, c.quorum}.processes()...)
}

func (c *testCluster) cpuSeconds(t *testing.T) float64 { return cpuSeconds(t, c.processes()...) }

// client returns a client with short retry and metadata refresh intervals, so that the client adds little to a failover time.
func (c *testCluster) client(t *testing.T, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	return cluster.NewClient(t, append([]kgo.Opt{kgo.SeedBrokers(c.clients...), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond })}, more...)...)
}

// awaitISR waits until every replica of the topic is in sync.
func (c *testCluster) awaitISR(t *testing.T, topic string) kadm.TopicDetail {
	t.Helper()
	admin := kadm.NewClient(c.client(t))
	for started := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		topics, err := admin.ListTopics(t.Context(), topic)
		d := topics[topic]
		complete := err == nil && len(d.Partitions) > 0
		for _, p := range d.Partitions {
			complete = complete && p.Leader >= 0 && len(p.ISR) == 3
		}
		if complete {
			return d
		}
		if time.Since(started) > 2*time.Minute {
			t.Fatalf("timed out waiting for a full ISR on topic %s: %v, %v", topic, d.Partitions, err)
		}
	}
}

// index returns the position of a broker in c.brokers.
func (c *testCluster) index(id int32) int { return slices.Index(c.ids, id) }

// firstRecord creates a topic and writes a record as soon as that is possible.
func firstRecord(ctx context.Context, bootstrap []string, options ...kgo.Opt) error {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(bootstrap...), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })}, options...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	admin, last := kadm.NewClient(client), error(nil)
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, last = admin.CreateTopic(attempt, 1, 3, nil, "first")
		cancel()
		if last == nil || errors.Is(last, kerr.TopicAlreadyExists) {
			return client.ProduceSync(ctx, &kgo.Record{Topic: "first", Value: []byte("record")}).FirstErr()
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("timed out creating a topic: %w", last)
}
