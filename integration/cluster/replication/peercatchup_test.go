//go:build processes

package replication

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestLaggingBrokerCatchesUpFromPeers kills a broker, changes the metadata, and then kills all controllers. The restarted broker must fetch the missed metadata
// from the other brokers and serve from it. If that metadata shows that the broker was fenced, the broker must not serve.
func TestLaggingBrokerCatchesUpFromPeers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, fence string }{{"unfenced", "false"}, {"fenced", "true"}} {
		t.Run(c.name, func(t *testing.T) { testLaggingBroker(t, c.fence) })
	}
}

func testLaggingBroker(t *testing.T, fence string) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startController(ctx, t, map[string]string{"broker.session.timeout.ms": longSession, "kvorum.broker.fence.on.death": fence})
	brokers := d.Quorum.FormatKvorumBrokers(ctx, t, 3, nil)
	late := brokers[2]
	metrics := late.EnableMetrics(t)
	d.Quorum.RunKvorumBrokers(ctx, t, brokers)
	d.Brokers = brokers
	createReplicated(ctx, t, d.Admin(), "t", 6)
	p := startProducer(t, d.Bootstrap(), "t", 6)
	p.more(ctx, 100)
	if fence == "true" {
		d.awaitMonitored(ctx, t)
	}
	late.Kill()
	admin := d.admin(0)
	if fence == "true" {
		awaitFenced(ctx, t, admin, "t", late.ID)
	}
	cluster.CreateTopic(ctx, t, admin, 3, 2, nil, "later") // The killed broker misses this change.
	d.Controllers[0].Kill()
	late.Start(t)
	if fence == "true" {
		stayFenced(ctx, t, late, metrics, "the broker is fenced in its copy of the metadata log")
	} else {
		awaitTopic(ctx, t, late, "later")
		p.more(ctx, 100)
	}
	d.Controllers[0].Start(t)
	cluster.AwaitISR(ctx, t, admin, "t", 3)
	p.more(ctx, 100)
	p.finish(ctx, d.Bootstrap())
}

// awaitTopic waits until a broker is serving and its metadata includes a topic.
func awaitTopic(ctx context.Context, t *testing.T, b *cluster.Node, topic string) {
	t.Helper()
	start := time.Now()
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(b.Client)))
	cluster.Eventually(ctx, t, fmt.Sprintf("%s serves and knows %s", b, topic), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		topics, err := admin.ListTopics(ctx, topic)
		if err == nil {
			err = topics[topic].Err
		}
		return err
	})
	t.Logf("%s serves and knows the topic %v after its start", b, time.Since(start).Round(time.Millisecond))
}
