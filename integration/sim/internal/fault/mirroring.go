package fault

import "math/rand/v2"

// Mirroring describes a run of one mirrored partition. The zero value runs no such partition.
type Mirroring struct {
	Enabled bool
	// Unclean lets the source lose records. Otherwise the destination compacts its logs while it mirrors. With both, the first record of a diverged range
	// could be gone on each side, which is a limit of the design.
	Unclean bool
	// Compacts and Deletes enable compaction and retention at the source.
	Compacts, Deletes bool
	// NoEpochs makes the source ignore the last fetched epoch, as an old broker does.
	NoEpochs bool
	// Failover seals the partition without waiting for the source.
	Failover bool
	// Barrier seals the partition as release 0.9.0 did, because stored logs have such barriers.
	Barrier bool
}

// mirroringKinds lists the faults of the destination. A kind that is listed twice occurs twice as often.
var mirroringKinds = []Kind{MoveLeader, MoveLeader, MoveLeader, KillBroker, KillBroker, LoseDisk, LoseDisk, LosePower, CompactReplica, CompactReplica,
	CompactReplica, StopSource}

// NewMirroringPlan generates a plan for a mirrored partition, with a fault about every 6 steps. The source receives records for Steps. The faults
// continue while the partition catches up and is promoted, so the plan has enough of them for the longest possible run.
func NewMirroringPlan(seed uint64) Plan {
	rnd := rand.New(rand.NewPCG(seed, 19))
	oneIn := func(n int) bool { return rnd.IntN(n) == 0 }
	m := Mirroring{Enabled: true, Unclean: oneIn(2), Compacts: oneIn(2), Deletes: oneIn(2), NoEpochs: oneIn(3), Failover: oneIn(2), Barrier: oneIn(3)}
	return Plan{Steps: 300, Mirroring: m, Faults: scatter(rnd, mirroringKinds, 4500, 6, 40)}
}
