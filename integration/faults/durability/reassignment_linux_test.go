//go:build processes

package durability

import (
	"math/rand/v2"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/vfs/powerloss"
)

// The old replica is deleted as soon as the move completes, so the new one must not depend on its page cache by then.
func TestPowerLossAfterAReassignment(t *testing.T) {
	t.Parallel()
	o := newOperator(t, cluster.FormatReference(t.Context(), t, cluster.PlantedBinary(t), nil))
	destination, journal := o.Nodes[1], t.TempDir()
	destination.Wrap = []string{"env", "KVORUM_POWERLOSS=" + journal}
	o.Start(o.ctx)
	o.Must(o.ctx, "kvorum topic create moved --partitions 3 --replicas 1 -c min.insync.replicas=1")
	o.Must(o.ctx, "kvorum partitions move moved-0=1 moved-1=1 moved-2=1")
	o.Must(o.ctx, `seq 30000 | kvorum topic produce moved -f '%k\n'`)
	o.Must(o.ctx, "kvorum partitions move moved-0=2 moved-1=2 moved-2=2")

	destination.Kill()
	_, err := powerloss.Lose(journal, rand.New(rand.NewPCG(1, 0)))
	o.NoError(err)
	destination.Start(t)
	destination.WaitReady(o.ctx, t)
	out := o.Must(o.ctx, `kvorum topic consume moved -o :end -f '%k\n' 2>/dev/null`)
	if n := strings.Count(out, "\n"); n != 30000 {
		t.Errorf("%d of 30000 acknowledged records can be read", n)
	}
}
