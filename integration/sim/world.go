package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/rafttest"
)

// node identifies a simulated process. Brokers are numbered from 0 and controllers from 100. Clients use the node outside, which network faults never
// partition.
type node int

const (
	brokerCount     = 3
	controllerCount = 3
	firstController = 100
	outside         = node(-1)
)

// epochMs is the start time of every run, in Unix milliseconds.
const epochMs = 1_700_000_000_000

// World is the state of one run. It must be created with New and is not safe for concurrent use.
type World struct {
	seed     uint64
	rnd      *rand.Rand
	peerRand *rand.Rand // random stream for faulty peers
	read     *rand.Rand // random stream for consumers
	// groups is the random stream for group coordinators and their clients.
	groups *rand.Rand
	now    int64 // monotonic time in ms; a broker's wall clock may differ by its skew
	step   int
	plan   Plan
	next   int // index of the next fault in plan.Faults
	open   []undo

	group            *rafttest.Group
	proposals        []*rafttest.Proposal // proposals not yet in the Raft log, or due to be duplicated
	controllers      []*controllerNode
	brokers          []*broker
	producers        []*client
	consumers        []*consumer
	committers       []*committer
	members          []*member
	generations      generations
	subscribers      []*subscribers
	transactions     *transactions
	shares           *shares // nil without a share group
	network          network
	quorum           *changingQuorum   // nil for a static quorum
	recoverer        *recoverer        // nil unless a quorum recovery is in progress
	oldQuorum        *lostQuorum       // the last quorum that was lost, or nil
	powerLossTrigger *powerLossTrigger // nil unless the scenario is in progress
	staleCoordinator *staleCoordinator // nil unless the scenario is in progress
	stop             *fullStop         // nil unless a full stop is in progress
	acksAtStop       int               // the number of acknowledgements when the last full stop started
	requests         map[uint64]*controllerRequest
	lastRequest      uint64

	oracle oracle
	// lagShrinks holds the partition states in which a leader proposed to remove a follower after replica.lag.time.max.ms.
	lagShrinks map[partitionVersion]bool
	power      powerBound
	coverage   Coverage
	trace      []string
	healing    bool
}

// undo is the scheduled end of a fault.
type undo struct {
	at  int // step
	end func()
}

// violation is the panic value that ends a run when an invariant is violated.
type violation struct {
	// Invariant is the name of the violated invariant. Shrinking preserves it.
	Invariant string
	text      string
}

func (v violation) Error() string { return v.Invariant + ": " + v.text }

// fail ends the run with a violation.
func (w *World) fail(invariant, format string, args ...any) {
	panic(violation{invariant, fmt.Sprintf(format, args...)})
}

// maxTrace is the minimum number of trace lines that a run retains. The cause of a violation is usually recent, and a full trace would have about a
// hundred thousand lines.
const maxTrace = 400

func (w *World) tracef(format string, args ...any) {
	if len(w.trace) == 2*maxTrace {
		w.trace = append(w.trace[:0], w.trace[maxTrace:]...)
	}
	w.trace = append(w.trace, fmt.Sprintf("%6d %7d  ", w.step, w.now-epochMs)+fmt.Sprintf(format, args...))
}

// New returns the world for a seed and a plan, with formatted disks and no running nodes.
func New(seed uint64, plan Plan) *World {
	w := &World{
		seed: seed, now: epochMs, plan: plan,
		rnd: rand.New(rand.NewPCG(seed, 1)), peerRand: rand.New(rand.NewPCG(seed, 4)),
		read: rand.New(rand.NewPCG(seed, 5)), groups: rand.New(rand.NewPCG(seed, 6)),
		group:    rafttest.NewGroup(kafka.LeaderEpoch(seed%3), 100, 101, 102),
		requests: map[uint64]*controllerRequest{}, oracle: newOracle(), coverage: Coverage{}, lagShrinks: map[partitionVersion]bool{},
	}
	if plan.Quorums {
		w.quorum = newQuorum(w, firstController)
	} else {
		for i := range controllerCount {
			w.controllers = append(w.controllers, w.newController(kafka.NodeID(firstController+i)))
		}
	}
	for i := range brokerCount {
		w.brokers = append(w.brokers, w.newBroker(kafka.BrokerID(i)))
	}
	for i := range producerCount {
		w.producers = append(w.producers, newClient(kafka.ProducerID(1000+i)))
	}
	for range consumerCount {
		w.consumers = append(w.consumers, newConsumer())
	}
	for i := range committerCount {
		w.committers = append(w.committers, newCommitter(i))
	}
	for range memberCount {
		w.members = append(w.members, &member{})
	}
	w.generations.assignments = map[int32]uint64{}
	w.transactions = newTransactions(seed)
	if plan.Shares {
		w.shares = newShares(seed)
	}
	w.subscribers = []*subscribers{newSubscribers(seed, "consumers", consumerProtocol), newSubscribers(seed, "application", streamsProtocol)}
	return w
}

