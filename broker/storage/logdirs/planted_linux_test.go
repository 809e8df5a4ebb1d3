//go:build planted

package logdirs

import (
	"strings"
	"testing"

	"kvorum/internal/planted"
	"kvorum/internal/testkit/testseeds"
)

// TestPlantedBugs enables each planted bug of the write-ahead log in turn. The crash model must detect it within KVORUM_SEEDS seeds.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 200)
	for _, bug := range planted.WALBugs {
		if bug == planted.WALCommitBeforeFlush {
			continue // This bug is in replication, and broker/replica detects it.
		}
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			for seed := first; seed < first+n; seed++ {
				if err := newCrashModel(t, seed).run(randomProcesses...); err != nil {
					violation, _, _ := strings.Cut(err.Error(), "\n")
					t.Logf("found by seed %d: %s", seed, violation)
					return
				}
			}
			t.Errorf("not detected in %d seeds", n)
		})
	}
}
