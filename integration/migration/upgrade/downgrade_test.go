//go:build processes

package upgrade

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
)

// TestLastReleaseKeepsOrRefusesNewerData starts the last release on a directory of this version after a power loss. The release must not start while the
// directory is marked as needing a later one. Without the mark, it must serve every record, including those in the write-ahead log.
//
//kvorum:gate
func TestLastReleaseKeepsOrRefusesNewerData(t *testing.T) {
	old, _ := previous(t)
	s := newStoredCluster(t, cluster.Binary(t), secondRelease) // The cluster needs no bucket.
	s.add(combinedRole)
	s.format()
	s.start()
	writeFlushed(s)
	s.cutPower()

	// No feature needs the mark yet, so the test creates it as docs/internals/formats/required-release.md describes.
	const mark = "data/kvorum+DO-NOT-REMOVE+data-needs-a-release-after-" + cluster.LastVersion
	n := s.Nodes[0]
	n.Binary = old
	s.run(n, "touch "+mark+"-0 "+mark+"-00")
	if out, err := s.On(n).Run(s.ctx, "kvorum server --config server.properties"); err == nil || !strings.Contains(out, "data-needs-a-release-after") {
		t.Fatalf("%s ended with %v:\n%s", cluster.LastVersion, err, out)
	}
	s.run(n, "rm "+mark+"-0 "+mark+"-00")
	s.start()
	checkFlushed(s)
}

// TestApacheKafkaTakesBackATieredTopic starts Apache Kafka on the log directory of a kvorum broker.
func TestApacheKafkaTakesBackATieredTopic(t *testing.T) {
	kit, ctx := peer.Require(t, peer.V43), t.Context()
	t.Parallel()
	properties := tiering.NewDirectory(t).Properties(tiering.Prompt, tiering.CatalogOn(1), tiering.PluginAt(kit.TieredStoragePlugin(t)))
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: properties})
	apache := q.FormatBrokers(ctx, t, kit.StartDriver(t), properties, kit)[0]
	ours := q.SameBroker(t, apache, properties)
	cluster.StartReady(ctx, t, ours)
	client := tiering.Connect(t, []string{ours.Client})
	topic := client.CreateTopic("history", nil, ours.ID)
	topic.Produce(3 * tiering.SegmentRecords)
	topic.AwaitTiered()
	ours.Stop(t)
	cluster.StartReady(ctx, t, apache)
	// Apache Kafka responds with UNKNOWN_SERVER_ERROR until it has loaded the remote log metadata.
	client.Eventually("Apache Kafka to serve a remote record", func(ctx context.Context) error {
		results, err := client.Fetch(ctx, apache.ID, tiering.Position{Partition: topic.Partition})
		if err == nil && len(results[0].RecordBatches) == 0 {
			err = fmt.Errorf("got no record, and error code %d", results[0].ErrorCode)
		}
		return err
	})
	topic.Verify(0)
}
