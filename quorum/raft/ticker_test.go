package raft

import (
	"context"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/unstable"
)

// pacedRaft simulates Raft's logical clock, which consists of dragonboat's beats and a pacer's ticks.
type pacedRaft struct {
	pacer
	now, sample, beat time.Time
	looks             int
	ticks             uint64 // since the last reset to 0
}

// paced returns a simulated clock whose first beat occurs after part.
func paced(t Timing, part time.Duration) *pacedRaft {
	now := time.Unix(1000, 0)
	return &pacedRaft{pacer: pacer{Timing: t}, now: now, sample: now, beat: now.Add(part)}
}

// until advances the simulation to end, using o as the ticker's input.
func (r *pacedRaft) until(end time.Time, o tickInput) {
	for {
		next := r.sample
		if r.beat.Before(next) {
			next = r.beat
		}
		if next.After(end) {
			r.now = end
			return
		}
		r.now = next
		if next.Equal(r.beat) {
			r.ticks++
			r.beat = r.beat.Add(r.Timing.beat())
			continue
		}
		ticks, rest := r.next(r.now, o)
		r.looks++
		r.ticks += ticks
		r.sample = r.now.Add(rest)
	}
}

// timings covers the documented timing, the timings used in tests, and the extremes of the valid range.
var timings = []Timing{
	{RTT: 10 * time.Millisecond, Election: 30, Heartbeat: 10},
	{RTT: 10 * time.Millisecond, Election: 30, Heartbeat: 3},
	{RTT: 10 * time.Millisecond, Election: 20, Heartbeat: 2},
	{RTT: time.Millisecond, Election: 5, Heartbeat: 1},
	{RTT: time.Second, Election: 1000, Heartbeat: 200},
}

// While the leader is in contact, Raft receives only the beats. If the leader goes silent, Raft receives all ticks for the silence before an election
// can be due. The logical clock never runs faster than real time.
func TestTicksCoverLeaderSilence(t *testing.T) {
	for _, timing := range timings {
		for part := time.Duration(0); part < timing.beat(); part += max(timing.beat()/7, 1) {
			t.Run(fmt.Sprintf("%+v after %v", timing, part), func(t *testing.T) {
				heartbeat := time.Duration(timing.Heartbeat) * timing.RTT
				r := paced(timing, part)
				lastContact := r.now
				for range 100 {
					lastContact = lastContact.Add(heartbeat)
					r.until(lastContact, tickInput{lastContact: lastContact.Add(-heartbeat)})
				}
				beats := uint64(100*heartbeat/timing.beat()) + 1
				if r.ticks > beats || r.looks > 101 {
					t.Errorf("in 100 heartbeats, Raft got %d ticks and the ticker woke %d times", r.ticks, r.looks)
				}
				r.ticks = 0
				for passed := uint64(1); passed <= 3*timing.Election; passed++ {
					r.until(lastContact.Add(time.Duration(passed)*timing.RTT), tickInput{lastContact: lastContact})
					if r.ticks > passed+1 {
						t.Fatalf("%d ticks after the last contact, Raft has counted %d", passed, r.ticks)
					}
					if passed >= timing.Election && r.ticks+2 < passed {
						t.Fatalf("%d ticks after the last contact, Raft has counted only %d", passed, r.ticks)
					}
				}
			})
		}
	}
}

// Without a leader, Raft receives ticks at the full rate from the start.
func TestRaftTicksWithoutALeader(t *testing.T) {
	for _, timing := range timings {
		r := paced(timing, 0)
		r.until(r.now.Add(time.Duration(10*timing.Election)*timing.RTT), tickInput{})
		if got, want := r.ticks, 10*timing.Election; got+2 < want || got > want+2 {
			t.Errorf("%+v: got %d ticks, want %d", timing, got, want)
		}
	}
}

// A paused process does not mistake its pause for silence from its peers, but this allowance is made only once.
func TestOwnPauseIsNotPeerSilence(t *testing.T) {
	timing := timings[0]
	r := paced(timing, 0)
	lastContact := r.now
	r.until(lastContact.Add(timing.RTT), tickInput{lastContact: lastContact})
	late := lastContact.Add(time.Hour)
	if ticks, rest := r.next(late, tickInput{lastContact: lastContact}); ticks != 0 || rest != timing.silenceThreshold() {
		t.Errorf("after a pause: got %d ticks and next wakeup in %v", ticks, rest)
	}
	if ticks, _ := r.next(late.Add(time.Hour), tickInput{lastContact: lastContact}); ticks == 0 {
		t.Error("after two pauses without contact, Raft still got no ticks")
	}
}

