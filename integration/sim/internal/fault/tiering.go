package fault

import "math/rand/v2"

// Tiering describes a run of one tiered partition. The zero value runs no such partition.
type Tiering struct {
	Enabled bool
	// Unclean permits elections of replicas that are not in sync, and FromLastTiered is follower.fetch.last.tiered.offset.enable.
	Unclean, FromLastTiered bool
	// LateRecords delays some records of __remote_log_metadata beyond their writer's timeout.
	LateRecords bool
	// One in StallEvery pauses of a task is long, unless StallEvery is 0.
	StallEvery int
	// FlakyBucket fails some requests, before or after they take effect.
	FlakyBucket bool
}

// tieringKinds lists the faults that plans with tiering are drawn from, in addition to MoveLeader.
var tieringKinds = []Kind{KillBroker, LosePower, LoseDisk, Isolate, StrandLeader, DelayCatalog, StopBucket, StopCatalog, KillControllers, DeleteRecords,
	ChangeRetention, ToggleTiering, SkipHour, LoseObject, HoldRetention, SkewClock, DamageStart}

// NewTieringPlan generates a plan for a tiered partition, with random settings and a random subset of the faults.
func NewTieringPlan(seed uint64) Plan {
	rnd := rand.New(rand.NewPCG(seed, 17))
	oneIn := func(n int) bool { return rnd.IntN(n) == 0 }
	t := Tiering{Unclean: oneIn(2), FromLastTiered: oneIn(2), LateRecords: oneIn(2), StallEvery: 20 * rnd.IntN(3), FlakyBucket: oneIn(3)}
	some := append(randomHalf(rnd, tieringKinds), MoveLeader)
	if t.Unclean {
		some = append(some, StrandLeader)
	}
	return t.Plan(seed, some...)
}

// Plan generates a plan with these settings and faults of the given kinds, about one in 20 steps.
func (t Tiering) Plan(seed uint64, kinds ...Kind) Plan {
	const steps = 500
	t.Enabled = true
	return Plan{Steps: steps, Tiering: t, Faults: scatter(rand.New(rand.NewPCG(seed, 18)), kinds, steps, 20, 20, 80, 160)}
}
