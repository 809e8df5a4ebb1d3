package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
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
	Faults       []Fault
}

// Fault is injected at one step and ends a number of steps later.
type Fault struct {
	At, Lasts int
	Kind      FaultKind
	// A and B select the affected nodes and other parameters.
	A, B int
}

// FaultKind is the type of a fault.
type FaultKind int

// Fault kinds.
const (
	KillBroker FaultKind = iota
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
)

// kinds lists the faults that plans are drawn from. A kind that is listed twice occurs twice as often.
var kinds = []FaultKind{KillBroker, LosePower, LosePower, PauseBroker, StopBroker, KillController, PauseController, KillControllers, KillEverything,
	CutOneWay, Isolate, ElectController, JumpClock, ChangeMinISR, ChangeMinISR, ElectPreferred, SlowDown, SlowDown}

var faultNames = [...]string{"kill a broker", "power off a broker", "pause a broker", "shut down a broker cleanly", "kill a controller", "pause a controller",
	"kill all controllers", "kill everything", "cut a link one way", "isolate a node", "elect another controller", "jump a clock", "change min ISR",
	"elect preferred leaders", "delay a node's messages", "make a broker look dead", "power off all nodes",
	"kill a broker and restart it isolated", "power off a broker that is proposed for an ISR", "start a duplicate broker process",
	"hide a log from a broker without controllers", "fail a broker's disk", "remove a replica and add it back",
	"power off a broker after an unreplicated burst", "delay a group coordinator's resignation",
	"kill a controller during a quorum change", "lose all controllers", "stop everything and damage a disk", "back up a disk",
	"cut the link between two brokers", "cut a broker off from the other brokers", "stall a disk", "fill a disk", "slow down a follower",
	"report a healthy broker as unreachable"}

// String describes the fault and its timing.
func (f Fault) String() string {
	return fmt.Sprintf("at step %d for %d: %s (%d, %d)", f.At, f.Lasts, faultNames[f.Kind], f.A, f.B)
}

// NewPlan generates a plan with a fault about every 2,500 steps. Each seed omits some fault kinds, so that a bug that one fault would mask is exposed
// by a seed without that fault.
func NewPlan(seed uint64) Plan {
	p := basePlan(seed)
	if p.Deaths && seed%13 < 8 {
		p.addFastFailover(seed, Isolate, PauseBroker, CutBrokerLink, CutOffFromBrokers, StallDisk, FillDisk, SlowFollower, AccuseFalsely)
		p.OldBroker = seed%13 == 0
	}
	return p
}

