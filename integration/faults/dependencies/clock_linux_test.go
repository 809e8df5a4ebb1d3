//go:build processes

package dependencies

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/clock/jump"
	"kvorum/internal/testkit/testtier"
)

// TestClockOutage steps the clock of the first active controller. A clock that hangs is one that has fallen behind.
func TestClockOutage(t *testing.T) {
	testtier.Soak(t)
	d := cluster.FormatReference(t.Context(), t, cluster.PlantedBinary(t), nil)
	set := func(n *cluster.Node, offset time.Duration) func() {
		return func() { must(t, jump.Set(filepath.Join(n.Dir, "clock"), offset)) }
	}
	for _, n := range d.Nodes {
		set(n, 0)()
		n.Wrap = []string{"env", "KVORUM_CLOCK=clock"}
	}
	d.Start(t.Context())
	n := d.ActiveController(t.Context())
	named := fmt.Sprintf("clock skew: node %d is about", n.ID)
	set(n, time.Minute)()
	awaitHealthOutput(t.Context(), t, d, named)
	set(n, 0)()
	runOutages(t, d, dependency{fail: set(n, 2*time.Hour), hang: set(n, -2*time.Minute), restore: set(n, 0), named: named})

	n.Pause()
	time.Sleep(8 * time.Second) // longer than the allowed skew
	n.Resume()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); {
		if out, _ := d.Run(t.Context(), "kvorum cluster health"); strings.Contains(out, "clock skew") {
			t.Fatalf("a pause is reported as skew:\n%s", out)
		}
	}
	d.AwaitHealthy(t.Context())
}
