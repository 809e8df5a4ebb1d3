//go:build processes

package metadata

import (
	"fmt"
	"testing"

	"kvorum/integration/kit/cluster"
)

// TestRollingRestartAfterSnapshot restarts each node of the README's cluster from a snapshot that is later than the last election. That is the state of
// every cluster that has run for an hour. The test shortens only the snapshot interval.
func TestRollingRestartAfterSnapshot(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d := cluster.FormatReference(ctx, t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		n.Arguments = append(n.Arguments, "--override", "metadata.log.max.snapshot.interval.ms=500")
	}
	d.Start(ctx)
	for _, n := range d.Nodes {
		// A node that was active restarts as a standby, so at least one of the two restarts has no election.
		for round := range 2 {
			n.AwaitSnapshot(ctx, t)
			n.Stop(t)
			cluster.StartReady(d.Context(ctx), t, n)
			d.AwaitHealthy(ctx)
			d.Must(ctx, fmt.Sprintf("kvorum topic create after-%d-%d", n.ID, round))
		}
	}
}
