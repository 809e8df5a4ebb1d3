// Package fault derives the plan of a simulation from a seed: the cluster's settings, the workloads and the schedule of faults. A plan is plain data,
// so package sim can shrink it. Packages cluster, tiered and mirrored inject the faults.
package fault

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
)

// Plan describes the configuration and faults of a run. A run ends after Steps, or continues up to Limit if it has too few acknowledgements by then.
// A plan uses its own random stream, so removing one fault does not change the others.
type Plan struct {
	Steps, Limit int
	// Resume lets a killed broker restart as the same incarnation and serve immediately. Otherwise it restarts as a new incarnation with the same data.
	Resume bool
	// Deaths lets controllers fence brokers on proof of death.
	Deaths bool
	// FastFailover makes brokers report faults, and adds hang detection. It requires Deaths. With OldBroker, broker 0 runs a release without reports.
	FastFailover, OldBroker bool
	// Flush sets flush.messages=1 on every broker, which allows all brokers to lose power at the same time.
	Flush bool
	// WAL gives every broker a write-ahead log, so that an append returns before its flush. It requires Flush.
	WAL bool
	// Unbalanced sets auto.leader.rebalance.enable=false, so that preferred leader elections cannot mask missing elections of other kinds.
	Unbalanced bool
	// KafkaElections sets unclean.recovery.manager.enabled=false. By default, the controllers compare logs.
	KafkaElections bool
	// FullStops uses default settings and correlated faults that may destroy records on every disk.
	FullStops bool
	// WithoutELR disables eligible leader replicas, as after a migration from ZooKeeper.
	WithoutELR bool
	// Groups adds group coordinators and their clients.
	Groups bool
	// Subscribers adds members that use the KIP-848 and KIP-1071 group protocols.
	Subscribers bool
	// Transactions adds transactional producers and read_committed consumers.
	Transactions bool
	// Quorums adds controllers to the quorum and removes them during the run.
	Quorums bool
	// Shares adds a share group.
	Shares bool
	// BatchRecords splits controller decisions into batches of this many records. 0 disables splitting.
	BatchRecords int
	// Balancer adds brokers and runs the balancer in auto mode.
	Balancer Balancer
	// Deletion replaces the basic workload with keyed records, which retention, compaction and DeleteRecords remove.
	Deletion Deletion
	// Tiering and Mirroring each replace the cluster with one partition whose controller is a model. Such a run uses only Steps and Faults of the other fields.
	Tiering   Tiering
	Mirroring Mirroring
	Faults    []Fault
}

// Queue holds the faults of a run that have not started, in the order of their steps.
type Queue []Fault

// Due removes and yields the faults that start at or before a step.
func (q *Queue) Due(step int) iter.Seq[Fault] {
	return func(yield func(Fault) bool) {
		for len(*q) > 0 && (*q)[0].At <= step {
			f := (*q)[0]
			if *q = (*q)[1:]; !yield(f) {
				return
			}
		}
	}
}

// Fault is injected at one step and ends a number of steps later.
type Fault struct {
	At, Lasts int
	Kind      Kind
	// A and B select the affected nodes and other parameters.
	A, B int
}

// Kind is the type of a fault.
type Kind int

// Fault kinds.
const (
	KillBroker Kind = iota
	LosePower
	PauseBroker
	StopBroker
	KillController
	PauseController
	KillControllers
	KillEverything
	CutOneWay
	Isolate
	ElectController
	JumpClock
	ChangeMinISR
	ElectPreferred
	SlowDown
	FakeDeath
	LoseAllPower
	RestartIsolated
	LoseProposed
	SecondProcess
	HideLog
	FailDisk
	MoveReplica
	LoseUnfetched
	StaleCoordinator
	KillDuringQuorumChange
	LoseQuorum
	FullStop
	BackUpDisk
	CutBrokerLink
	CutOffFromBrokers
	StallDisk
	FillDisk
	SlowFollower
	AccuseFalsely
	LoseDisk // requires Plan.FullStops in a cluster

	// These kinds require Plan.Balancer.
	JoinBroker
	LoseBroker
	Decommission
	PauseBalancer
	MarkMaintenance
	LeaveAutoMode
	GrowDiskUsage
	HeatPartition
	DelayPlanning
	ReassignByOperator
	ThrottleByOperator
	TakeOverMove
	FailOverDuringMove
	KillDuringMove

	// These kinds require Plan.Deletion. Plan.Tiering also has some of them.
	ChangeRetention
	ChangePolicy
	DeleteRecords
	OutdateConfig
	RunOutOfSpace
	SkewClock
	DamageStart
	StayAway
	ShortenDefaults
	HoldRetention

	// These kinds require Plan.Tiering or Plan.Mirroring.
	MoveLeader
	StrandLeader
	DelayCatalog
	StopCatalog
	StopBucket
	LoseObject
	ToggleTiering
	SkipHour
	CompactReplica
	StopSource
)