// addFastFailover enables fast failover and adds faults of the given kinds that last long enough to trigger it.
func (p *Plan) addFastFailover(seed uint64, kinds ...FaultKind) {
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
	var some []FaultKind
	for _, k := range kinds {
		if rnd.IntN(2) == 0 {
			some = append(some, k)
		}
	}
	if len(some) < 3 {
		some = kinds
	}
	if seed%4 == 3 {
		return fullStopPlan(seed, draw(rnd, append(slices.Clone(some), FakeDeath, FullStop, FullStop, FullStop, BackUpDisk, BackUpDisk)))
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

// fullStopPlan gives a plan the default settings and the oracle that full stops need.
func fullStopPlan(seed uint64, p Plan) Plan {
	p.FullStops, p.Deaths, p.WithoutELR = true, true, seed%3 == 0
	return p
}

// add adds faults of further kinds, such as targeted scenarios and reassignments, without changing the existing faults.
func (p *Plan) add(rnd *rand.Rand, kinds ...FaultKind) {
	more := draw(rnd, kinds)
	for i, f := range more.Faults {
		if i%2 == 0 {
			p.Faults = append(p.Faults, f)
		}
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return a.At - b.At })
}

// NewPlanOf generates a plan that uses only the given fault kinds.
func NewPlanOf(seed uint64, some ...FaultKind) Plan {
	return draw(rand.New(rand.NewPCG(seed, 3)), some)
}

func draw(rnd *rand.Rand, some []FaultKind) Plan {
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

// faults starts and ends the faults that are due.
func (w *World) faults() {
	for i := 0; i < len(w.open); i++ {
		if u := w.open[i]; u.at <= w.step {
			w.open = append(w.open[:i], w.open[i+1:]...)
			i--
			u.end()
		}
	}
	w.advanceFullStop()
	w.endPowerLossTrigger()
	w.advanceStaleCoordinator()
	for w.next < len(w.plan.Faults) && w.plan.Faults[w.next].At <= w.step {
		f := w.plan.Faults[w.next]
		w.next++
		if w.stop.suspendsFaults() {
			continue
		}
		if end := w.inject(f); end != nil {
			w.open = append(w.open, undo{w.step + f.Lasts, end})
		}
	}
}

// inject starts a fault and returns the function that ends it, or nil if there is nothing to undo.
func (w *World) inject(f Fault) (end func()) {
	b, c := w.brokers[f.A%brokerCount], w.controllers[f.A%len(w.controllers)]
	switch f.Kind {
	case KillBroker:
		return w.down(b, b.kill)
	case LosePower:
		return w.lose(b, func() {
			b.losePower()
			w.holdBack(b.node(), 2*f.Lasts)
		})
	case FailDisk:
		return w.lose(b, b.failDisk)
	case LoseUnfetched:
		return w.lose(b, b.loseUnfetched)
	case PauseBroker:
		return w.pause(&b.paused, b.up, "broker", b.node())
	case PauseController:
		return w.pause(&c.paused, c.up, "controller", c.node())
	case StopBroker:
		if b.up {
			b.stopping = true
			return func() { w.stopAnyway(b) }
		}
	case KillController:
		return w.downController(c)
	case KillDuringQuorumChange:
		w.quorum.armKill(f)
	case LoseQuorum:
		w.loseQuorum(f)
	case FullStop:
		w.beginFullStop(f)
	case BackUpDisk:
		b.backUp()
	case KillControllers:
		w.event("all controllers killed")
		return w.downControllers()
	case KillEverything:
		w.event("everything killed")
		return together(w.downControllers(), w.downBrokers((*broker).kill))
	case LoseAllPower:
		if !w.plan.Flush {
			return nil
		}
		w.event("all lost power")
		return together(w.downControllers(), w.downBrokers((*broker).losePower))
	case CutOneWay:
		w.event("partitioned")
		return w.cutLink(w.someNode(f.A), w.someNode(f.B))
	case Isolate:
		w.event("partitioned")
		return w.isolate(w.someNode(f.A))
	case ElectController:
		w.elect()
	case JumpClock:
		w.jump(b, int64(f.B%20_000-10_000))
	case ChangeMinISR:
		w.changeMinISR(1 + f.B%2)
		if f.B%3 == 0 { // while an ISR is about to shrink
			return w.isolate(b.node())
		}
	case ElectPreferred:
		w.electPreferred()
	case RestartIsolated:
		w.restartIsolated(b, f.Lasts)
	case LoseProposed:
		w.armPowerLoss(b, f.Lasts)
	case StaleCoordinator:
		w.beginStaleCoordinator()
	case SecondProcess:
		w.secondProcess(b, duplicateKind(f.B)%duplicateKinds)
	case HideLog:
		return w.hideLog(b, f.B)
	case MoveReplica:
		return w.move(b, f.B)
	case FakeDeath:
		return w.fakeDeath(b)
	case SlowDown:
		return w.slowDown(w.someNode(f.A), f.Lasts)
	case CutBrokerLink, CutOffFromBrokers, StallDisk, FillDisk, SlowFollower, AccuseFalsely:
		return w.injectPartial(b, f)
	}
	return nil
}

func together(ends ...func()) func() {
	return func() {
		for _, end := range ends {
			if end != nil {
				end()
			}
		}
	}
}

// down stops a running broker and returns a function that restarts it.
func (w *World) down(b *broker, how func()) (end func()) {
	if !b.up {
		return nil
	}
	how()
	return func() {
		if !b.up {
			b.start()
		}
	}
}

// lose is like down for faults that destroy unflushed records. It injects the fault only if the durability guarantee currently covers it. Plans with
// full stops have no such limit.
func (w *World) lose(b *broker, how func()) (end func()) {
	if w.plan.FullStops {
		defer w.markLostOnAllDisks(w.brokers)
		return w.down(b, how)
	}
	if !w.power.allows(b, w.step) {
		return nil
	}
	return w.down(b, func() {
		how()
		w.power.lost(b)
	})
}

func (w *World) downBrokers(how func(*broker)) (end func()) {
	var ends []func()
	for _, b := range w.brokers {
		ends = append(ends, w.down(b, func() { how(b) }))
	}
	return together(ends...)
}

func (w *World) downControllers() (end func()) {
	var ends []func()
	for _, c := range w.controllers {
		ends = append(ends, w.downController(c))
	}
	return together(ends...)
}

func (w *World) downController(c *controllerNode) (end func()) {
	if !c.up {
		return nil
	}
	c.kill()
	return func() {
		if !c.up && !c.lost && w.recoverer == nil {
			c.start()
		}
	}
}

// stopAnyway kills a broker whose controlled shutdown has not completed, as a real process exits after its timeout, and restarts it.
func (w *World) stopAnyway(b *broker) {
	if b.up {
		b.kill()
	}
	b.start()
}

func (w *World) pause(paused *bool, up bool, what string, n node) (end func()) {
	if !up || *paused {
		return nil
	}
	w.tracef("%s %d is paused", what, n)
	w.event(what + " paused")
	*paused = true
	return func() {
		*paused = false
		w.tracef("%s %d resumes", what, n)
	}
}

func (w *World) someNode(n int) node {
	if n %= brokerCount + len(w.controllers); n >= brokerCount {
		return node(firstController + n - brokerCount)
	}
	return node(n)
}

// isolate partitions a node from all other nodes in both directions.
func (w *World) isolate(n node) (end func()) {
	w.tracef("node %d is isolated", n)
	var ends []func()
	for i := range brokerCount + len(w.controllers) {
		if other := w.someNode(i); other != n {
			ends = append(ends, w.cutLink(n, other), w.cutLink(other, n))
		}
	}
	return together(ends...)
}

// jump moves a broker's wall clock by up to 10 s.
func (w *World) jump(b *broker, by int64) {
	b.skew += by
	w.event("clock jumped")
	w.tracef("the clock of broker %d jumps by %d ms", b.id, by)
}

// changeMinISR changes min.insync.replicas. It does nothing until the cluster has recovered from a power loss, because the change would lower the
// bound that allowed that loss.
func (w *World) changeMinISR(to int) {
	if c := w.activeController(); c != nil && w.power.lostCache == nil {
		w.power.requestedAt = w.step
		w.tracef("min.insync.replicas of %s becomes %d", topics[1], to)
		w.event("min ISR changed")
		w.callController(outside, c, alterMinISR(topics[1], to), func(kmsg.Response) {})
	}
}

func (w *World) electPreferred() {
	if c := w.activeController(); c != nil {
		w.event("preferred election requested")
		req := kmsg.NewPtrElectLeadersRequest()
		req.Version, req.TimeoutMillis = 2, 1000
		w.callController(outside, c, req, func(kmsg.Response) {})
	}
}

// powerBound keeps faults within the bound under which no acknowledged record may be lost. Between two states in which every ISR is full, fewer than
// min.insync.replicas brokers may lose their page cache, and min.insync.replicas must be 2 for all topics.
type powerBound struct {
	// lostCache is the broker that has lost its page cache since every ISR was last full.
	lostCache *broker
	// lostInstance is the process instance that lost it. The image must show the broker's return.
	lostInstance int
	full         bool
	minISR       bool
	// fullSinceMinISR is true if every ISR has been full at some point since min.insync.replicas became 2. Records that were committed with fewer
	// replicas before then are now fully replicated.
	fullSinceMinISR bool
	requestedAt     int // the step at which a change of min.insync.replicas was requested
	// forgotten is true if a recovered quorum lacks a broker's registration and will therefore assume that the broker has lost its page cache.
	forgotten bool
}

// requestSettleSteps is the number of steps after which a request has either taken effect or never will.
const requestSettleSteps = 10_000

// observe updates the bound from the latest committed image.
func (p *powerBound) observe(im *image.Image, brokers []*broker) {
	p.full, p.minISR = true, true
	for t := range im.Topics() {
		p.minISR = p.minISR && minISROf(im, t.Name) == 2
		for _, part := range t.Partitions() {
			p.full = p.full && len(part.ISR) == brokerCount
		}
	}
	p.fullSinceMinISR = p.minISR && (p.fullSinceMinISR || p.full)
	p.forgotten = p.forgotten && (!p.full || slices.ContainsFunc(brokers, func(b *broker) bool { return !b.knownIn(im) }))
	if p.lostCache != nil && p.full && p.lostCache.up && p.lostCache.starts > p.lostInstance {
		if me := im.Broker(p.lostCache.id); me != nil && me.Epoch == p.lostCache.epoch && !me.Fenced {
			p.lostCache = nil
		}
	}
}

func (p *powerBound) allows(b *broker, step int) bool {
	return b.up && (p.lostCache == nil && p.full || p.lostCache == b) && p.minISR && p.settled(step)
}

// allowsNow is like allows, but the ISRs need not be full now. They only need to have been full since the last loss and since min.insync.replicas
// became 2.
func (p *powerBound) allowsNow(b *broker, step int) bool {
	return b.up && (p.lostCache == nil || p.lostCache == b) && p.fullSinceMinISR && p.settled(step)
}

// settled reports whether no change is in progress that the latest image does not reflect.
func (p *powerBound) settled(step int) bool {
	return !p.forgotten && (p.requestedAt == 0 || step > p.requestedAt+requestSettleSteps)
}

func (p *powerBound) lost(b *broker) { p.lostCache, p.lostInstance = b, b.starts }
