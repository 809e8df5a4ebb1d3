//go:build processes

package dependencies

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestMirrorSource kills and pauses the source of a mirror. The records that were mirrored before stay readable.
func TestMirrorSource(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	const topic = "invoices"
	ctx := t.Context()
	source := cluster.FormatSingleKvorum(ctx, t, nil)
	source.StartReady(ctx, t)
	node := source.Server.(*cluster.Node)
	producer := cluster.NewClient(t, kgo.SeedBrokers(source.Bootstrap), kgo.DefaultProduceTopic(topic), kgo.AllowIdempotentProduceCancellation(),
		kgo.MetadataMinAge(100*time.Millisecond))
	cluster.CreateTopic(ctx, t, kadm.NewClient(producer), 3, 1, nil, topic)
	d := startReference(t, nil)
	d.Must(ctx, "kvorum mirror create legacy --replicas 3 --topics "+topic+" --source "+source.Bootstrap)
	consume := func(ctx context.Context, from kgo.Opt) error {
		consumer := d.NewClient(from, kgo.MetadataMinAge(100*time.Millisecond))
		defer consumer.Close()
		return consumer.PollFetches(ctx).Err()
	}
	runOutages(t, d, dependency{
		fail: node.Kill, hang: node.Pause, named: "mirror legacy cannot",
		restore: func() {
			if node.Running() {
				node.Resume()
			} else {
				source.StartReady(ctx, t)
			}
		},
		unaffected: func(ctx context.Context) error { return consume(ctx, kgo.ConsumeTopics(topic)) },
		use: func(ctx context.Context) error {
			r, err := producer.ProduceSync(ctx, kgo.StringRecord("invoice")).First()
			if err != nil {
				return err
			}
			return consume(ctx, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {r.Partition: kgo.NoResetOffset().At(r.Offset)}}))
		},
	})
}
