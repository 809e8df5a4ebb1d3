package replication

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// TestPausedControllerFencesNoBroker checks that a controller that was paused does not fence brokers, which kept sending heartbeats.
func TestPausedControllerFencesNoBroker(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencingCluster(ctx, t, map[string]string{"broker.session.timeout.ms": "6000", "kvorum.broker.hang.timeout.ms": "0"})
	d.start(ctx, t, 3)
	d.Controllers[0].Pause()
	time.Sleep(7 * time.Second) // Pause for longer than the session timeout.
	d.Controllers[0].Resume()
	d.topic(ctx, t)
	if expired := logged(t, d.Quorum, bySession); expired > 0 {
		t.Errorf("%d brokers were fenced because of the controller's pause", expired)
	}
}

// TestPausedControllerRequestIsRedirected checks that a request forwarded to a paused controller is redirected to the next active controller,
// although the connection to the paused controller stays open.
func TestPausedControllerRequestIsRedirected(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := &fencingCluster{Quorum: cluster.StartKvorum(ctx, t, cluster.Options{Size: 3})}
	d.start(ctx, t, 1)
	active := d.Controllers[d.Active(ctx, t)]
	active.Pause()
	defer active.Resume()
	req, started := kmsg.NewPtrCreateTopicsRequest(), time.Now()
	req.TimeoutMillis, req.Topics = 25_000, []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}
	resp, err := req.RequestWith(ctx, newClient(t, kgo.SeedBrokers(d.seeds...)).SeedBrokers()[0]) // The client does not retry.
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // A second election may cause the first response to be lost.
		t.Fatalf("after %v: %v", time.Since(started), err)
	}
	t.Logf("a topic was created %v after the pause began", time.Since(started).Round(time.Millisecond))
}
