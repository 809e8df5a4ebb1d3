//go:build processes

package restore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/restore/plan"
	"kvorum/integration/kit/cluster"
)

// TestDrillAgainstARunningSource restores the README's cluster while it runs, starts the drill with the source's location, and then finalizes it.
func TestDrillAgainstARunningSource(t *testing.T) {
	t.Parallel()
	o, ctx := newOperator(t), t.Context()
	source := o.format("prod")
	source.Start(ctx)
	source.Must(ctx, "kvorum topic create "+events+" --partitions 1 --replicas 3"+tiered)
	source.Must(ctx, "kvorum topic create "+settings+" --partitions 1 --replicas 3 -c cleanup.policy=compact")
	client := source.NewClient(uncompressed)
	written, compacted := produce(t, client, events, "event", 20), produce(t, client, settings, "setting", 5)
	from := "kvorum cluster restore --from " + o.url("prod")
	o.awaitPlan(from+" --dry-run", func(p plan.Summary) bool {
		return topic(p, events).Partitions[0].End >= 14 && topic(p, settings).Partitions[0].End == 5
	})
	// No segment of this topic is uploaded, so only its backup has the records.
	source.Must(ctx, "kvorum topic alter-config "+settings+" --set remote.storage.enable=true --set cleanup.policy=delete --set retention.ms=-1")
	source.Must(ctx, "kvorum topic create later --partitions 1")
	o.awaitPlan(from+" --dry-run", func(p plan.Summary) bool { return topic(p, "later").Name != "" })

	single := cluster.FormatSingleKvorum(ctx, t, o.properties("prod/drill"))
	drill := single.Server.(*cluster.Node)
	line := from + " --key backup-private.pem --broker-ids 1 --config " + drill.PropertiesFile()
	rejects(t, o.Shell, line, "inside the source's prefix")
	drill.AddProperties(t, o.properties("drill"))
	printed, err := summary(ctx, o.Shell, line)
	check(t, err)
	o.Must(ctx, "kvorum profile create drill -b "+single.Bootstrap)
	segments := o.segments("prod")

	drill.AddProperties(t, o.properties("prod"))
	cluster.StartReady(ctx, t, drill)
	expect(t, plaintext(t, single.Bootstrap)(kgo.ConsumeTopics(settings)), compacted)
	o.Must(ctx, "kvorum topic trim "+events+" --offset end")
	awaitUnhealthy(t, o.Shell, "the configured location belongs to cluster "+printed.Source.ID)
	drill.Stop(t)
	if _, err := os.Stat(filepath.Join(o.bucket, "prod", "kvorum", printed.Target.ID)); err == nil || o.segments("prod") != segments {
		t.Fatalf("the drill has written under the source's prefix, or left %d of its %d segments", o.segments("prod"), segments)
	}
	expect(t, source.NewClient(kgo.ConsumeTopics(events)), written)

	drill.AddProperties(t, o.properties("drill"))
	cluster.StartReady(ctx, t, drill)
	o.Must(ctx, o.commands("Finalize the restore", 0)[0])
	awaitUnhealthy(t, source.Shell, "was restored from this cluster and finalized")
}

func awaitUnhealthy(t *testing.T, sh *cluster.Shell, message string) {
	t.Helper()
	await(t, func(ctx context.Context) error {
		if out, err := sh.Run(ctx, "kvorum cluster health -o json"); err == nil || !strings.Contains(out, message) {
			return fmt.Errorf("kvorum cluster health does not fail with %q: %v\n%s", message, err, out)
		}
		return nil
	})
}
