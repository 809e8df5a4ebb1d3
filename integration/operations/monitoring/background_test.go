//go:build processes

package monitoring

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/kafka"
)

func TestSchedulerSeesOnlyTheWritesOfClients(t *testing.T) {
	t.Parallel()
	ctx, address := t.Context(), loopback.Address(t)
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{"kvorum.metrics.listener": address})
	node.StartReady(ctx, t)
	clients := cluster.Connect(t, []string{node.Bootstrap})
	producer := clients.NewClient()
	_, err := clients.Admin().CreateTopics(ctx, 1, 1, nil, topic, kafka.RemoteMetadataTopic)
	clients.NoError(err)
	// check produces a record, and then verifies whether the scheduler has seen a request.
	check := func(to string, want bool) error {
		clients.NoError(producer.ProduceSync(ctx, &kgo.Record{Topic: to}).FirstErr())
		_, page, err := cluster.Get(ctx, address, "/metrics")
		if seen := strings.Contains(page, "\nkvorum_background_reference_latency_seconds "); err == nil && seen != want {
			err = fmt.Errorf("the reference latency is known (%t) after a write to %s", seen, to)
		}
		return err
	}
	clients.NoError(check(kafka.RemoteMetadataTopic, false))
	cluster.Eventually(ctx, t, "a reference latency", func(context.Context) error { return check(topic, true) })
}