// kinds lists the faults that plans are drawn from. A kind that is listed twice occurs twice as often.
var kinds = []Kind{KillBroker, LosePower, LosePower, PauseBroker, StopBroker, KillController, PauseController, KillControllers, KillEverything,
	CutOneWay, Isolate, ElectController, JumpClock, ChangeMinISR, ChangeMinISR, ElectPreferred, SlowDown, SlowDown}

var faultNames = [...]string{"kill a broker", "power off a broker", "pause a broker", "shut down a broker cleanly", "kill a controller", "pause a controller",
	"kill all controllers", "kill everything", "cut a link one way", "isolate a node", "elect another controller", "jump a clock", "change min ISR",
	"elect preferred leaders", "delay a node's messages", "make a broker look dead", "power off all nodes",
	"kill a broker and restart it isolated", "power off a broker that is proposed for an ISR", "start a duplicate broker process",
	"hide a log from a broker without controllers", "fail a broker's disk", "remove a replica and add it back",
	"power off a broker after an unreplicated burst", "delay a group coordinator's resignation",
	"kill a controller during a quorum change", "lose all controllers", "stop everything and damage a disk", "back up a disk",
	"cut the link between two brokers", "cut a broker off from the other brokers", "stall a disk", "fill a disk", "slow down a follower",
	"report a healthy broker as unreachable", "power off a broker and replace its disk",
	"start a new broker", "lose a broker for good", "decommission a broker", "pause the balancer", "mark a broker as in maintenance", "leave auto mode",
	"fill a disk with other files", "make a partition hot", "delay and lose load reports and plans", "reassign a partition",
	"throttle a replica", "take over the next move", "kill the controller during the next move", "kill replicas during the next move",
	"change retention", "change the cleanup policy", "delete records", "raise retention behind a broker's back",
	"raise retention behind the back of a broker with a nearly full disk", "set a clock wrong", "damage a log start offset", "keep a broker away for long",
	"shorten one broker's default retention", "suspend retention and apply an old config",
	"elect an in-sync replica", "let the leader commit alone and then remove it", "delay a broker's catalog", "take __remote_log_metadata offline",
	"take the bucket offline", "lose an object", "disable or enable tiered storage", "let an hour pass", "compact a replica", "take the source offline"}

// String describes the fault kind.
func (k Kind) String() string { return faultNames[k] }

// String describes the fault and its timing.
func (f Fault) String() string {
	return fmt.Sprintf("at step %d for %d: %s (%d, %d)", f.At, f.Lasts, f.Kind, f.A, f.B)
}

// NewPlan generates a plan with a fault about every 2,500 steps. Each seed omits some fault kinds, so that a bug that one fault would mask is exposed
// by a seed without that fault.
func NewPlan(seed uint64) Plan {
	p := basePlan(seed)
	if p.Deaths && seed%13 < 8 {
		p.AddFastFailover(seed, Isolate, PauseBroker, CutBrokerLink, CutOffFromBrokers, StallDisk, FillDisk, SlowFollower, AccuseFalsely)
		p.OldBroker = seed%13 == 0
	}
	return p
}

// AddFastFailover enables fast failover and adds faults of the given kinds that last long enough to trigger it.
func (p *Plan) AddFastFailover(seed uint64, kinds ...Kind) {
	p.Deaths, p.FastFailover = true, true
	for i, f := range draw(rand.New(rand.NewPCG(seed, 12)), kinds).Faults {
		if f.Lasts *= 3; i%3 == 0 {
			p.Faults = append(p.Faults, f)
		}
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return a.At - b.At })
}

