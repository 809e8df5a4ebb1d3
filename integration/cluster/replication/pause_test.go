//go:build processes

package replication

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestPausedControllerFencesNoBroker checks that a controller that was paused does not fence brokers, which kept sending heartbeats.
func TestPausedControllerFencesNoBroker(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startController(ctx, t, map[string]string{"broker.session.timeout.ms": "6000", "kvorum.broker.hang.timeout.ms": "0"})
	d.Brokers = d.Quorum.StartKvorumBrokers(ctx, t, 3, nil)
	d.Controllers[0].Pause()
	time.Sleep(7 * time.Second) // Pause for longer than the session timeout.
	d.Controllers[0].Resume()
	createReplicated(ctx, t, d.Admin(), "t", 6)
	if expired := d.logged(t, bySession); expired > 0 {
		t.Errorf("%d brokers were fenced because of the controller's pause", expired)
	}
}

// TestPausedControllerRequestIsRedirected checks that a request forwarded to a paused controller is redirected to the next active controller,
// although the connection to the paused controller stays open.
func TestPausedControllerRequestIsRedirected(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startCluster(ctx, t, 3, nil, 1, nil)
	active := d.Controllers[d.Quorum.Active(ctx, t)]
	active.Pause()
	defer active.Resume()
	req, started := kmsg.NewPtrCreateTopicsRequest(), time.Now()
	req.TimeoutMillis, req.Topics = 25_000, []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}
	resp, err := req.RequestWith(ctx, d.NewClient().SeedBrokers()[0]) // The client does not retry.
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // A second election may cause the first response to be lost.
		t.Fatalf("after %v: %v", time.Since(started), err)
	}
	t.Logf("a topic was created %v after the pause began", time.Since(started).Round(time.Millisecond))
}
