//go:build processes

package dependencies

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
)

// TestBucket checks that a tiered topic keeps accepting writes, and that its remote records are readable after each outage.
func TestBucket(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	store := tiering.StartMinIO(t)
	p := startProxy(t, strings.TrimPrefix(store.URL, "http://"))
	d := startReference(t, store.Properties(tiering.Prompt, tiering.CatalogOn(3), map[string]string{tiering.EndpointProperty: "http://" + p.address}))
	topic := tiering.Connect(t, d.Bootstrap(), d.Security...).CreateTopic("archive", nil, 1, 2, 3)
	topic.Produce(2 * tiering.SegmentRecords)
	topic.AwaitTiered()
	runOutages(t, d, dependency{
		fail: p.fail, hang: p.hang, restore: p.restore, named: "cannot use remote storage",
		unaffected: func(context.Context) error { return topic.TryProduce(tiering.SegmentRecords) },
		use: func(ctx context.Context) error {
			consumer := d.NewClient(kgo.ConsumeTopics(topic.Topic))
			defer consumer.Close()
			return consumer.PollFetches(ctx).Err()
		},
	})
	topic.AwaitTiered()
	topic.Verify(0)
}
