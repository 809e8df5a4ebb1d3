package core

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
)

// The simulation runs leaders and followers in random order, with slices as logs and a list of committed states as the controller. Brokers see the
// states late, responses are delayed or lost, and brokers are killed and restart without their in-memory state. An oracle records everything that was
// ever committed.

// entry is a record, with a unique ID and its leader epoch.
type entry struct {
	id    int
	epoch kafka.LeaderEpoch
}

// replica is one broker: a log, and a core for its role in the latest state that it has seen.
type replica struct {
	id         kafka.BrokerID
	log        []entry
	starts     []kafka.EpochOffset // leader epochs and their start offsets
	hw         kafka.Offset
	seen       int // index of the latest committed state applied; -1 if the broker is down
	leader     *Leader
	follower   *Follower
	registered kafka.BrokerEpoch
	journal    *Proposal // the ISR expansion in the on-disk journal
	// recopy is non-nil while the log is a repair copy that is not exposed yet. sideCopy is a repair copy alongside an exposed log.
	recopy   *RepairProgress
	sideCopy *replica
}

func (r *replica) end() kafka.Offset { return kafka.Offset(len(r.log)) }

func (r *replica) lastEpoch() kafka.LeaderEpoch {
	if len(r.starts) == 0 {
		return kafka.NoEpoch
	}
	return r.starts[len(r.starts)-1].Epoch
}

func (r *replica) begin(epoch kafka.LeaderEpoch, at kafka.Offset) {
	if epoch > r.lastEpoch() {
		r.starts = append(r.starts, kafka.EpochOffset{Epoch: epoch, Offset: at})
	}
}

// epochEnd returns the largest epoch that is not greater than epoch, and its end offset, by linear search.
func (r *replica) epochEnd(epoch kafka.LeaderEpoch) kafka.EpochOffset {
	found := kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}
	if epoch > r.lastEpoch() {
		return found
	}
	if len(r.starts) > 0 && epoch < r.starts[0].Epoch && epoch != kafka.NoEpoch {
		return kafka.EpochOffset{Epoch: epoch, Offset: r.starts[0].Offset}
	}
	for i, s := range r.starts {
		if s.Epoch <= epoch {
			found = kafka.EpochOffset{Epoch: s.Epoch, Offset: r.end()}
			if i+1 < len(r.starts) {
				found.Offset = r.starts[i+1].Offset
			}
		}
	}
	return found
}

func (r *replica) truncate(to kafka.Offset) {
	r.log = r.log[:min(to, r.end())]
	r.starts = slices.DeleteFunc(r.starts, func(s kafka.EpochOffset) bool { return s.Offset >= to })
	r.hw = min(r.hw, r.end())
}

// reply is a fetch response in flight to a follower.
type reply struct {
	to, from    kafka.BrokerID
	brokerEpoch kafka.BrokerEpoch
	requested   FetchRequest
	answer      FetchResponse
	records     []entry
}

// proposal is an AlterPartition request or response in flight.
type proposal struct {
	from   *Leader
	by     kafka.BrokerID
	change *Proposal
	answer *AlterPartitionResult
}

type sim struct {
	t               *rapid.T
	replicas        []*replica
	states          []State // committed by the controller; an image is an index into this list
	leaders         []kafka.BrokerID
	replies         []reply
	proposals       []proposal
	nowMs           int64
	nextID          int
	nextBrokerEpoch kafka.BrokerEpoch
	minISR          int

	committed []entry // the oracle
	repaired  int
}

const simLag = 10

func newSim(t *rapid.T) *sim {
	s := &sim{t: t, nowMs: 1_000_000, nextBrokerEpoch: 100, minISR: rapid.IntRange(1, 3).Draw(t, "min ISR")}
	first := State{LeaderEpoch: 0, PartitionEpoch: 0, MinISR: s.minISR}
	for id := kafka.BrokerID(1); id <= 3; id++ {
		s.nextBrokerEpoch++
		s.replicas = append(s.replicas, &replica{id: id, seen: -1, registered: s.nextBrokerEpoch})
		first.Replicas = append(first.Replicas, Replica{ID: id, Epoch: s.nextBrokerEpoch, Active: true})
		first.ISR = append(first.ISR, id)
	}
	s.states, s.leaders = []State{first}, []kafka.BrokerID{1}
	for _, r := range s.replicas {
		s.see(r, 0)
	}
	return s
}