// chance returns true with probability 1/n.
func (w *World) chance(n int) bool { return w.rnd.IntN(n) == 0 }

func (w *World) event(name string) { w.coverage[name]++ }

// targetAcks is the number of acknowledgements that a run tries to reach before it heals.
const targetAcks = 1000

// run executes the plan and then heals the cluster.
func (w *World) run() {
	w.begin()
	for w.step < w.plan.Limit && (w.step < w.plan.Steps || w.coverage["acknowledged"] < targetAcks) {
		w.step++
		w.faults()
		w.randomStep()
	}
	w.heal()
}

// randomStep performs one step. Usually it delivers a message, lets one node act, or advances the clock.
func (w *World) randomStep() {
	if w.plan.Transactions {
		w.transactions.act(w)
	}
	if w.shares != nil {
		w.shares.act(w)
	}
	if w.quorum != nil && w.step%16 == 0 {
		w.quorum.operator.act()
		w.recover()
	}
	if w.plan.Subscribers {
		for _, s := range w.subscribers {
			s.act(w)
		}
	}
	if w.plan.Groups && w.groups.IntN(4) == 0 {
		w.stepGroups()
		return
	}
	switch p := w.rnd.IntN(1000); {
	case p < 440:
		w.deliver()
	case p < 610:
		w.controllers[w.rnd.IntN(len(w.controllers))].act()
	case p < 840:
		w.brokers[w.rnd.IntN(brokerCount)].act()
	case p < 955:
		w.producers[w.rnd.IntN(producerCount)].act(w)
	default:
		w.pass(1 + w.rnd.Int64N(20))
	}
	if w.read.IntN(8) == 0 {
		w.consumers[w.read.IntN(consumerCount)].act(w)
	}
}

// pass advances the clock.
func (w *World) pass(ms int64) {
	w.now += ms
	for _, c := range w.controllers {
		c.wakeUp()
	}
}

// begin starts all nodes and creates the topics.
func (w *World) begin() {
	for _, c := range w.controllers {
		c.start()
	}
	for _, b := range w.brokers {
		b.start()
	}
	w.runUntil("initial startup", func() bool { return w.allUnfenced() })
	w.createTopics()
	w.runUntil("topic creation", func() bool { return w.allInSync() })
	w.step = 0
}

// maxSettleSteps is the number of fault-free steps within which the cluster must reach a condition.
const maxSettleSteps = 60_000

// runUntil runs without faults until a condition holds.
func (w *World) runUntil(what string, done func() bool) { w.runUntilWith(what, done, w.describe) }

func (w *World) runUntilWith(what string, done func() bool, describe func() string) {
	steps := maxSettleSteps
	if w.plan.Shares {
		steps *= 2 // A share group whose offsets were just reset has to consume every record again.
	}
	for range steps {
		if w.step%16 == 0 && done() {
			return
		}
		w.step++
		w.randomStep()
	}
	w.fail("Liveness", "timed out waiting for %s after %d steps without faults; %s", what, steps, describe())
}

// describe formats the state of the cluster for failure reports.
func (w *World) describe() string {
	var out strings.Builder
	c := w.activeController()
	if c == nil {
		return "no controller is active"
	}
	for _, b := range w.brokers {
		fmt.Fprintf(&out, "\nbroker %d: up %t, epoch %d, metadata to %d of %d, confirmed %t", b.id, b.up, b.epoch, b.published, c.state.End, b.confirmed)
		if r := c.state.Image.Broker(b.id); r != nil {
			fmt.Fprintf(&out, ", registered with epoch %d at %d, fenced %t", r.Epoch, r.RegisteredAt, r.Fenced)
		}
	}
	for _, name := range w.names() {
		t := c.state.Image.TopicByName(name.Topic)
		if t == nil {
			continue
		}
		fmt.Fprintf(&out, "\n%s: %+v, %d committed", name, *t.Partition(name.Partition), w.oracle.logs[name].end)
		for _, b := range w.brokers {
			if p := b.partition(name); p != nil {
				fmt.Fprintf(&out, "\n    on broker %d: %+v in epoch %d, leader %d, is leader %t", b.id, p.position(), p.epoch, p.leaderID, p.leader != nil)
			}
		}
	}
	if w.plan.Transactions {
		out.WriteString(w.transactions.describe(w))
	}
	if w.shares != nil {
		out.WriteString(w.shares.describe(w))
	}
	return out.String()
}
