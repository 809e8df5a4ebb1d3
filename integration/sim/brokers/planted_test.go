//go:build linux && planted

package brokers

import (
	"strings"
	"testing"

	"kvorum/internal/planted"
	"kvorum/internal/testkit/testseeds"
)

// TestPlantedBugs enables bugs of the storage and of its recovery in turn. The oracle must detect each within KVORUM_SEEDS seeds.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 20)
	for _, bug := range []planted.Bug{planted.WALSkipSync, planted.WALSkipCheckpointFlush, planted.FlushNothing, planted.TrustLostLog, planted.NeverTruncate} {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			for seed := first; seed < first+n; seed++ {
				if err := simulate(t, seed, map[event]bool{}); err != nil {
					violation, _, _ := strings.Cut(err.Error(), "\n")
					t.Logf("found by seed %d: %s", seed, violation)
					return
				}
			}
			t.Errorf("not detected in %d seeds", n)
		})
	}
}
