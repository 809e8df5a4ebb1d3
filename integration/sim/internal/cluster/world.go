// Package cluster is the simulator's model of the brokers and controllers, with their disks and faults. It runs the production cores: quorum/core on
// a Raft log that the simulator orders (quorum/raft/rafttest), the leaders and followers of replica/core, the metadata log replay, and storage.Log on
// an in-memory file system that can lose data that was not fsynced. It supplies its own shells, which decide which node sends which request and when.
// An oracle (oracle.go) records everything that was ever committed and checks the invariants of replication and metadata after each step.
//
// Package sim decides which node acts next. The workloads use [Broker], [Replica] and [Client], and have no access to the controllers or the disks.
// The cluster reaches the workloads only through [Workloads] and [Service].
package cluster

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"kvorum/broker/replica/follower"
	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/history"
	"kvorum/integration/sim/internal/network"
	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/quorum/raft/rafttest"
)

// BrokerCount is the number of brokers in a run without the balancer. Broker IDs and network addresses start at 0.
const BrokerCount = 3

// replicationFactor is the replication factor with which every topic is created.
const replicationFactor = 3

const (
	controllerCount = 3
	firstController = 100 // the ID and network address of the first controller
)

// Workloads receives the cluster's notifications on behalf of all workloads.
type Workloads interface {
	// BatchCommitted is called for each committed batch in log order, before the batch is added to the history.
	BatchCommitted(name kafka.TopicPartition, records batch.View, e history.Batch)
	// RecordsLost is called after a fault has destroyed committed records on every disk.
	RecordsLost()
	// State formats the state of the workloads for failure reports.
	State() string
}

// World is a cluster with its scheduler and network. It must be created with New and is not safe for concurrent use.
type World struct {
	*sched.Scheduler
	Net     *network.Network
	Plan    fault.Plan
	Brokers []*Broker // indexed by ID

	workloads Workloads
	peerRand  *rand.Rand // random stream for faulty peers

	group            *rafttest.Group
	proposals        []*rafttest.Proposal // proposals not yet in the Raft log, or due to be duplicated
	controllers      []*controllerNode
	quorum           *changingQuorum   // nil for a static quorum
	recoverer        *recoverer        // nil unless a quorum recovery is in progress
	oldQuorum        *lostQuorum       // the last quorum that was lost, or nil
	powerLossTrigger *powerLossTrigger // nil unless the scenario is in progress
	stop             *fullStop         // nil unless a full stop is in progress
	acksAtStop       int               // the number of acknowledgements when the last full stop started
	requests         map[uint64]*controllerRequest
	lastRequest      uint64

	oracle oracle
	// lagShrinks holds the partition states in which a leader proposed to remove a follower after replica.lag.time.max.ms.
	lagShrinks map[partitionVersion]bool
	power      powerBound

	balancing *balancing // nil unless the plan runs the balancer
	deletions *deletions // nil unless the plan removes records
}

// New returns the world for a plan, with formatted disks and no running nodes.
func New(s *sched.Scheduler, plan fault.Plan, workloads Workloads) *World {
	w := &World{
		Scheduler: s, Plan: plan, workloads: workloads, group: rafttest.NewGroup(kafka.LeaderEpoch(s.Seed%3), 100, 101, 102),
		requests: map[uint64]*controllerRequest{}, oracle: newOracle(), lagShrinks: map[partitionVersion]bool{},
	}
	w.Net, w.peerRand = network.New(w.Scheduler, w.process), w.Stream(4)
	if plan.Quorums {
		w.quorum = newQuorum(w, firstController)
	} else {
		for i := range controllerCount {
			w.controllers = append(w.controllers, w.newController(kafka.NodeID(firstController+i)))
		}
	}
	for i := range max(BrokerCount, len(plan.Balancer.Racks)) {
		w.Brokers = append(w.Brokers, w.newBroker(kafka.BrokerID(i)))
	}
	if plan.Balancer.Enabled() {
		w.balancing = newBalancing(w)
	}
	if plan.Deletion.Enabled {
		w.deletions = newDeletions(w)
	}
	return w
}

// process returns the state of the process at a network address.
func (w *World) process(n network.Node) network.Process {
	switch {
	case n == network.Client:
		return network.Process{Up: true}
	case n >= firstController:
		c := w.controller(n)
		return network.Process{Instance: c.starts, Up: c.up, Paused: c.paused}
	default:
		b := w.Brokers[n]
		return network.Process{Instance: b.Starts, Up: b.Up, Paused: b.paused}
	}
}

// StartNodes starts the nodes that are down and cancels controlled shutdowns.
func (w *World) StartNodes() {
	for _, c := range w.controllers {
		if !c.up {
			c.start()
		}
	}
	for _, b := range w.Brokers {
		b.stopping = false
		if !b.Up {
			b.start()
		}
	}
}

// StepController performs one action of a random controller.
func (w *World) StepController() { w.controllers[w.Rand.IntN(len(w.controllers))].act() }

// StepBroker performs one action of a random broker.
func (w *World) StepBroker() { w.Brokers[w.Rand.IntN(len(w.Brokers))].act() }

// StepOperator advances the changes and the recovery of a dynamic quorum. It requires Plan.Quorums.
func (w *World) StepOperator() {
	w.quorum.operator.act()
	w.recover()
}

// AdvanceClock advances the clock and wakes the controllers whose timers have expired.
func (w *World) AdvanceClock(ms int64) {
	w.Now += ms
	for _, c := range w.controllers {
		c.wakeUp()
	}
}

// Describe formats the state of the cluster for failure reports.
func (w *World) Describe() string {
	var out strings.Builder
	c := w.activeController()
	if c == nil {
		return "no controller is active"
	}
	for _, b := range w.Brokers {
		fmt.Fprintf(&out, "\nbroker %d: up %t, epoch %d, metadata to %d of %d, confirmed %t", b.ID, b.Up, b.epoch, b.published, c.state.End, b.confirmed)
		if r := c.state.Image.Broker(b.ID); r != nil {
			fmt.Fprintf(&out, ", registered with epoch %d at %d, fenced %t", r.Epoch, r.RegisteredAt, r.Fenced)
		}
	}
	for _, name := range w.Partitions() {
		t := c.state.Image.TopicByName(name.Topic)
		if t == nil {
			continue
		}
		fmt.Fprintf(&out, "\n%s: %+v, %d committed", name, *t.Partition(name.Partition), w.Committed(name).End)
		for _, b := range w.Brokers {
			if p := b.Replica(name); p != nil {
				fmt.Fprintf(&out, "\n    on broker %d: %+v in epoch %d, leader %d, is leader %t", b.ID, follower.PositionOf(p.Log), p.Epoch, p.leaderID, p.Leader != nil)
			}
		}
	}
	if w.balancing != nil {
		fmt.Fprintf(&out, "\nplan: %+v\nbalancer: %+v", w.Plan.Balancer, w.balancing.status)
	}
	return out.String() + w.workloads.State()
}
