// Package shares is the simulator's share group workload. One share group consumes the partitions of one topic. The partition leaders deliver the
// records (partitions.go), and the members acknowledge them (consumers.go). The leader of __share_group_state runs the production share coordinator
// (coordinators.go). An oracle (oracle.go) checks the deliveries and the stored state of every record.
package shares

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"

	sharestate "kvorum/broker/coordinator/share/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/share/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/integration/sim/internal/history"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
)

// sharedGroup is the ID of the share group.
const sharedGroup = "queue"

// Transactions reports the outcomes of transactions, whose aborted records a read_committed share group must skip.
type Transactions interface {
	Outcome(number int64) history.Outcome
}

// Workload holds the members of the share group and the oracle's model of its records.
type Workload struct {
	*cluster.World
	transactions Transactions
	brokers      []*broker
	rnd          *rand.Rand
	rules        core.Rules
	members      []*shareConsumer
	created      int
	// committed is true for share.isolation.level=read_committed.
	committed bool
	models    []*shareModel // oldest first
	// leaders holds, for each partition, the latest leader epoch whose read a share coordinator has served.
	leaders [cluster.PartitionsPerTopic]kafka.LeaderEpoch
	// setting is the outstanding request to initialize the group's offsets.
	setting network.Call
}

// sharedNames returns the partitions that the share group consumes.
func sharedNames() []kafka.TopicPartition {
	return cluster.DataPartitions()[:cluster.PartitionsPerTopic]
}

func (w *Workload) nameOf(partition int32) kafka.TopicPartition { return sharedNames()[partition] }

// New adds the workload to a cluster that has not started yet.
func New(world *cluster.World, transactions Transactions) *Workload {
	w := &Workload{World: world, transactions: transactions, rnd: world.Stream(12), committed: world.Seed%2 == 0}
	for _, node := range world.Brokers {
		b := &broker{Broker: node, w: w}
		b.Election = coordinator.NewElection(world, node, cluster.SharesPartition, w.rnd, b)
		node.Host(b)
		w.brokers = append(w.brokers, b)
	}
	w.rules = core.Rules{MaxLocks: 60, MaxDeliveries: int16(2 + w.rnd.IntN(4)), LockMs: 800, Renew: true, DeadLetters: w.rnd.IntN(2) == 0}
	for range shareConsumerCount {
		w.members = append(w.members, w.newMember())
	}
	for i := range w.leaders {
		w.leaders[i] = kafka.NoEpoch
		w.models = append(w.models, &shareModel{name: w.nameOf(int32(i)), begin: -1, passed: -1, requested: map[kafka.Offset]bool{}})
	}
	return w
}

// Act performs one random share group action.
func (w *Workload) Act() {
	switch n := w.rnd.IntN(24); {
	case n < 3:
		if w.initialized() {
			w.members[w.rnd.IntN(len(w.members))].act(w)
		}
	case n < 6:
		if b := w.brokers[w.rnd.IntN(len(w.Brokers))]; b.Running() {
			b.act()
		}
	}
}

// act runs one turn of the broker's share coordinator and share-partitions.
func (b *broker) act() {
	b.ApplyDueElection()
	if b.coordinator != nil {
		b.coordinator.turn()
	}
	for i := len(b.shared) - 1; i >= 0; i-- {
		b.shared[i].turn()
	}
}

// initialized reports whether the share coordinator has the start offsets, which the group coordinator would send. If
// not, it retries the request. Occasionally it simulates an admin who resets the offsets, for which the group must be empty.
func (w *Workload) initialized() bool {
	var left *shareModel
	for _, name := range sharedNames() {
		if f := w.latest(name); !f.initialized {
			left = f
		}
	}
	switch {
	case left != nil:
		w.initialize(left)
		return false
	case !w.Healing && w.rnd.IntN(2000) == 0:
		w.reset()
		return false
	}
	return true
}

