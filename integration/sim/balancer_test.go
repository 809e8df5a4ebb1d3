package sim

import (
	"testing"

	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/fault"
)

// drainLastInSyncReplica returns a plan that cuts a broker off from the other brokers until it is the only in-sync replica of the partitions that it leads.
// A fourth broker then joins, and the operator decommissions the first broker.
func drainLastInSyncReplica(seed uint64) fault.Plan {
	victim := int(seed % cluster.BrokerCount)
	return fault.Plan{
		Steps: 20_000, Limit: 20_000,
		Balancer: fault.Balancer{Racks: make([]string, 4), MaxMoves: 4, MaxMovesPerBroker: 4},
		Faults: []fault.Fault{
			{Kind: fault.CutOffFromBrokers, A: victim, Lasts: 20_000},
			{Kind: fault.PauseBalancer, Lasts: 12_000},
			{At: 1000, Kind: fault.JoinBroker, A: 3},
			{At: 10_000, Kind: fault.Decommission, A: victim},
		},
	}
}

// TestDecommissionWaitsForInSyncReplicas checks that the decommission of the last in-sync replica violates no invariant, and completes once the other
// replicas can catch up.
func TestDecommissionWaitsForInSyncReplicas(t *testing.T) {
	t.Parallel()
	for seed := range uint64(cluster.BrokerCount) {
		plan := drainLastInSyncReplica(seed)
		switch r := Run(seed, plan); {
		case r.Violated != "":
			t.Fatal(r.Report(plan, 100))
		case r.Coverage["produce rejected under min ISR"] == 0 || r.Coverage["broker decommissioned"] != 1:
			t.Errorf("seed %d: want an ISR below the minimum and one decommission, got:\n%s", seed, r.Coverage)
		}
	}
}
