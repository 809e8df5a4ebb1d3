//go:build processes

package restore

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/restore/plan"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testazure"
)

// TestAzure tiers a topic with the configs of Aiven's plugin, reads it back, and restores it on a node that is configured with a URL. The endpoint has
// no TLS, which rules out Azure's credential chain.
func TestAzure(t *testing.T) {
	t.Parallel()
	const azure = "rsm.config.storage.azure."
	endpoint, o, ctx := testazure.Start(t), newOperator(t), t.Context()
	format := func(properties map[string]string) *cluster.Node {
		maps.Copy(properties, tiering.Prompt)
		maps.Copy(properties, tiering.CatalogOn(1))
		properties["kvorum.remote.backup.interval.ms"], properties["kvorum.remote.backup.unencrypted.enable"] = "1000", "true"
		return cluster.FormatSingleKvorum(ctx, t, properties).Server.(*cluster.Node)
	}
	source := format(map[string]string{
		"remote.log.storage.system.enable": "true", "rsm.config.storage.backend.class": "io.aiven.kafka.tieredstorage.storage.azure.AzureBlobStorage",
		azure + "connection.string": testazure.ConnectionString(endpoint), azure + "container.name": testazure.Container, "rsm.config.key.prefix": "prod/",
	})
	cluster.StartReady(ctx, t, source)
	o.Must(ctx, "kvorum topic create -b "+source.Client+" "+events+" --partitions 1 --replicas 1 -c local.retention.bytes=1"+tiered)
	o.Must(ctx, "kvorum topic create -b "+source.Client+" "+settings+" --partitions 1 --replicas 1 -c cleanup.policy=compact")
	client := plaintext(t, source.Client)(uncompressed)
	records, compacted := produce(t, client, events, "first", 20), produce(t, client, settings, "setting", 3)
	written := time.Now().UnixMilli()
	await(t, func(context.Context) error {
		local, err := filepath.Glob(filepath.Join(source.Dir, "*", events+"-0", "*.log"))
		if len(local) != 1 {
			return fmt.Errorf("the local segments are %v, want only the active one", local)
		}
		return err
	})
	expect(t, plaintext(t, source.Client)(kgo.ConsumeTopics(events)), records)
	o.Must(ctx, "kvorum storage remote verify --checksums -b "+source.Client+" "+source.PropertiesFile())
	for _, flag := range []string{"", " --any-key"} {
		rejects(t, o.Shell, "kvorum cluster config set -b "+source.Client+" "+azure+"account.key=a2V5"+flag, "server.properties")
	}

	target := format(map[string]string{
		"kvorum.remote.storage.url": "azblob://" + testazure.Container + "/prod-2?account=" + testazure.Account + "&endpoint=" + endpoint,
		azure + "account.key":       testazure.AccountKey,
	})
	restore := "kvorum cluster restore --config " + target.PropertiesFile() + " --from azblob://"
	line := restore + testazure.Container + "/prod"
	o.awaitPlan(line+" --dry-run", func(p plan.Summary) bool {
		return topic(p, events).Partitions[0].End >= 14 && topic(p, settings).TimeMs > written
	})
	destroy(t, source)
	rejects(t, o.Shell, restore+"other/prod", "change only the prefix")
	o.Must(ctx, line)
	cluster.StartReady(ctx, t, target)
	expect(t, plaintext(t, target.Client)(kgo.ConsumeTopics(events)), records[:14])
	expect(t, plaintext(t, target.Client)(kgo.ConsumeTopics(settings)), compacted)
}
