//go:build processes

package mixedcluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// use creates a topic on the only broker, produces to it, and consumes it in a group.
func use(ctx context.Context, t *testing.T, address, topic string) {
	t.Helper()
	c := cluster.NewClient(t, kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup("g-"+topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	defer c.Close()
	req := kadm.NewClient(c)
	// When the response arrives, this broker knows the topic and leads it. A controller election can lose the first response, and the client's retry
	// then finds that the topic exists.
	if _, err := req.CreateTopic(ctx, 3, 1, nil, topic); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		t.Fatal(err)
	}
	const records = 30
	for i := range records {
		cluster.Produce(ctx, t, c, kgo.StringRecord(fmt.Sprint(i)))
	}
	cluster.Consume(ctx, t, c, records)
	if err := c.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
}

// TestJoinKvorum runs a separate broker with three controllers and kills the active controller. The broker must keep serving, create topics through
// the new active controller, and restart.
func TestJoinKvorum(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3})
	b := q.StartKvorumBrokers(ctx, t, 1, nil)[0]
	use(ctx, t, b.Client, "before")
	q.Controllers[q.Active(ctx, t)].Kill()
	use(ctx, t, b.Client, "after")
	b.Stop(t)
	cluster.StartReady(ctx, t, b)
	use(ctx, t, b.Client, "again")
	b.Stop(t)
}

// TestJoinApache runs the same broker with Apache Kafka's controllers, which serve metadata records before they are committed.
//
//kvorum:gate
func TestJoinApache(t *testing.T) {
	kit := peer.Require(t, peer.Versions[len(peer.Versions)-1])
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	driver := kit.StartDriver(t)
	q := cluster.StartApache(ctx, t, kit, driver, cluster.Options{Size: 1})
	b := q.StartKvorumBrokers(ctx, t, 1, nil)[0]
	use(ctx, t, b.Client, "before")
	b.Stop(t)
	cluster.StartReady(ctx, t, b)
	use(ctx, t, b.Client, "again")
	b.Stop(t)
}
