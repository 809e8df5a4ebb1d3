//go:build planted

package mirrored

import (
	"testing"

	"kvorum/internal/planted"
	"kvorum/internal/testseeds"
)

// TestPlantedBugs enables each planted bug of mirroring in turn. The simulation must detect it within KVORUM_SEEDS seeds (1,000 by default).
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 1000)
	for _, bug := range planted.MirrorBugs {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			for seed := first; seed < first+n; seed++ {
				if r := Run(seed); r.Invariant != "" {
					t.Logf("found by seed %d as %s: %.160s", seed, r.Invariant, r.Problem)
					planted.Set(planted.None)
					if r := Run(seed); r.Invariant != "" {
						t.Errorf("the seed also fails without the bug: %v", r.Violation)
					}
					return
				}
			}
			t.Errorf("not detected in %d seeds", n)
		})
	}
}
