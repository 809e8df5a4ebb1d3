package upgrade

import (
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testtier"
	"kvorum/metadatalog/nodedir"
)

// TestEmptyVolumeRejoinsAnOlderQuorum loses the volume of the first upgraded node while the other two run 0.9.0, and then rolls that node back.
func TestEmptyVolumeRejoinsAnOlderQuorum(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	old := cluster.ReleaseBinary(t, "741bd2d3")
	d := cluster.FormatReference(t.Context(), t, old, nil)
	ctx, lost := d.Context(t.Context()), d.Nodes[0]
	d.Start(ctx)
	d.Must(ctx, "kvorum topic create earlier --partitions 1 && seq 3 | kvorum topic produce earlier")
	meta, err := nodedir.ReadMeta(lost.DataDir())
	d.NoError(err)
	lost.Kill()
	cluster.RemoveInUse(t, lost.DataDir())
	lost.Binary, lost.Wrap = cluster.Binary(t), []string{"env", "CLUSTER_ID=" + meta.ClusterID}
	cluster.StartReady(ctx, t, lost)
	d.AwaitHealthy(ctx)

	lost.Stop(t)
	lost.Binary = old
	cluster.StartReady(ctx, t, lost)
	d.AwaitHealthy(ctx)
	d.Nodes[1].Stop(t)
	d.Must(ctx, "kvorum topic create needs-the-new-voter --replicas 2")
	d.Await(ctx, "kvorum topic consume earlier -o :end -f '<%v>'", "<1><2><3>")
}
