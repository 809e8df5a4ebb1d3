//go:build planted

package quorumrecovery

import (
	"testing"

	"kvorum/internal/planted"
	"kvorum/internal/testkit/testseeds"
)

// TestPlantedBugs disables each recovery rule in turn and checks that the model detects the bug.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 0)
	n = max(n, 20_000) // takes about a second
	for _, bug := range planted.RecoveryBugs {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			for seed := first; seed < first+n; seed++ {
				if err := runSeed(seed, map[string]int{}); err != nil {
					t.Logf("found by seed %d: %.200s", seed, err)
					return
				}
			}
			t.Errorf("bug not found in %d seeds", n)
		})
	}
}