// reset removes all members and resets the start offsets to random positions.
func (w *Workload) reset() {
	w.Event("share group offsets reset")
	for i := range w.members {
		w.leave(i)
	}
	for _, b := range w.brokers {
		for _, p := range b.shared {
			p.retire = true
		}
	}
	for _, name := range sharedNames() {
		old := w.latest(name)
		begin := max(0, w.Committed(name).End-kafka.Offset(w.rnd.IntN(150)))
		w.Tracef("admin resets %s to offset %d", name, begin)
		w.models = append(w.models, &shareModel{name: name, state: old.state + 1, begin: begin, passed: begin, requested: map[kafka.Offset]bool{}})
	}
}

// initialize sends an Initialize operation to the share coordinator. A request that has timed out is never delivered.
func (w *Workload) initialize(f *shareModel) {
	at, p := cluster.PartitionIn(w.Latest(), cluster.SharesPartition), cluster.PartitionIn(w.Latest(), f.name)
	if w.setting.Busy(w.Now) || p == nil || at == nil || at.Leader == kafka.NoLeader {
		return
	}
	call, to := w.setting.Begin(w.Now), w.brokers[at.Leader]
	q := sharestate.Op{Type: sharestate.Initialize, Part: w.part(f.name), StateEpoch: f.state, Start: f.begin}
	w.Net.Send(network.Client, to.Node(), func() {
		if w.setting.Abandoned(call, w.Now) {
			return
		}
		to.submitShareOp(q, func(a sharestate.Result) {
			w.decided(to, &q, &a)
			w.Net.Send(to.Node(), network.Client, func() { w.setting.Done(call) })
		})
	})
}

func (w *Workload) part(name kafka.TopicPartition) sharestate.Part {
	return sharestate.Part{Group: sharedGroup, Topic: w.Latest().TopicByName(name.Topic).ID, Partition: int32(name.Partition)}
}

// known formats the stored state of a share-partition.
func (k *shareCoordinator) known(s logcore.State, name kafka.TopicPartition) string {
	q := sharestate.Op{Type: sharestate.Read, Part: k.b.w.part(name), LeaderEpoch: math.MaxInt32}
	return fmt.Sprintf("%+v", s.Clone().Step(logcore.Env{World: &k.world, MaxBatch: 1 << 20}, 1, sharestate.Ops{q}).Replies[0].Response)
}

// State formats the state of the share group for failure reports.
func (w *Workload) State() string {
	var out strings.Builder
	for _, name := range sharedNames() {
		f := w.latest(name)
		fmt.Fprintf(&out, "\nshare-partition %s: state epoch %d, initial offset %d, initialized=%t, confirmed start offset %d", name, f.state, f.begin, f.initialized,
			f.passed)
	}
	for _, b := range w.brokers {
		if k := b.coordinator; k != nil {
			fmt.Fprintf(&out, "\nbroker %d: share coordinator in epoch %d, rejecting with %v", b.ID, k.log.Epoch, k.core.Rejection())
		}
		for _, p := range b.shared {
			fmt.Fprintf(&out, "\nbroker %d: share-partition %s in epoch %d.%d, call outstanding=%t, write %d",
				b.ID, p.p.Name, p.epoch, p.state, p.shareCall != nil, p.writing)
			if p.core != nil {
				fmt.Fprintf(&out, ", start %d, next %d, in flight %d, settled=%t", p.core.Start(), p.core.Next(), p.core.InFlight(), p.core.Settled())
			}
		}
	}
	return out.String()
}

// AllProcessed reports whether the share group has processed all records.
func (w *Workload) AllProcessed() bool {
	for _, name := range sharedNames() {
		state, end := cluster.PartitionIn(w.Latest(), name), w.Committed(name).End
		p := w.brokers[state.Leader].findShared(name)
		if p == nil || p.core == nil || p.shareCall != nil || !p.core.Settled() || p.core.Start() != end || p.state != w.latest(name).state {
			return false
		}
	}
	return true
}
