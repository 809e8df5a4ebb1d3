package upgrade

import (
	"context"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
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

// TestReplaceControllerInAnOlderQuorum loses the disk of the first upgraded node while the other two run a release before 0.9.0.
func TestReplaceControllerInAnOlderQuorum(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	for _, release := range []string{"9c5ee7c", "9e5e26f"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, Binary: cluster.ReleaseBinary(t, release)})
			q.Active(ctx, t)
			lost := q.Nodes()[0]
			lost.Kill()
			cluster.RemoveInUse(t, lost.DataDir())
			lost.Binary = cluster.Binary(t)
			q.Deployment(t).Must(ctx, lost.Binary+" storage replace-controller -c "+lost.PropertiesFile())
			cluster.StartReady(ctx, t, lost)
			q.Controllers[1].Kill()
			q.Active(ctx, t)
		})
	}
}
