package sim

import (
	"testing"

	"kvorum/integration/sim/internal/fault"
	"kvorum/internal/testkit/testseeds"
)

// TestSameSeedSameRun checks that runs are deterministic, so that a failure can be reproduced. The three default seeds cover each kind of plan,
// and the write-ahead log.
func TestSameSeedSameRun(t *testing.T) {
	t.Parallel()
	first, n := testseeds.Range(t, 3)
	for seed := first; seed < first+n; seed++ {
		plan := fault.NewPlan(seed)
		if seed%3 == 2 {
			plan = fault.NewBalancerPlan(seed)
		}
		if seed%4 == 1 {
			plan = fault.NewDeletionPlan(seed)
		}
		for _, plan := range []fault.Plan{plan, fault.NewTieringPlan(seed), fault.NewMirroringPlan(seed)} {
			checkSameRun(t, Run(seed, plan), Run(seed, plan))
		}
	}
}

func checkSameRun(t *testing.T, a, b Result) {
	t.Helper()
	for i := range min(len(a.Trace), len(b.Trace)) {
		if a.Trace[i] != b.Trace[i] {
			t.Fatalf("seed %d: trace line %d differs between runs:\n%s\nversus\n%s\nafter\n%s", a.Seed, i, a.Trace[i], b.Trace[i], a.Trace[max(0, i-3):i])
		}
	}
	if a.Steps != b.Steps || a.Acknowledged != b.Acknowledged || a.Violated != b.Violated || len(a.Trace) != len(b.Trace) {
		t.Fatalf("seed %d: first run had %d steps and %d acknowledgements, second run had %d and %d", a.Seed, a.Steps, a.Acknowledged, b.Steps, b.Acknowledged)
	}
}
