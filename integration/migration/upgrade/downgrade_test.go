//go:build processes

package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
)

// TestLastReleaseKeepsOrRefusesNewerData upgrades a node, and starts the last release on it again after a power loss and after a clean shutdown. That release
// must exit. This version must then serve every record, including those in the write-ahead log, and must not import the logs again.
//
//kvorum:gate
func TestLastReleaseKeepsOrRefusesNewerData(t *testing.T) {
	const imported = "imported"
	old, _ := previous(t)
	s := newStoredCluster(t, cluster.Binary(t), secondRelease) // The cluster needs no bucket.
	s.add(combinedRole)
	n := s.Nodes[0]
	n.Binary = old
	s.format()
	s.start()
	s.create(imported)
	s.produce(imported, 0, 5)
	s.stop()

	n.Binary = s.binary
	s.start()
	s.produce(imported, 5, 10)
	if out, err := s.Run(s.ctx, "kvorum cluster features check-downgrade "+cluster.LastVersion); err == nil || !strings.Contains(out, "log manifests") {
		t.Errorf("check-downgrade ended with %v:\n%s", err, out)
	}
	writeFlushed(s)
	// An import starts a manifest with a new ID, which is the last field of its header.
	manifestID := func() string {
		return s.On(n).Must(s.ctx, "awk '/ kvorum 1 /{print $NF; exit}' data/"+imported+"-0/kvorum-manifest")
	}
	first := manifestID()
	if first == "" {
		t.Fatal("the manifest has no header")
	}
	for _, stop := range []func(){s.cutPower, s.stop} {
		stop()
		refused := "timeout 1m " + old + " server --config server.properties"
		if out, err := s.On(n).Run(s.ctx, refused); err == nil || !strings.Contains(out, "data-needs-a-release-after") {
			t.Fatalf("%s ended with %v:\n%s", cluster.LastVersion, err, out)
		}
		s.start()
		checkFlushed(s)
		s.expect(imported, 0, 10)
		s.AwaitHealthy(s.ctx)
		if id := manifestID(); id != first {
			t.Errorf("the ID of the manifest has changed from %s to %s", first, id)
		}
		if left := s.On(n).Must(s.ctx, "find data -name '*.deleted' -o -name kvorum-partitions"); left != "" {
			t.Errorf("files of %s remain:\n%s", cluster.LastVersion, left)
		}
	}
}

// TestLastReleaseReturnsOnEmptyLogDirectories follows the manual back from an upgraded cluster: each broker fetches its replicas again, and the dedicated
// controllers keep their directories.
func TestLastReleaseReturnsOnEmptyLogDirectories(t *testing.T) {
	old, _ := previous(t)
	t.Parallel()
	r := startRelease(t, old)
	r.restartAll(func(n *cluster.Node) { n.Stop(t) })
	r.Install(cluster.Binary(t))
	r.AwaitHealthy(r.ctx)
	r.write()
	r.Install(old)
	for _, n := range slices.Backward(r.Nodes) {
		n.Stop(t)
		if n.Binary = old; slices.Contains(r.Brokers, n) {
			r.On(n).Must(r.ctx, "mv data data.old && kvorum storage format -c server.properties --cluster-id=$(sed -n 's/^cluster.id=//p' data.old/meta.properties)")
		}
		cluster.StartReady(r.ctx, t, n)
		r.AwaitHealthy(r.ctx)
		r.write()
	}
	r.verify()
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
