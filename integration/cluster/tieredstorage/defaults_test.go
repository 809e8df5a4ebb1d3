//go:build processes

package tieredstorage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
)

// TestManualWithDefaultSettings follows the manual on the README's cluster, with no broker config other than the URL of the store. The records are older than
// the manual's local retention, so the test mostly waits for log.retention.check.interval.ms. It takes up to 6 minutes.
func TestManualWithDefaultSettings(t *testing.T) {
	testtier.Soak(t)
	const created, records, retentionTimeout = "clicks", 3 * segment, 12 * time.Minute
	ctx, page := t.Context(), manual.Read(t, "docs/operate/tiered-storage.md")
	d, url := cluster.StartReference(ctx, t), "file://"+tiering.NewDirectory(t).Root
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{"kvorum.remote.storage.url": url})
		n.Stop(t)
		cluster.StartReady(d.Context(ctx), t, n)
		d.Await(ctx, "kvorum cluster health", "brokers 1,2,3")
	}
	// The README's topic takes the place of the manual's existing topic.
	for _, c := range page.Section(t, "Enable tiered storage")[0].Commands {
		d.Must(ctx, strings.ReplaceAll(c.Line, "payments", cluster.Topic))
	}

	client := tiering.Connect(t, d.Bootstrap(), d.Security...)
	producer := client.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	value := func(offset int64) string { return fmt.Sprintf("%0*d", tiering.RecordBytes, offset) }
	topics := []string{created, cluster.Topic}
	for _, topic := range topics {
		for offset := range int64(records) {
			r := &kgo.Record{Topic: topic, Value: []byte(value(offset)), Timestamp: time.Now().Add(-2 * time.Hour)}
			cluster.Produce(ctx, t, producer, r)
		}
	}

	for _, topic := range topics {
		p := tiering.Partition{Client: client, Topic: topic}
		err := cluster.Until(ctx, retentionTimeout, func(context.Context) error {
			for _, n := range d.Nodes {
				if _, err := os.Stat(filepath.Join(n.DataDir(), p.String(), fmt.Sprintf("%020d.log", 0))); !os.IsNotExist(err) {
					return fmt.Errorf("%s still has the first segment of %s", n, p)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatalf("%v\n%s", err, d.Must(ctx, "kvorum topic describe "+topic))
		}
		p.AwaitOffset(tiering.EarliestLocal, "leave zero", func(start int64) bool { return start > 0 })
		consumer, next := p.Consumer(0), int64(0)
		client.Eventually("all records of "+topic, func(ctx context.Context) error {
			fetches := consumer.PollFetches(ctx)
			for r := range fetches.RecordsAll() {
				if r.Offset != next || string(r.Value) != value(next) {
					t.Fatalf("%s: the record at offset %d is not the one that was produced at offset %d", p, r.Offset, next)
				}
				next++
			}
			if next < records {
				return fmt.Errorf("the consumer is at offset %d: %v", next, fetches.Err())
			}
			return nil
		})
	}
	d.AwaitHealthy(ctx)
	locations := strings.NewReplacer("s3://kafka-history/prod", url, "/etc/kvorum", d.Nodes[0].Dir)
	for _, c := range page.Section(t, "Verify the bucket")[0].Commands {
		t.Log(d.Must(ctx, locations.Replace(c.Line)))
	}
}
