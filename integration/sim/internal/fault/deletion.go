package fault

import (
	"math/rand/v2"
	"slices"
)

// Deletion describes a run in which retention, compaction and DeleteRecords remove records. The zero value removes none.
type Deletion struct {
	Enabled bool
	// Faulty is the broker that gets the wrong clock, the damaged files, the full disk and the shorter defaults. The guarantee covers one such node.
	Faulty int
	// Fork starts the run with an unclean election that reuses deleted offsets.
	Fork bool
}

// deletionKinds lists the faults and operator actions that only runs with deletions have. A kind that is listed twice occurs twice as often.
var deletionKinds = []Kind{ChangeRetention, ChangeRetention, ChangePolicy, ChangePolicy, DeleteRecords, OutdateConfig, OutdateConfig, SkewClock, DamageStart,
	StayAway, StayAway, RunOutOfSpace, ShortenDefaults, HoldRetention}

// NewDeletionPlan generates a plan that changes retention and cleanup policies during a random subset of the basic faults.
func NewDeletionPlan(seed uint64) Plan {
	rnd := rand.New(rand.NewPCG(seed, 15))
	some := append([]Kind{ElectPreferred}, randomHalf(rnd, []Kind{KillBroker, LosePower, PauseBroker, StopBroker, KillController, PauseController,
		KillControllers, KillEverything, CutOneWay, Isolate, ElectController, SlowDown, SlowFollower})...)
	if seed%4 == 1 {
		some = append(some, MoveReplica, MoveReplica)
	}
	p := draw(rnd, some)
	p.Flush, p.WAL = seed%5 == 1, seed%5 == 1
	p.AddDeletion(seed, deletionKinds...)
	return p
}

// AddDeletion enables deletions and adds faults of the given kinds.
func (p *Plan) AddDeletion(seed uint64, kinds ...Kind) {
	p.Deaths, p.Deletion = seed%2 == 0, Deletion{Enabled: true, Faulty: int(seed % 3), Fork: seed%4 == 3}
	if p.FastFailover = seed%4 < 2; p.FastFailover { // This includes the seeds with reassignments, whose rule needs the broker's lease.
		p.Deaths = true
	}
	p.Faults = append(p.Faults, draw(rand.New(rand.NewPCG(seed, 16)), kinds).Faults...)
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return a.At - b.At })
}
