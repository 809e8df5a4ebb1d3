//go:build planted

package tiered

import (
	"testing"

	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/planted"
	"kvorum/internal/testseeds"
)

// focus has a plan for each bug that needs a particular combination of faults. Other faults would only slow down the search.
var focus = map[planted.Bug]plan{
	planted.DeleteUnreplacedCopy:      {lateRecords: true, stallEvery: 40, faults: []func(*world){(*world).moveLeader}},
	planted.DeleteRunningUpload:       {stallEvery: 40, faults: []func(*world){(*world).moveLeader, (*world).deleteRecords}},
	planted.DeleteEarlierEpochs:       {unclean: true, faults: []func(*world){(*world).replaceReplica, (*world).kill}},
	planted.DeleteBelowUnprovenStart:  {faults: []func(*world){(*world).damageStart}},
	planted.SkipOtherReplicasPrefix:   {faults: []func(*world){(*world).toggleTiering, (*world).moveLeader}},
	planted.BootstrapFromOtherHistory: {unclean: true, faults: []func(*world){(*world).strandLeader, (*world).replaceReplica}},
}

// TestPlantedBugs enables each planted bug of tiered storage in turn. The simulation must detect it within KVORUM_SEEDS seeds (1,000 by default).
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 1000)
	for _, bug := range planted.TieredBugs {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			planOf := newPlan
			if p, ok := focus[bug]; ok {
				planOf = func(*sched.Scheduler) plan { return p }
			}
			for seed := first; seed < first+n; seed++ {
				if r := run(seed, planOf); r.Invariant != "" {
					t.Logf("found by seed %d as %s: %.160s", seed, r.Invariant, r.Problem)
					planted.Set(planted.None)
					if r := run(seed, planOf); r.Invariant != "" {
						t.Errorf("the seed also fails without the bug: %v", r.Violation)
					}
					return
				}
			}
			t.Errorf("not detected in %d seeds", n)
		})
	}
}
