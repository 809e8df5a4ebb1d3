//go:build planted

package voters

import (
	"testing"

	"kvorum/internal/planted"
	"kvorum/internal/testkit/testseeds"
)

// TestPlantedBugs disables each reconfiguration rule in turn and checks that the model detects it.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 1000)
	for _, bug := range planted.ReconfigBugs {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			for seed := first; seed < first+n; seed++ {
				if err := play(seed, map[string]int{}); err != nil {
					t.Logf("found: %.200s", err)
					return
				}
			}
			t.Errorf("%d seeds did not find the bug", n)
		})
	}
}