func (s *sim) now() (State, kafka.BrokerID) {
	return s.states[len(s.states)-1], s.leaders[len(s.leaders)-1]
}

// commit applies a controller decision by appending a modified copy of the current state.
func (s *sim) commit(leader kafka.BrokerID, change func(*State)) {
	old, was := s.now()
	next := old
	next.ISR, next.Replicas = slices.Clone(old.ISR), slices.Clone(old.Replicas)
	change(&next)
	if leader != was {
		next.LeaderEpoch++
	}
	if leader != was || !slices.Equal(next.ISR, old.ISR) {
		next.PartitionEpoch++
	}
	s.states, s.leaders = append(s.states, next), append(s.leaders, leader)
	if leader != was && leader != kafka.NoLeader {
		s.checkComplete(s.replicas[leader-1])
	}
}

// checkComplete checks the LeaderCompleteness invariant: an elected replica has every committed record.
func (s *sim) checkComplete(r *replica) {
	if r.recopy != nil {
		return // the replica exposes no log
	}
	if len(r.log) < len(s.committed) || !slices.Equal(r.log[:len(s.committed)], s.committed) {
		s.t.Fatalf("broker %d was elected with log %v, but %v is committed", r.id, r.log, s.committed)
	}
}

// see makes a broker apply a committed state.
func (s *sim) see(r *replica, index int) {
	r.seen = index
	state, leader := s.states[index], s.leaders[index]
	if r.recopy != nil && (r.follower == nil || state.LeaderEpoch > r.follower.Epoch()) {
		r.recopy = new(RepairProgress)
	}
	switch {
	case leader == r.id && r.recopy != nil: // a replica without a log cannot lead
		r.leader, r.follower = nil, nil
	case leader != r.id:
		if r.follower == nil {
			r.follower = NewFollower(state.LeaderEpoch)
		}
		r.leader = nil
		r.follower.Elected(state.LeaderEpoch)
	case r.leader == nil:
		r.follower = nil
		r.begin(state.LeaderEpoch, r.end())
		var e Effects
		r.leader, e = NewLeader(LeaderOptions{
			Self: r.id, LagMaxMs: simLag, State: state, End: r.end(), HighWatermark: r.hw, Proposed: r.journal, NowMs: s.nowMs,
		})
		s.effects(r, e)
	default:
		if state.LeaderEpoch > r.leader.Epoch() {
			r.begin(state.LeaderEpoch, r.end())
		}
		s.step(r, ImageChanged{State: state, NowMs: s.nowMs})
	}
}

func (s *sim) step(r *replica, e Event) { s.effects(r, r.leader.Step(e)) }

func (s *sim) effects(r *replica, e Effects) {
	if e.Propose != nil {
		if e.Propose.Expands() {
			r.journal = e.Propose
		}
		s.proposals = append(s.proposals, proposal{from: r.leader, by: r.id, change: e.Propose})
	}
	if !e.HighWatermarkMoved {
		return
	}
	if hw := r.leader.HighWatermark(); hw < r.hw || hw > r.end() {
		s.t.Fatalf("broker %d moved its high watermark from %d to %d with log end offset %d", r.id, r.hw, hw, r.end())
	}
	r.hw = r.leader.HighWatermark()
	// Check the ConsistentRead invariant: a record below a leader's high watermark never changes, on any broker.
	for i, e := range r.log[:r.hw] {
		switch {
		case i == len(s.committed):
			s.committed = append(s.committed, e)
		case s.committed[i] != e:
			s.t.Fatalf("broker %d exposes %v at offset %d, but %v was committed there", r.id, e, i, s.committed[i])
		}
	}
}

func (s *sim) pick(label string, ok func(*replica) bool) *replica {
	var of []*replica
	for _, r := range s.replicas {
		if ok(r) {
			of = append(of, r)
		}
	}
	if len(of) == 0 {
		s.t.Skip("no matching broker")
	}
	return rapid.SampledFrom(of).Draw(s.t, label)
}

func up(r *replica) bool       { return r.seen >= 0 }
func leading(r *replica) bool  { return up(r) && r.leader != nil }
func followed(r *replica) bool { return up(r) && r.follower != nil }

// Append writes records on any broker that considers itself the leader.
func (s *sim) Append(t *rapid.T) {
	s.t = t
	r := s.pick("leader", leading)
	for range rapid.IntRange(1, 3).Draw(t, "records") {
		s.nextID++
		r.log = append(r.log, entry{s.nextID, r.leader.Epoch()})
	}
	s.step(r, Appended{End: r.end(), NowMs: s.nowMs})
}

