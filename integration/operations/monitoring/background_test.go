//go:build processes

package monitoring

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/kafka"
)

func TestBackgroundLimitFollowsProducersAndItsConfig(t *testing.T) {
	t.Parallel()
	ctx, address := t.Context(), loopback.Address(t)
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{"kvorum.metrics.listener": address})
	node.StartReady(ctx, t)
	clients := cluster.Connect(t, []string{node.Bootstrap})
	producer := clients.NewClient()
	_, err := clients.Admin().CreateTopics(ctx, 1, 1, nil, topic, kafka.RemoteMetadataTopic)
	clients.NoError(err)
	// check produces a record, and then verifies whether uploads have a limit.
	check := func(to string, want bool) error {
		clients.NoError(producer.ProduceSync(ctx, &kgo.Record{Topic: to}).FirstErr())
		_, page, err := cluster.Get(ctx, address, "/metrics")
		_, value, found := strings.Cut(page, `kvorum_background_limit_bytes_per_second{work="upload"} `)
		if value, _, _ = strings.Cut(value, "\n"); err == nil && (!found || (value != "0") != want) {
			err = fmt.Errorf("the limit is %q after a write to %s", value, to)
		}
		return err
	}
	clients.NoError(check(kafka.RemoteMetadataTopic, false))
	cluster.Eventually(ctx, t, "a limit", func(context.Context) error { return check(topic, true) })
	_, err = clients.Admin().AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "kvorum.background.scheduler.enable", Value: new("false")}})
	clients.NoError(err)
	cluster.Eventually(ctx, t, "the end of the limit", func(context.Context) error { return check(topic, false) })
}