// Dragonboat skips a beat whenever its process runs late, so the beat number cannot be derived from another clock. A tick with a larger number times
// out the requests in flight, and a tick with a smaller number times out the next requests.
func TestTicksCarryTheNumberOfTheBeats(t *testing.T) {
	t.Parallel()
	started := time.Now()
	lone := startCluster(t, 1).nodes[0].host // a sole voter gets no ticks other than the beats
	const least = 5
	for deadline := started.Add(testTimeout); beatOfRequests(t, lone) < least; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("dragonboat does not count its beats")
		}
	}
	// This ticker has no leader, and does not know when the beats started or how many were skipped.
	hints := make(chan uint64, 1)
	h := &Host{cfg: lone.cfg, node: lone.node, leads: newLeadership(lone.id, nil, &eligibility{})}
	h.leads.now.Store(&Leadership{Leader: kafka.NoNode})
	var err error
	h.injector, err = unstable.NewInjector(lone.node, lone.id, func(b raftpb.MessageBatch) {
		select {
		case hints <- b.Requests[0].Hint:
		default:
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	h.wait.Go(func() { h.runTicker(ctx) })
	hint := <-hints
	stop()
	h.wait.Wait()
	if maximum := uint64(time.Since(started) / lone.cfg.Timing.beat()); hint < least || hint > maximum {
		t.Errorf("a tick carries beat %d, want %d to %d", hint, least, maximum)
	}
}

// beatOfRequests returns the beat from which dragonboat computes the timeout of a new request, or 0 if it rejects the request.
func beatOfRequests(t *testing.T, h *Host) uint64 {
	t.Helper()
	const beats = 100
	request, err := h.node.ReadIndex(membership.ShardID, beats*h.cfg.Timing.beat())
	if err != nil {
		return 0
	}
	return reflect.ValueOf(request).Elem().FieldByName("deadline").Uint() - beats
}

// After the leader's process exits, the first remaining controller starts an election immediately, regardless of its randomized timeout. Each other
// controller follows shortly afterward if there is still no leader.
func TestStaggeredElectionsAfterLeaderExit(t *testing.T) {
	timing := timings[0]
	longest := 2*timing.Election - 1 // the maximum randomized election timeout
	for rank := range 3 {
		r := paced(timing, timing.beat()/2)
		lastContact := r.now
		r.until(lastContact.Add(timing.RTT), tickInput{lastContact: lastContact})
		ticks, rest := r.next(r.now, tickInput{lastContact: lastContact, leaderLost: true, rank: rank})
		if ticks < timing.Election || (ticks >= longest) != (rank == 0) {
			t.Errorf("rank %d: got %d initial ticks", rank, ticks)
		}
		if rank == 0 {
			continue
		}
		if want := time.Duration(rank*staggerTicks) * fastTick; rest != want {
			t.Errorf("rank %d: got a delay of %v, want %v", rank, rest, want)
		}
		elected := *r
		if more, _ := elected.next(r.now.Add(rest), tickInput{lastContact: r.now.Add(rest / 2)}); more > 0 {
			t.Errorf("rank %d: got %d more ticks after another controller was elected", rank, more)
		}
		if more, _ := r.next(r.now.Add(rest), tickInput{}); ticks+more < longest {
			t.Errorf("rank %d: got only %d ticks by its turn", rank, ticks+more)
		}
	}
}

// If no leader is elected right after the leader's process exits, two more election timeouts elapse quickly. A wakeup between ticks generates no
// extra ticks.
func TestFastTicksAfterLeaderExit(t *testing.T) {
	timing := timings[0]
	r := paced(timing, timing.beat()/2)
	lastContact := r.now
	r.until(lastContact.Add(timing.RTT), tickInput{lastContact: lastContact})
	ticks, rest := r.next(r.now, tickInput{lastContact: lastContact, leaderLost: true})
	if ticks != 2*timing.Election-1 || rest != fastTick {
		t.Errorf("got %d ticks and next wakeup in %v", ticks, rest)
	}
	if ticks, left := r.next(r.now.Add(rest/3), tickInput{lastContact: lastContact}); ticks != 0 || left != rest-rest/3 {
		t.Errorf("early wakeup: got %d ticks and next wakeup in %v", ticks, left)
	}
	r.ticks, r.sample = 0, r.now.Add(rest)
	r.until(r.now.Add(time.Duration(timing.Election)*fastTick), tickInput{lastContact: lastContact})
	if r.ticks+1 < timing.Election {
		t.Errorf("after %v, Raft got only %d more ticks", time.Duration(timing.Election)*fastTick, r.ticks)
	}
	r.until(r.now.Add(time.Minute), tickInput{})
	r.ticks = 0
	r.until(r.now.Add(time.Second), tickInput{})
	if want := uint64(time.Second / timing.RTT); r.ticks > want+2 {
		t.Errorf("a minute later, Raft still gets %d ticks per second, want %d", r.ticks, want)
	}
}

// A leader needs contact with enough followers to form a majority, and only messages in its term count.
func TestTickInputTracksRequiredPeers(t *testing.T) {
	now := time.Unix(1000, 0)
	var members []Replica
	for i := range 5 {
		members = append(members, Replica{NodeID: kafka.NodeID(i + 1), DirectoryID: testDirectory(i + 1), Instance: 1})
	}
	h := &Host{self: members[0], leads: newLeadership(members[0].ID(), nil, &eligibility{})}
	h.members.Store(&members)
	say := func(from int, kind raftpb.MessageType, term uint64, at time.Duration) {
		h.leads.tickState.recordMessages(members[from].ID(), []raftpb.Message{{Type: kind, Term: term}}, now.Add(at))
	}
	say(1, raftpb.HeartbeatResp, 7, 3)
	say(2, raftpb.ReplicateResp, 7, 1)
	say(3, raftpb.HeartbeatResp, 6, 5)
	say(4, raftpb.RequestVoteResp, 7, 6)
	for _, test := range []struct {
		leads   Leadership
		members int
		want    tickInput
	}{
		{Leadership{Term: 7, Self: true, Leader: 1}, 5, tickInput{lastContact: now.Add(1)}},
		{Leadership{Term: 7, Self: true, Leader: 1}, 3, tickInput{lastContact: now.Add(3)}},
		{Leadership{Term: 7, Self: true, Leader: 1}, 1, tickInput{alone: true}},
		{Leadership{Term: 8, Self: true, Leader: 1}, 5, tickInput{}},
		{Leadership{Term: 7, Leader: 2}, 5, tickInput{lastContact: now.Add(3)}},
		{Leadership{Term: 7, Leader: 5}, 5, tickInput{}},
		{Leadership{Term: 7, Leader: kafka.NoNode}, 5, tickInput{leaderlessTerm: 7}},
	} {
		some := members[:test.members]
		h.members.Store(&some)
		h.leads.now.Store(&test.leads)
		if got := h.sample(now); got != test.want {
			t.Errorf("%d members, %+v: got %+v, want %+v", test.members, test.leads, got, test.want)
		}
	}
}

// A former leader runs at the full tick rate while Raft times out its proposals. It must still notice if the next leader exits during that time.
// Otherwise it would withhold its vote for an entire election timeout.
func TestLeaderExitDuringFullRateTicks(t *testing.T) {
	members := []Replica{{NodeID: 1, Instance: 1}, {NodeID: 2, Instance: 2}, {NodeID: 3, Instance: 3}}
	h := &Host{self: members[2], elig: &eligibility{}}
	h.leads = newLeadership(members[2].ID(), nil, h.elig)
	h.members.Store(&members)
	h.leads.now.Store(&Leadership{Term: 7, Leader: 1})
	h.leads.tickState.fullRateFor(time.Minute)
	if o := h.sample(time.Now()); o.leaderLost {
		t.Errorf("with a live leader: got %+v", o)
	}
	h.leads.tickState.leaderFailed(7)
	if o := h.sample(time.Now()); !o.leaderLost || o.rank != 1 {
		t.Errorf("after the leader exited: got %+v", o)
	}
}

// If the leader dies while all other controllers are replaying their logs, the first one to finish starts an election.
func TestCampaignAfterLogReplay(t *testing.T) {
	members := []Replica{{NodeID: 1, Instance: 1}, {NodeID: 2, Instance: 1}, {NodeID: 3, Instance: 1}}
	for leader, want := range map[kafka.NodeID]bool{kafka.NoNode: true, 2: false} {
		h := &Host{self: members[0], elig: &eligibility{}}
		h.leads = newLeadership(members[0].ID(), nil, h.elig)
		h.members.Store(&members)
		h.leads.now.Store(&Leadership{Term: 7, Leader: leader})
		h.elig.sawLeader.Store(true)
		h.Behind(true)
		if h.sample(time.Now()).leaderLost {
			t.Errorf("leader %d: an election started while the controller was behind", leader)
		}
		h.Behind(false)
		if first, again := h.sample(time.Now()).leaderLost, h.sample(time.Now()).leaderLost; first != want || again {
			t.Errorf("leader %d: election requested: %t, and again: %t", leader, first, again)
		}
	}
}

// After the leader's process exits, the others elect a new leader long before the election timeout, which is minutes in this test.
func TestFastFailoverAfterLeaderExit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.Timing = Timing{RTT: time.Second, Election: 300, Heartbeat: 1}
	}
	c.start()
	first := c.nodes[0].host
	for deadline := time.Now().Add(testTimeout); !first.leads.now.Load().Self; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the controller did not become leader after TimeoutNow")
		}
		first.injector.Campaign()
	}
	n, claim := c.lead()
	c.write(n, claim, 3, 100)
	c.caughtUp(n.store.EndOffset())
	n.stop()
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() { // the leader closes its connections before its listener, so repeat the check
		defer close(ended)
		for {
			for _, other := range c.nodes {
				if other != n {
					wake(other.host.leaderDisconnected)
				}
			}
			select {
			case <-stop:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	next, claim := c.lead()
	close(stop)
	<-ended
	c.write(next, claim, 3, 100)
}

// beat returns the interval between dragonboat's own ticks.
func (t Timing) beat() time.Duration { return time.Duration(t.perBeat()) * t.RTT }