// Fetch makes a follower fetch from the leader that it knows, and puts the response in flight.
func (s *sim) Fetch(t *rapid.T) {
	s.t = t
	f := s.pick("follower", followed)
	s.fetch(f, func(maximum int) int { return rapid.IntRange(0, maximum).Draw(t, "records") })
}

func (s *sim) fetch(f *replica, some func(maximum int) int) {
	leader := s.leaders[f.seen]
	ask, ok := f.follower.NextFetch(Position{End: f.end(), HighWatermark: f.hw, LastEpoch: f.lastEpoch()})
	if !ok || leader == kafka.NoLeader || !up(s.replicas[leader-1]) {
		return
	}
	l := s.replicas[leader-1]
	re := reply{to: f.id, from: l.id, brokerEpoch: f.registered, requested: ask}
	re.answer.Diverging = kafka.EpochOffset{Epoch: kafka.NoEpoch}
	switch {
	case l.leader == nil || ask.LeaderEpoch > l.leader.Epoch() || !l.leader.Admits(f.id, f.registered):
		return // NOT_LEADER_OR_FOLLOWER or UNKNOWN_LEADER_EPOCH; the follower retries
	case ask.LeaderEpoch < l.leader.Epoch():
		re.answer.Fenced = true
	case ask.LastEpoch != kafka.NoEpoch:
		end := l.epochEnd(ask.LastEpoch)
		if end.Epoch == kafka.NoEpoch {
			re.answer.OutOfRange, re.answer.LogEnd = true, l.end()
		} else if end.Epoch < ask.LastEpoch || end.Offset < ask.Offset {
			re.answer.Diverging = end
		}
	}
	if a := &re.answer; !a.Fenced && !a.OutOfRange && a.Diverging.Epoch == kafka.NoEpoch {
		if ask.Offset > l.end() {
			a.OutOfRange, a.LogEnd = true, l.end()
		} else {
			n := some(int(l.end() - ask.Offset))
			re.records = slices.Clone(l.log[ask.Offset : int(ask.Offset)+n])
			a.Records, a.HighWatermark, a.LogStart = n > 0, l.hw, 0
			s.step(l, FollowerFetched{ID: f.id, BrokerEpoch: f.registered, Offset: ask.Offset, NowMs: s.nowMs})
		}
	}
	s.replies = append(s.replies, re)
}

// Deliver delivers one fetch response to its follower.
func (s *sim) Deliver(t *rapid.T) {
	s.t = t
	if len(s.replies) == 0 {
		t.Skip("no response in flight")
	}
	s.deliver(rapid.IntRange(0, len(s.replies)-1).Draw(t, "reply"))
}

func (s *sim) deliver(i int) {
	re := s.replies[i]
	s.replies = slices.Delete(s.replies, i, i+1)
	f := s.replicas[re.to-1]
	if !followed(f) || f.registered != re.brokerEpoch {
		return // the follower was killed after it sent the request
	}
	at := Position{End: f.end(), HighWatermark: f.hw, LastEpoch: f.lastEpoch()}
	d, ok := f.follower.HandleResponse(re.requested, re.answer, at, f.epochEnd)
	if !ok {
		return
	}
	if d.Truncate {
		f.truncate(d.To)
	}
	if d.Append {
		for _, e := range re.records {
			if e.epoch > d.UpToEpoch {
				break
			}
			f.begin(e.epoch, f.end())
			f.log = append(f.log, e)
		}
	}
	f.hw = min(max(f.hw, d.HighWatermark), f.end())
	if f.recopy != nil {
		s.advanceRepair(f)
	}
}

