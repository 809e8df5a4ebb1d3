// Package groups is the simulator's group workload. The leader of __consumer_offsets runs the production group coordinator, whose turns happen at
// arbitrary times. Its clients are standalone offset committers, classic group members, and members with server-side assignment. Each kind of client
// checks its own invariants. The transaction workload commits offsets through this package.
package groups

import (
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
)

// Workload holds the group coordinators and their clients.
type Workload struct {
	*cluster.World
	rnd              *rand.Rand
	brokers          []*broker
	committers       []*committer
	members          []*member
	generations      generations
	subscribers      []*subscribers
	staleCoordinator *staleCoordinator // nil unless the scenario is in progress
}

// New adds the workload to a cluster that has not started yet.
func New(world *cluster.World) *Workload {
	w := &Workload{World: world, rnd: world.Stream(6)}
	for _, node := range world.Brokers {
		b := &broker{Broker: node, w: w}
		b.Election = coordinator.NewElection(world, node, cluster.OffsetsPartition, w.rnd, b)
		node.Host(b)
		w.brokers = append(w.brokers, b)
	}
	for i := range committerCount {
		w.committers = append(w.committers, newCommitter(i))
	}
	for range memberCount {
		w.members = append(w.members, &member{})
	}
	w.generations.assignments = map[int32]uint64{}
	if w.Plan.Subscribers {
		w.subscribers = []*subscribers{newSubscribers(w.Seed, "consumers", consumerProtocol), newSubscribers(w.Seed, "application", streamsProtocol)}
	}
	return w
}

// Act performs the workload's share of a step. It reports whether the workload has used the entire step, so that no node may act in it.
func (w *Workload) Act() bool {
	for _, s := range w.subscribers {
		s.act(w)
	}
	if w.rnd.IntN(4) > 0 {
		return false
	}
	w.stepGroups()
	return true
}

// stepGroups performs one random action of a group client or group coordinator.
func (w *Workload) stepGroups() {
	if n := w.rnd.IntN(3 * len(w.Brokers)); n < len(w.Brokers) {
		if i := w.rnd.IntN(committerCount + memberCount); i < committerCount {
			w.committers[i].act(w)
		} else {
			w.members[i-committerCount].act(w)
		}
	} else if b := w.brokers[n%len(w.Brokers)]; b.Running() {
		b.ApplyDueElection()
		if b.coordinator != nil {
			b.coordinator.turn()
		}
	}
}

// findCoordinator looks up the group coordinator on a random live broker, as FindCoordinator does.
func (w *Workload) findCoordinator() *broker {
	b := w.brokers[w.rnd.IntN(len(w.Brokers))]
	if p := cluster.PartitionIn(b.Image(), cluster.OffsetsPartition); b.Up && p != nil && p.Leader != kafka.NoLeader {
		return w.brokers[p.Leader]
	}
	return nil
}

// callGroupCoordinator sends a request for a client that has no other outstanding request. answered is called on the coordinator when the response is
// produced, and returns the function to run when the response reaches the client.
func (w *Workload) callGroupCoordinator(client *network.Call, id string, to *broker, q kmsg.Request, answered func(*groupCoordinator, kmsg.Response) func()) {
	call := client.Begin(w.Now)
	over := func() bool { return client.Abandoned(call, w.Now) }
	w.Net.Send(network.Client, to.Node(), func() {
		g := to.coordinator
		switch {
		case over():
		case g == nil:
			w.Net.Send(to.Node(), network.Client, func() { client.Done(call) })
		default:
			r := &groupRequest{Request: group.Request(groupcore.Client{ID: id, Host: "/127.0.0.1"}, randomID(w.rnd), nil, q), body: q, over: over}
			r.From, r.onResponse = r, func(from *groupCoordinator, a kmsg.Response) {
				arrived := answered(from, a)
				w.Net.Send(to.Node(), network.Client, func() {
					if client.Done(call) {
						arrived()
					}
				})
			}
			g.queue = append(g.queue, r)
		}
	})
}

// AllCommitted reports whether every group's offset has been fetched since the faults ended and a coordinator's log is fully committed.
func (w *Workload) AllCommitted() bool {
	for _, c := range w.committers {
		if !c.settled {
			return false
		}
	}
	return w.coordinator() != nil
}

// coordinator returns the group coordinator whose log is fully committed, or nil.
func (w *Workload) coordinator() *groupCoordinator {
	for _, b := range w.brokers {
		if g := b.coordinator; g != nil && g.atEnd() {
			return g
		}
	}
	return nil
}

// Check checks at the end of a run that the coordinator's state matches its log and contains every acknowledged commit.
func (w *Workload) Check() {
	g := w.coordinator()
	g.checkReplay()
	for _, c := range w.committers {
		at := g.state().FetchOffsets(c.fetchRequest(), true).Topics[0].Partitions[0]
		c.checkOffset(w, g, at, c.known, true)
	}
}
