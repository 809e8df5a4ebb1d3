package mixedcluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// brokerID is the node ID of the kvorum broker. Controllers and Apache Kafka brokers have lower IDs.
const brokerID = 77

// startBroker formats a kvorum broker and starts it against a quorum.
func startBroker(ctx context.Context, t *testing.T, q *cluster.Quorum) *cluster.Node {
	t.Helper()
	address := loopback.Address(t)
	n := &cluster.Node{
		ID: brokerID, Binary: cluster.Binary(t), Dir: filepath.Join(t.TempDir(), "broker"), Client: address,
		Properties: map[string]string{
			"process.roles":                       "broker",
			"node.id":                             fmt.Sprint(brokerID),
			"controller.quorum.bootstrap.servers": strings.Join(q.Addresses, ","),
			"controller.listener.names":           "CONTROLLER",
			"listeners":                           "PLAINTEXT://" + address,
			"listener.security.protocol.map":      "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
			"inter.broker.listener.name":          "PLAINTEXT",
			"offsets.topic.replication.factor":    "1",
			"offsets.topic.num.partitions":        "4",
			"group.initial.rebalance.delay.ms":    "0",
		},
	}
	n.Format(ctx, t, q.ClusterID)
	n.Start(t)
	n.WaitReady(ctx, t)
	return n
}

// use creates a topic on the only broker, produces to it, and consumes it in a group.
func use(ctx context.Context, t *testing.T, address, topic string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup("g-"+topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	req := kadm.NewClient(c)
	// When the response arrives, this broker knows the topic and leads it. A controller election can lose the first response, and the client's retry
	// then finds that the topic exists.
	if _, err := req.CreateTopic(ctx, 3, 1, nil, topic); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		t.Fatal(err)
	}
	const records = 30
	for i := range records {
		if err := c.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for read := 0; read < records; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		read += fetches.NumRecords()
	}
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
	b := startBroker(ctx, t, q)
	use(ctx, t, b.Client, "before")
	q.Controllers[q.Active(ctx, t)].Kill()
	use(ctx, t, b.Client, "after")
	b.Stop(t)
	b.Start(t)
	b.WaitReady(ctx, t)
	use(ctx, t, b.Client, "again")
	b.Stop(t)
}

// TestJoinApache runs the same broker with Apache Kafka's controllers, which serve metadata records before they are committed.
func TestJoinApache(t *testing.T) {
	kit := peer.Require(t, peer.Versions[len(peer.Versions)-1])
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	driver := kit.StartDriver(t)
	q := cluster.StartApache(ctx, t, kit, driver, cluster.Options{Size: 1})
	b := startBroker(ctx, t, q)
	use(ctx, t, b.Client, "before")
	b.Stop(t)
	b.Start(t)
	b.WaitReady(ctx, t)
	use(ctx, t, b.Client, "again")
	b.Stop(t)
}