func basePlan(seed uint64) Plan {
	rnd := rand.New(rand.NewPCG(seed, 2))
	some := randomHalf(rnd, kinds)
	if len(some) < 3 {
		some = kinds
	}
	if seed%4 == 3 {
		return WithFullStops(seed, draw(rnd, append(slices.Clone(some), FakeDeath, FullStop, FullStop, FullStop, BackUpDisk, BackUpDisk)))
	}
	deaths := seed%2 == 0
	if deaths {
		some = append(some[:len(some):len(some)], FakeDeath)
	}
	flush := seed%4 == 2
	if flush {
		some = append(some[:len(some):len(some)], LoseAllPower)
	}
	groups := seed%3 == 1
	if groups {
		some = append(some[:len(some):len(some)], RestartIsolated)
	}
	p := draw(rnd, some)
	p.Deaths, p.Flush, p.Unbalanced, p.Groups = deaths, flush, flush, groups
	p.WAL = flush && seed%3 != 0
	p.Subscribers = groups && seed%4 == 1
	p.KafkaElections = seed%8 == 6
	p.Transactions = seed%5 < 2
	p.BatchRecords = [...]int{0, 0, 0, 0, 0, 2}[seed%6]
	if seed%7 == 3 {
		p.add(rand.New(rand.NewPCG(seed, 8)), LoseProposed, SecondProcess, HideLog, FailDisk)
	}
	if seed%7 == 5 {
		p.add(rand.New(rand.NewPCG(seed, 9)), MoveReplica)
	}
	if seed%7 == 6 {
		p.add(rand.New(rand.NewPCG(seed, 10)), LoseUnfetched, StaleCoordinator)
	}
	if p.Quorums = seed%11 == 4; p.Quorums {
		p.add(rand.New(rand.NewPCG(seed, 11)), KillDuringQuorumChange, KillDuringQuorumChange, LoseQuorum)
	}
	p.Shares = seed%11 == 7
	return p
}

// WithFullStops gives a plan the default settings and the oracle that full stops need.
func WithFullStops(seed uint64, p Plan) Plan {
	p.FullStops, p.Deaths, p.WithoutELR = true, true, seed%3 == 0
	return p
}

// add adds faults of further kinds, such as targeted scenarios and reassignments, without changing the existing faults.
func (p *Plan) add(rnd *rand.Rand, kinds ...Kind) {
	more := draw(rnd, kinds)
	for i, f := range more.Faults {
		if i%2 == 0 {
			p.Faults = append(p.Faults, f)
		}
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return a.At - b.At })
}

// NewPlanOf generates a plan that uses only the given fault kinds.
func NewPlanOf(seed uint64, some ...Kind) Plan {
	return draw(rand.New(rand.NewPCG(seed, 3)), some)
}

func draw(rnd *rand.Rand, some []Kind) Plan {
	// No faults occur after three times the planned steps, so that a seed whose faults block all acknowledgements still reaches its target.
	p := Plan{Steps: 40_000, Limit: 400_000, Resume: rnd.IntN(2) == 0}
	for at := rnd.IntN(2000); at < 3*p.Steps; at += 200 + rnd.IntN(4600) {
		p.Faults = append(p.Faults, Fault{
			At: at, Lasts: 200 + rnd.IntN(4000), Kind: some[rnd.IntN(len(some))],
			A: rnd.IntN(1 << 16), B: rnd.IntN(1 << 16),
		})
	}
	return p
}

// randomHalf selects each kind with a probability of one half.
func randomHalf(rnd *rand.Rand, kinds []Kind) (some []Kind) {
	for _, k := range kinds {
		if rnd.IntN(2) == 0 {
			some = append(some, k)
		}
	}
	return some
}

// scatter starts a fault in each of the steps with a probability of 1/every. Each fault lasts up to a randomly selected one of the limits.
func scatter(rnd *rand.Rand, some []Kind, steps, every int, limits ...int) (faults []Fault) {
	for at := range steps {
		if rnd.IntN(every) == 0 {
			faults = append(faults, Fault{
				At: at, Lasts: 1 + rnd.IntN(limits[rnd.IntN(len(limits))]), Kind: some[rnd.IntN(len(some))], A: rnd.IntN(1 << 16), B: rnd.IntN(1 << 16),
			})
		}
	}
	return faults
}