// heal ends all faults: every broker is up and sees the latest state, and every message arrives. The logs must then converge, with all records
// committed and all replicas in sync.
func (s *sim) heal(t *rapid.T) {
	s.t, s.replies, s.proposals = t, nil, nil
	for _, r := range s.replicas {
		if state, _ := s.now(); !state.Replicas[r.id-1].Active {
			s.restart(r)
		}
	}
	if _, leader := s.now(); leader != kafka.NoLeader && s.replicas[leader-1].recopy != nil {
		return // the only in-sync replica lost its log while it was down, which requires an operator
	}
	for range 100 {
		for _, r := range s.replicas {
			s.see(r, len(s.states)-1)
			if leading(r) && r.leader.Proposed() != nil {
				s.step(r, s.decide(proposal{from: r.leader, by: r.id, change: r.leader.Proposed()}))
			}
		}
		for _, r := range s.replicas {
			if followed(r) {
				s.fetch(r, func(maximum int) int { return maximum })
			}
		}
		for len(s.replies) > 0 {
			s.deliver(0)
		}
		s.check(t)
		if s.healed() {
			return
		}
	}
	state, leader := s.now()
	for _, r := range s.replicas {
		t.Logf("broker %d: %v, epochs %v, high watermark %d", r.id, r.log, r.starts, r.hw)
	}
	t.Fatalf("replicas did not converge, with leader %d in %+v", leader, state)
}

func (s *sim) healed() bool {
	state, _ := s.now()
	for _, r := range s.replicas {
		if !slices.Equal(r.log, s.replicas[0].log) || !slices.Equal(r.log, s.committed) {
			return false
		}
	}
	return len(state.ISR) == len(s.replicas)
}

// Publish makes a broker apply a later committed state.
func (s *sim) Publish(t *rapid.T) {
	s.t = t
	r := s.pick("broker", func(r *replica) bool { return up(r) && r.seen < len(s.states)-1 })
	s.see(r, rapid.IntRange(r.seen+1, len(s.states)-1).Draw(t, "state"))
}

// Alter delivers a proposal to the controller, or its response to the leader.
func (s *sim) Alter(t *rapid.T) {
	s.t = t
	if len(s.proposals) == 0 {
		t.Skip("nothing is proposed")
	}
	i := rapid.IntRange(0, len(s.proposals)-1).Draw(t, "proposal")
	p := s.proposals[i]
	s.proposals = slices.Delete(s.proposals, i, i+1)
	if p.answer != nil || rapid.IntRange(0, 4).Draw(t, "lost") == 0 {
		a := AlterPartitionResult{Proposal: p.change, Outcome: Failed}
		if p.answer != nil {
			a = *p.answer
		}
		a.NowMs = s.nowMs
		if r := s.replicas[p.by-1]; r.leader == p.from && r.leader != nil {
			s.step(r, a)
		}
		return
	}
	a := s.decide(p)
	p.answer = &a
	s.proposals = append(s.proposals, p)
}

// decide simulates the controller's handling of AlterPartition.
func (s *sim) decide(p proposal) AlterPartitionResult {
	state, leader := s.now()
	a := AlterPartitionResult{Proposal: p.change, Outcome: Superseded}
	if leader != p.by || p.change.LeaderEpoch != state.LeaderEpoch || p.change.PartitionEpoch != state.PartitionEpoch {
		return a
	}
	var isr []kafka.BrokerID
	for _, m := range p.change.ISR {
		r := state.Replicas[m.ID-1]
		if !r.Active || (m.ID != p.by && m.Epoch != kafka.NoBrokerEpoch && m.Epoch != r.Epoch) {
			a.Outcome = Rejected
			return a
		}
		isr = append(isr, m.ID)
	}
	s.commit(leader, func(st *State) { st.ISR = isr })
	state, _ = s.now()
	a.Outcome, a.PartitionEpoch = Accepted, state.PartitionEpoch
	return a
}

// Kill kills a process. The controller fences the broker and elects another leader from the ISR if it can. The broker loses its in-memory state and
// keeps its log.
func (s *sim) Kill(t *rapid.T) {
	s.t = t
	r := s.pick("broker", up)
	r.seen, r.leader, r.follower = -1, nil, nil
	s.fence(r.id)
	if r.hw > 0 {
		r.hw = kafka.Offset(rapid.IntRange(0, int(r.hw)).Draw(t, "checkpoint"))
	}
}

// Resume kills a process and restarts it as the same incarnation before any controller notices. The in-memory state is lost, but the image, the log
// and the journal remain.
func (s *sim) Resume(t *rapid.T) {
	s.t = t
	r := s.pick("broker", up)
	r.leader, r.follower = nil, nil
	if r.hw > 0 {
		r.hw = kafka.Offset(rapid.IntRange(0, int(r.hw)).Draw(t, "checkpoint"))
	}
	s.see(r, r.seen)
}

// MinISR changes min.insync.replicas. Brokers learn of the change from the image.
func (s *sim) MinISR(t *rapid.T) {
	s.t = t
	_, leader := s.now()
	min := rapid.IntRange(1, 3).Draw(t, "min ISR")
	s.commit(leader, func(st *State) { st.MinISR = min })
}

