package fault

import "math/rand/v2"

// MaxBrokers is the highest number of brokers in a run.
const MaxBrokers = 6

// Balancer describes the cluster and the settings of a run with the balancer. The zero value leaves the balancer at its defaults, with three brokers.
type Balancer struct {
	// Racks holds the rack of each broker, or "" if the cluster has no racks. The topics are created on the first three brokers, and the others join later.
	Racks []string
	// LastDiskFull puts the last broker's disk above the threshold for the whole run.
	LastDiskFull bool
	// Exclude makes one topic opt out of balancing, and LeaderRacks makes the other prefer leaders in one rack.
	Exclude, LeaderRacks bool
	// MaxMoves and MaxMovesPerBroker are the limits on concurrent moves.
	MaxMoves, MaxMovesPerBroker int
}

// Enabled reports whether the balancer runs in auto mode.
func (b Balancer) Enabled() bool { return len(b.Racks) > 0 }

// balancerKinds lists the faults and operator actions that only runs with the balancer have. A kind that is listed twice occurs twice as often.
var balancerKinds = []Kind{LoseBroker, LoseBroker, Decommission, Decommission, PauseBalancer, MarkMaintenance, LeaveAutoMode, GrowDiskUsage, HeatPartition,
	DelayPlanning, FailOverDuringMove, FailOverDuringMove, KillDuringMove, KillDuringMove, ReassignByOperator, ReassignByOperator, TakeOverMove,
	ThrottleByOperator}

// NewBalancerPlan generates the plan of NewPlan on a larger cluster that the balancer manages, so the balancer meets every fault and workload.
func NewBalancerPlan(seed uint64) Plan {
	p := NewPlan(seed)
	p.AddBalancer(seed, balancerKinds...)
	return p
}

// AddBalancer enables the balancer, lets the additional brokers join, and adds faults of the given kinds.
func (p *Plan) AddBalancer(seed uint64, kinds ...Kind) {
	rnd := rand.New(rand.NewPCG(seed, 14))
	// Every rack has two brokers or more, because the balancer waits for as long as a whole rack is down.
	layouts := []Balancer{
		{Racks: make([]string, 5)},
		{Racks: make([]string, 6), LastDiskFull: true},
		{Racks: []string{"a", "a", "a", "b", "b"}},
		{Racks: []string{"a", "a", "b", "b", "c", "c"}},
	}
	b := layouts[rnd.IntN(len(layouts))]
	b.Exclude, b.LeaderRacks = rnd.IntN(5) == 0, b.Racks[0] != "" && rnd.IntN(2) == 0
	b.MaxMoves, b.MaxMovesPerBroker = 1+rnd.IntN(4), 1+rnd.IntN(2)
	p.Balancer = b
	p.Faults = append(p.Faults, Fault{Kind: JoinBroker, A: 3})
	for id := 4; id < len(b.Racks); id++ {
		p.Faults = append(p.Faults, Fault{At: rnd.IntN(p.Steps), Kind: JoinBroker, A: id})
	}
	p.add(rnd, kinds...)
}
