package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"

	sharestate "kvorum/broker/coordinator/share/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
)

// In a plan with shares, one share group consumes the partitions of one topic. The partition leaders deliver the records (sharepartitions.go), and
// the members acknowledge them (shareconsumers.go). __share_group_state exists with one partition, whose leader runs the production share coordinator
// (sharecoordinators.go).

// sharedGroup is the ID of the share group.
const sharedGroup = "queue"

// shares holds the members of the share group and the oracle's model of its records.
type shares struct {
	rnd     *rand.Rand
	rules   core.Rules
	members []*shareConsumer
	created int
	// committed is true for share.isolation.level=read_committed.
	committed bool
	models    []*shareModel // oldest first
	// leaders holds, for each partition, the latest leader epoch whose read a share coordinator has served.
	leaders [partitionsPerTopic]kafka.LeaderEpoch
	// setting is the outstanding request to initialize the group's offsets.
	setting waiting
}

// sharedNames returns the partitions that the share group consumes.
func sharedNames() []kafka.TopicPartition { return names()[:partitionsPerTopic] }

func (s *shares) nameOf(partition int32) kafka.TopicPartition { return sharedNames()[partition] }

func newShares(seed uint64) *shares {
	s := &shares{rnd: rand.New(rand.NewPCG(seed, 12)), committed: seed%2 == 0}
	s.rules = core.Rules{MaxLocks: 60, MaxDeliveries: int16(2 + s.rnd.IntN(4)), LockMs: 800, Renew: true, DeadLetters: s.rnd.IntN(2) == 0}
	for range shareConsumerCount {
		s.members = append(s.members, s.newMember())
	}
	for i := range s.leaders {
		s.leaders[i] = kafka.NoEpoch
		s.models = append(s.models, &shareModel{name: s.nameOf(int32(i)), begin: -1, passed: -1, requested: map[kafka.Offset]bool{}})
	}
	return s
}

// act performs one random share group action.
func (s *shares) act(w *World) {
	switch n := s.rnd.IntN(24); {
	case n < 3:
		if s.initialized(w) {
			s.members[s.rnd.IntN(len(s.members))].act(w)
		}
	case n < 6:
		if b := w.brokers[s.rnd.IntN(brokerCount)]; b.up && !b.paused {
			b.share()
		}
	}
}

// share runs one turn of the broker's share coordinator and share-partitions.
func (b *broker) share() {
	if b.w.now >= b.shareElectionAt {
		b.applyShareElection()
	}
	if b.shareCoordinator != nil {
		b.shareCoordinator.turn()
	}
	for i := len(b.shared) - 1; i >= 0; i-- {
		b.shared[i].turn()
	}
}

// initialized reports whether the share coordinator has the start offsets, which the group coordinator would send (broker/coordinator/group/core/share). If
// not, it retries the request. Occasionally it simulates an admin who resets the offsets, for which the group must be empty.
func (s *shares) initialized(w *World) bool {
	var left *shareModel
	for _, name := range sharedNames() {
		if f := s.latest(name); !f.initialized {
			left = f
		}
	}
	switch {
	case left != nil:
		s.initialize(w, left)
		return false
	case !w.healing && s.rnd.IntN(2000) == 0:
		s.reset(w)
		return false
	}
	return true
}

// reset removes all members and resets the start offsets to random positions.
func (s *shares) reset(w *World) {
	w.event("share group offsets reset")
	for i := range s.members {
		s.leave(w, i)
	}
	for _, b := range w.brokers {
		for _, p := range b.shared {
			p.retire = true
		}
	}
	for _, name := range sharedNames() {
		old := s.latest(name)
		begin := max(0, w.oracle.logs[name].end-kafka.Offset(s.rnd.IntN(150)))
		w.tracef("admin resets %s to offset %d", name, begin)
		s.models = append(s.models, &shareModel{name: name, state: old.state + 1, begin: begin, passed: begin, requested: map[kafka.Offset]bool{}})
	}
}

// initialize sends an Initialize operation to the share coordinator. A request that has timed out is never delivered.
func (s *shares) initialize(w *World, f *shareModel) {
	at, p := partitionIn(w.oracle.latest, sharesPartition), partitionIn(w.oracle.latest, f.name)
	if s.setting.busy(w.now) || p == nil || at == nil || at.Leader == kafka.NoLeader {
		return
	}
	call, to := s.setting.begin(w.now), w.brokers[at.Leader]
	q := sharestate.Op{Type: sharestate.Initialize, Part: s.part(w, f.name), StateEpoch: f.state, Start: f.begin}
	w.send(outside, to.node(), func() {
		if s.setting.call != call || !s.setting.busy(w.now) {
			return
		}
		to.submitShareOp(q, func(a sharestate.Result) {
			s.decided(to, &q, &a)
			w.send(to.node(), outside, func() { s.setting.done(call) })
		})
	})
}

func (s *shares) part(w *World, name kafka.TopicPartition) sharestate.Part {
	return sharestate.Part{Group: sharedGroup, Topic: w.oracle.latest.TopicByName(name.Topic).ID, Partition: int32(name.Partition)}
}

// known formats the stored state of a share-partition.
func (k *shareCoordinator) known(s logcore.State, name kafka.TopicPartition) string {
	q := sharestate.Op{Type: sharestate.Read, Part: k.b.w.shares.part(k.b.w, name), LeaderEpoch: math.MaxInt32}
	return fmt.Sprintf("%+v", s.Clone().Step(logcore.Env{World: &k.world, MaxBatch: 1 << 20}, 1, sharestate.Ops{q}).Replies[0].Response)
}

// describe formats the state of the share group for failure reports.
func (s *shares) describe(w *World) string {
	var out strings.Builder
	for _, name := range sharedNames() {
		f := s.latest(name)
		fmt.Fprintf(&out, "\nshare-partition %s: state epoch %d, initial offset %d, initialized=%t, confirmed start offset %d", name, f.state, f.begin, f.initialized,
			f.passed)
	}
	for _, b := range w.brokers {
		if k := b.shareCoordinator; k != nil {
			fmt.Fprintf(&out, "\nbroker %d: share coordinator in epoch %d, rejecting with %v", b.id, k.epoch, k.core.Rejection())
		}
		for _, p := range b.shared {
			fmt.Fprintf(&out, "\nbroker %d: share-partition %s in epoch %d.%d, call outstanding=%t, write %d",
				b.id, p.p.name, p.epoch, p.state, p.shareCall != nil, p.writing)
			if p.core != nil {
				fmt.Fprintf(&out, ", start %d, next %d, in flight %d, settled=%t", p.core.Start(), p.core.Next(), p.core.InFlight(), p.core.Settled())
			}
		}
	}
	return out.String()
}

// allShared reports whether the share group, if there is one, has processed all records.
func (w *World) allShared() bool {
	if !w.plan.Shares {
		return true
	}
	for _, name := range sharedNames() {
		state, end := partitionIn(w.oracle.latest, name), w.oracle.logs[name].end
		p := w.brokers[state.Leader].findShared(name)
		if p == nil || p.core == nil || p.shareCall != nil || !p.core.Settled() || p.core.Start() != end || p.state != w.shares.latest(name).state {
			return false
		}
	}
	return true
}
