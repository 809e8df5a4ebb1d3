//go:build processes

package corruption

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
)

func TestRepairFromTheBucket(t *testing.T) {
	t.Parallel()
	f := start(t, tiering.NewDirectory(t).Properties(tiering.Prompt, tiering.CatalogOn(3)))
	to := tiering.Connect(t, f.Bootstrap(), f.Security...).CreateTopic("tiered", map[string]string{"local.retention.bytes": "-2"}, 1, 2, 3)
	to.Produce(tiering.SegmentRecords + 10)
	to.AwaitOffset(latestTiered, "the first segment is uploaded", func(offset int64) bool { return offset > 0 })
	for _, n := range f.Nodes {
		f.corruptOffset(filepath.Join(n.DataDir(), to.String()), tiering.SegmentRecords/2)
	}
	to.Verify(0, kgo.DisableFetchCRCValidation())
	f.NoError(f.succeeds("kvorum cluster scrub"))
	cluster.SameBytes(f.ctx, t, cluster.DataDirs(f.Nodes...), to.Topic, 1)
	if got := f.batches(filepath.Join(f.Nodes[0].DataDir(), to.String()))[0].BaseOffset(); got != 0 {
		t.Errorf("the local log starts at offset %d, so it was not repaired", got)
	}
	f.AwaitHealthy(f.ctx)
}

// TestRepairFromApacheKafka has the only intact copy on an Apache Kafka broker, which leads one partition and follows the other.
func TestRepairFromApacheKafka(t *testing.T) {
	t.Parallel()
	kit := peer.Require(t, peer.V44)
	properties := map[string]string{"transaction.state.log.num.partitions": "1"}
	d := cluster.StartSeparate(t.Context(), t, cluster.Options{Size: 1}, 1, properties)
	f, own := newFixture(t, d), d.Brokers[0]
	apache := d.Quorum.FormatBrokers(f.ctx, t, kit.StartDriver(t), properties, kit)[0]
	cluster.StartReady(f.ctx, t, apache)
	to := f.createTopic(trimmed, []int32{own.ID, apache.ID}, []int32{apache.ID, own.ID})
	f.NoError(f.awaitLeaders(to))
	f.fill(func() {}, to)
	own.Stop(t) // A plaintext listener does not verify the writes of the last seconds.
	for _, p := range to.partitions {
		f.corruptOffset(p.dir(own), p.records[len(p.records)/4].Offset)
	}
	cluster.StartReady(f.ctx, t, own)
	f.NoError(f.awaitLeaders(to))
	f.NoError(f.verifyOn(own.ID, to))
	cluster.SameBytes(f.ctx, t, []string{own.DataDir(), apache.DataDir()}, to.name, len(to.partitions))
}