// Fence fences a live broker, which keeps running as a zombie.
func (s *sim) Fence(t *rapid.T) {
	s.t = t
	state, _ := s.now()
	r := s.pick("broker", func(r *replica) bool { return up(r) && state.Replicas[r.id-1].Active })
	s.fence(r.id)
}

func (s *sim) fence(id kafka.BrokerID) {
	state, leader := s.now()
	isr := slices.Clone(state.ISR)
	if slices.Contains(isr, id) && len(isr) > 1 {
		isr = slices.DeleteFunc(isr, func(b kafka.BrokerID) bool { return b == id })
	}
	if leader == id {
		leader = kafka.NoLeader
		for _, b := range isr {
			if b != id && state.Replicas[b-1].Active {
				leader = b
				break
			}
		}
	}
	s.commit(leader, func(st *State) { st.ISR, st.Replicas[id-1].Active = isr, false })
}

// Restart restarts a broker as a new incarnation, or unfences a live one.
func (s *sim) Restart(t *rapid.T) {
	s.t = t
	state, _ := s.now()
	s.restart(s.pick("broker", func(r *replica) bool { return !state.Replicas[r.id-1].Active }))
}

func (s *sim) restart(r *replica) {
	state, leader := s.now()
	down := !up(r)
	if down {
		s.nextBrokerEpoch++
		r.registered = s.nextBrokerEpoch
	}
	if leader == kafka.NoLeader && slices.Contains(state.ISR, r.id) {
		leader = r.id
	}
	s.commit(leader, func(st *State) { st.Replicas[r.id-1] = Replica{ID: r.id, Epoch: r.registered, Active: true} })
	if down {
		s.see(r, len(s.states)-1)
	}
}

// Wait advances time and makes the leaders check for lagging followers.
func (s *sim) Wait(t *rapid.T) {
	s.t = t
	s.nowMs += int64(rapid.IntRange(1, simLag).Draw(t, "ms"))
	for _, r := range s.replicas {
		if leading(r) {
			s.step(r, Tick{NowMs: s.nowMs})
		}
	}
}

// check runs after each action. It checks the LogMatching invariant and that the cores agree with the logs.
func (s *sim) check(t *rapid.T) {
	for i, a := range s.replicas {
		for _, b := range s.replicas[i+1:] {
			same := true
			for o := min(len(a.log), len(b.log)) - 1; o >= 0; o-- {
				if a.log[o].epoch == b.log[o].epoch {
					same = slices.Equal(a.log[:o+1], b.log[:o+1])
					break
				}
			}
			if !same {
				t.Fatalf("the logs of brokers %d and %d differ below an offset at which they have the same epoch: %v and %v", a.id, b.id, a.log, b.log)
			}
		}
		if a.leader != nil && (a.leader.End() != a.end() || a.leader.HighWatermark() > a.end()) {
			t.Fatalf("leader %d: %s", a.id, fmt.Sprint(a.leader.End(), a.end()))
		}
	}
}

func TestReplicasKeepCommittedRecords(t *testing.T) {
	maximum, moved, repaired := 0, 0, 0
	rapid.Check(t, func(t *rapid.T) {
		s := newSim(t)
		t.Repeat(map[string]func(*rapid.T){
			"": s.check, "append": s.Append, "fetch": s.Fetch, "fetch again": s.Fetch, "deliver": s.Deliver, "deliver again": s.Deliver,
			"publish": s.Publish, "publish again": s.Publish, "alter": s.Alter, "kill": s.Kill, "resume": s.Resume, "min ISR": s.MinISR,
			"fence": s.Fence, "restart": s.Restart, "restart again": s.Restart, "wait": s.Wait,
			"damage": s.Damage, "copy": s.Copy, "exchange": s.Exchange,
		})
		s.heal(t)
		maximum, repaired = max(maximum, len(s.committed)), repaired+s.repaired
		if len(s.committed) > 0 && s.leaders[len(s.leaders)-1] != s.leaders[0] {
			moved++
		}
	})
	if (maximum < 5 || moved == 0 || repaired == 0) && !testing.Short() { // With -short, rapid runs too few cases for this coverage.
		t.Fatalf("simulation is too weak: at most %d records were committed, %d runs changed the leader and %d logs were repaired", maximum,
			moved, repaired)
	}
}
