//go:build planted

package core

import (
	"testing"

	"kvorum/internal/planted"
	"kvorum/internal/testkit/testseeds"
)

// TestPlantedBugs enables each planted bug in turn and checks that the model detects it.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 0)
	n = max(n, 2000)
	for _, bug := range planted.ShareBugs {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			for seed := first; seed < first+n; seed++ {
				if err := runModel(seed, map[string]int{}); err != nil {
					t.Logf("found by seed %d: %.200s", seed, err)
					return
				}
			}
			t.Errorf("not detected in %d seeds", n)
		})
	}
}
