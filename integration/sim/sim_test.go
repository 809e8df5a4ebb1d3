package sim

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/integration/sim/internal/fault"
	"kvorum/internal/testkit/testseeds"
)

// The project requires every run of a cluster to reach these minimums.
const (
	minSteps        = 10_000
	minFaults       = 5
	minAcknowledged = 1000
)

// TestMain makes garbage collection less frequent, unless GOGC is set. The simulations allocate quickly and retain little.
func TestMain(m *testing.M) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	m.Run()
}

// TestSeeds runs KVORUM_SEEDS seeds (4 by default), starting at KVORUM_SEED.
func TestSeeds(t *testing.T) { checkSeeds(t, 4, fault.NewPlan, Events, 400) }

// TestBalancerSeeds runs KVORUM_SEEDS seeds (2 by default) on a larger cluster that the balancer manages.
func TestBalancerSeeds(t *testing.T) { checkSeeds(t, 2, fault.NewBalancerPlan, BalancerEvents(), 60) }

// TestDeletionSeeds runs KVORUM_SEEDS seeds (2 by default) in which retention, compaction and DeleteRecords remove records.
func TestDeletionSeeds(t *testing.T) { checkSeeds(t, 2, fault.NewDeletionPlan, DeletionEvents, 60) }

// TestTieredSeeds runs KVORUM_SEEDS seeds (10 by default) of a tiered partition.
func TestTieredSeeds(t *testing.T) { checkSeeds(t, 10, fault.NewTieringPlan, TieringEvents, 300) }

// TestMirroredSeeds runs KVORUM_SEEDS seeds (10 by default) of a mirrored partition.
func TestMirroredSeeds(t *testing.T) { checkSeeds(t, 10, fault.NewMirroringPlan, MirroringEvents, 100) }

// runsCluster reports whether a plan runs a whole cluster, and not a single partition.
func runsCluster(p fault.Plan) bool { return !p.Tiering.Enabled && !p.Mirroring.Enabled }

// checkSeeds runs the plans of a range of seeds. A range of at least coveringSeeds must cover all events.
func checkSeeds(t *testing.T, defaultSeeds uint64, newPlan func(seed uint64) fault.Plan, events []string, coveringSeeds uint64) {
	first, n := testseeds.Range(t, defaultSeeds)
	total, steps, faults, acknowledged := Coverage{}, 0, 0, 0
	hasMinimums := runsCluster(newPlan(first))
	failed := runSeeds(first, n, newPlan, func(r Result) bool {
		total.Add(r.Coverage)
		steps, faults, acknowledged = steps+r.Steps, faults+r.Faults, acknowledged+r.Acknowledged
		if hasMinimums && r.Violated == "" && (r.Steps < minSteps || r.Faults < minFaults || r.Acknowledged < minAcknowledged) {
			t.Errorf("seed %d is below the minimums: %d steps, %d faults, %d acknowledgements", r.Seed, r.Steps, r.Faults, r.Acknowledged)
		}
		return r.Violated != ""
	})
	if failed != nil {
		plan := Shrink(failed.Seed, newPlan(failed.Seed), failed.Violated)
		t.Fatal(Run(failed.Seed, plan).Report(plan, 200))
	}
	t.Logf("%d seeds: %d steps, %d faults, %d acknowledgements, no violation\n%s", n, steps, faults, acknowledged, total)
	if missing := total.Missing(events); len(missing) > 0 && n >= coveringSeeds {
		t.Errorf("events never covered: %q", missing)
	}
}

// runSeeds runs seeds in parallel, one per CPU, until found returns true for a result, and returns that result. Calls to found are serialized.
func runSeeds(first, n uint64, plan func(seed uint64) fault.Plan, found func(Result) bool) *Result {
	var next atomic.Uint64
	var mu sync.Mutex
	var hit *Result
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for {
				seed := next.Add(1) - 1
				if seed >= n {
					return
				}
				r := Run(first+seed, plan(first+seed))
				mu.Lock()
				if found(r) && (hit == nil || r.Seed < hit.Seed) {
					hit = &r
					next.Store(n)
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return hit
}
