package raft

import (
	"context"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// pacedRaft is raft's clock in simulated time: dragonboat's beats, and a pacer's ticks.
type pacedRaft struct {
	pacer
	now, look, beat time.Time
	looks           int
	ticks           uint64 // since the count was set to 0
}

// paced begins with a beat after part of its time.
func paced(t Timing, part time.Duration) *pacedRaft {
	now := time.Unix(1000, 0)
	return &pacedRaft{pacer: pacer{Timing: t}, now: now, look: now, beat: now.Add(part)}
}

// until goes on to a time, with what the clock sees meanwhile.
func (r *pacedRaft) until(end time.Time, o outlook) {
	for {
		next := r.look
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
		r.look = r.now.Add(rest)
	}
}

// timings are those of the documentation, of tests, and the ends of what can be configured.
var timings = []Timing{
	{RTT: 10 * time.Millisecond, Election: 30, Heartbeat: 10},
	{RTT: 10 * time.Millisecond, Election: 30, Heartbeat: 3},
	{RTT: 10 * time.Millisecond, Election: 20, Heartbeat: 2},
	{RTT: time.Millisecond, Election: 5, Heartbeat: 1},
	{RTT: time.Second, Election: 1000, Heartbeat: 200},
}

// While the leader is heard raft gets the beats and nothing else. When it falls silent raft
// knows, before any election can be due, how many ticks that has been; and it never counts
// faster than time goes by.
func TestRaftKnowsEachSilence(t *testing.T) {
	for _, timing := range timings {
		for part := time.Duration(0); part < timing.beat(); part += max(timing.beat()/7, 1) {
			t.Run(fmt.Sprintf("%+v after %v", timing, part), func(t *testing.T) {
				heartbeat := time.Duration(timing.Heartbeat) * timing.RTT
				r := paced(timing, part)
				heard := r.now
				for range 100 {
					heard = heard.Add(heartbeat)
					r.until(heard, outlook{heard: heard.Add(-heartbeat)})
				}
				beats := uint64(100*heartbeat/timing.beat()) + 1
				if r.ticks > beats || r.looks > 101 {
					t.Errorf("in 100 heartbeats raft got %d ticks, and the clock looked %d times", r.ticks, r.looks)
				}
				r.ticks = 0
				for passed := uint64(1); passed <= 3*timing.Election; passed++ {
					r.until(heard.Add(time.Duration(passed)*timing.RTT), outlook{heard: heard})
					if r.ticks > passed+1 {
						t.Fatalf("%d ticks after the last word raft counts %d", passed, r.ticks)
					}
					if passed >= timing.Election && r.ticks+2 < passed {
						t.Fatalf("%d ticks after the last word raft counts only %d", passed, r.ticks)
					}
				}
			})
		}
	}
}

// Without a leader raft has all its ticks from the first moment on.
func TestRaftTicksWithoutALeader(t *testing.T) {
	for _, timing := range timings {
		r := paced(timing, 0)
		r.until(r.now.Add(time.Duration(10*timing.Election)*timing.RTT), outlook{})
		if got, want := r.ticks, 10*timing.Election; got+2 < want || got > want+2 {
			t.Errorf("%+v: raft counts %d of %d ticks", timing, got, want)
		}
	}
}

// A process that did not run for a while does not take that for a silence of the others, but
// not again and again.
func TestPausesAreNoSilence(t *testing.T) {
	timing := timings[0]
	r := paced(timing, 0)
	heard := r.now
	r.until(heard.Add(timing.RTT), outlook{heard: heard})
	late := heard.Add(time.Hour)
	if ticks, rest := r.next(late, outlook{heard: heard}); ticks != 0 || rest != timing.patience() {
		t.Errorf("after a pause raft gets %d ticks, and the clock looks again after %v", ticks, rest)
	}
	if ticks, _ := r.next(late.Add(time.Hour), outlook{heard: heard}); ticks == 0 {
		t.Error("after two pauses raft still does not know that nobody is heard")
	}
}

// Dragonboat loses a beat whenever its process is late for one, so that no other clock tells their number. A tick
// with a larger one ends the requests that are under way, and one with a smaller one those that begin next.
func TestTicksCarryTheNumberOfTheBeats(t *testing.T) {
	t.Parallel()
	started := time.Now()
	lone := startCluster(t, 1).nodes[0].host // it has no ticks but the beats
	const least = 5
	for deadline := started.Add(patience); beatOfRequests(t, lone) < least; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("dragonboat does not count its beats")
		}
	}
	// This clock has no leader, and has not seen when the beats began or how many were lost.
	hints := make(chan uint64, 1)
	h := &Host{cfg: lone.cfg, node: lone.node, leads: newLeadership(lone.id, nil, &fitness{})}
	h.leads.now.Store(&Leadership{Leader: kafka.NoNode})
	h.factory = &transportFactory{created: &transport{messages: func(b raftpb.MessageBatch) {
		select {
		case hints <- b.Requests[0].Hint:
		default:
		}
	}}}
	ctx, stop := context.WithCancel(t.Context())
	h.wait.Go(func() { h.keepTime(ctx) })
	hint := <-hints
	stop()
	h.wait.Wait()
	if most := uint64(time.Since(started) / lone.cfg.Timing.beat()); hint < least || hint > most {
		t.Errorf("a tick says beat %d, and there were %d to %d", hint, least, most)
	}
}

// beatOfRequests is the beat from which dragonboat reckons the timeout of a new request, 0 if it takes none.
func beatOfRequests(t *testing.T, h *Host) uint64 {
	t.Helper()
	const beats = 100
	request, err := h.node.ReadIndex(ShardID, beats*h.cfg.Timing.beat())
	if err != nil {
		return 0
	}
	return reflect.ValueOf(request).Elem().FieldByName("deadline").Uint() - beats
}

// When the leader's process has ended, the first of those that are left stands for election at once,
// whatever timeout raft has drawn, and each other one a moment later, if there is no leader by then.
func TestAnEndedLeaderIsFollowedInTurn(t *testing.T) {
	timing := timings[0]
	longest := 2*timing.Election - 1 // timeout that raft draws
	for before := range 3 {
		r := paced(timing, timing.beat()/2)
		heard := r.now
		r.until(heard.Add(timing.RTT), outlook{heard: heard})
		ticks, rest := r.next(r.now, outlook{heard: heard, orphaned: true, before: before})
		if ticks < timing.Election || (ticks >= longest) != (before == 0) {
			t.Errorf("%d others come before: raft gets %d ticks at first", before, ticks)
		}
		if before == 0 {
			continue
		}
		if want := time.Duration(before*turn) * stride; rest != want {
			t.Errorf("%d others come before: its turn is after %v instead of %v", before, rest, want)
		}
		elected := *r
		if more, _ := elected.next(r.now.Add(rest), outlook{heard: r.now.Add(rest / 2)}); more > 0 {
			t.Errorf("%d others come before, and one was elected: raft gets %d ticks more", before, more)
		}
		if more, _ := r.next(r.now.Add(rest), outlook{}); ticks+more < longest {
			t.Errorf("%d others come before: in its turn raft has got only %d ticks", before, ticks+more)
		}
	}
}

// When nobody is elected at once after the leader's process has ended, two more election timeouts are
// over soon. Whoever is woken in between gives no ticks for it.
func TestAnEndedLeaderIsMissedAtOnce(t *testing.T) {
	timing := timings[0]
	r := paced(timing, timing.beat()/2)
	heard := r.now
	r.until(heard.Add(timing.RTT), outlook{heard: heard})
	ticks, rest := r.next(r.now, outlook{heard: heard, orphaned: true})
	if ticks != 2*timing.Election-1 || rest != stride {
		t.Errorf("raft gets %d ticks, and more after %v", ticks, rest)
	}
	if ticks, left := r.next(r.now.Add(rest/3), outlook{heard: heard}); ticks != 0 || left != rest-rest/3 {
		t.Errorf("the clock was woken and gives %d ticks, and more after %v", ticks, left)
	}
	r.ticks, r.look = 0, r.now.Add(rest)
	r.until(r.now.Add(time.Duration(timing.Election)*stride), outlook{heard: heard})
	if r.ticks+1 < timing.Election {
		t.Errorf("after %v raft has got only %d ticks more", time.Duration(timing.Election)*stride, r.ticks)
	}
	r.until(r.now.Add(time.Minute), outlook{})
	r.ticks = 0
	r.until(r.now.Add(time.Second), outlook{})
	if want := uint64(time.Second / timing.RTT); r.ticks > want+2 {
		t.Errorf("a minute later raft still gets %d ticks a second in the place of %d", r.ticks, want)
	}
}

// A leader needs as many others as make a majority with it, and only what they say in its term
// counts.
func TestWhomAControllerNeeds(t *testing.T) {
	now := time.Unix(1000, 0)
	var members []Replica
	for i := range 5 {
		members = append(members, Replica{NodeID: kafka.NodeID(i + 1), DirectoryID: testDirectory(i + 1), Instance: 1})
	}
	h := &Host{self: members[0], leads: newLeadership(members[0].ID(), nil, &fitness{})}
	h.members.Store(&members)
	say := func(from int, kind raftpb.MessageType, term uint64, at time.Duration) {
		h.leads.pulse.hear(members[from].ID(), []raftpb.Message{{Type: kind, Term: term}}, now.Add(at))
	}
	say(1, raftpb.HeartbeatResp, 7, 3)
	say(2, raftpb.ReplicateResp, 7, 1)
	say(3, raftpb.HeartbeatResp, 6, 5)
	say(4, raftpb.RequestVoteResp, 7, 6)
	for _, test := range []struct {
		leads   Leadership
		members int
		want    outlook
	}{
		{Leadership{Term: 7, Self: true, Leader: 1}, 5, outlook{heard: now.Add(1)}},
		{Leadership{Term: 7, Self: true, Leader: 1}, 3, outlook{heard: now.Add(3)}},
		{Leadership{Term: 7, Self: true, Leader: 1}, 1, outlook{alone: true}},
		{Leadership{Term: 8, Self: true, Leader: 1}, 5, outlook{}},
		{Leadership{Term: 7, Leader: 2}, 5, outlook{heard: now.Add(3)}},
		{Leadership{Term: 7, Leader: 5}, 5, outlook{}},
		{Leadership{Term: 7, Leader: kafka.NoNode}, 5, outlook{}},
	} {
		some := members[:test.members]
		h.members.Store(&some)
		h.leads.now.Store(&test.leads)
		if got := h.look(now); got != test.want {
			t.Errorf("%d members, %+v: %+v instead of %+v", test.members, test.leads, got, test.want)
		}
	}
}

// Who led until a moment ago has proposals that raft is to give up. If it did not look at anything else
// meanwhile, the next leader's death would go unnoticed for an election timeout, and it would give nobody its vote.
func TestTheDeathOfTheNextLeaderIsNoticed(t *testing.T) {
	members := []Replica{{NodeID: 1, Instance: 1}, {NodeID: 2, Instance: 2}, {NodeID: 3, Instance: 3}}
	h := &Host{self: members[2], fit: &fitness{}}
	h.leads = newLeadership(members[2].ID(), nil, h.fit)
	h.members.Store(&members)
	h.leads.now.Store(&Leadership{Term: 7, Leader: 1})
	h.leads.pulse.hurry(time.Minute)
	if o := h.look(time.Now()); o.orphaned {
		t.Errorf("the leader lives, and the clock sees %+v", o)
	}
	h.leads.pulse.orphan(7)
	if o := h.look(time.Now()); !o.orphaned || o.before != 1 {
		t.Errorf("the leader's process has ended, and the clock sees %+v", o)
	}
}

// When a leader dies that has left nobody who has read the log, the next one leads as soon as one has.
func TestWhoHasReadTheLogStandsForElection(t *testing.T) {
	members := []Replica{{NodeID: 1, Instance: 1}, {NodeID: 2, Instance: 1}, {NodeID: 3, Instance: 1}}
	for leader, want := range map[kafka.NodeID]bool{kafka.NoNode: true, 2: false} {
		h := &Host{self: members[0], fit: &fitness{}}
		h.leads = newLeadership(members[0].ID(), nil, h.fit)
		h.members.Store(&members)
		h.leads.now.Store(&Leadership{Term: 7, Leader: leader})
		h.fit.led.Store(true)
		h.Behind(true)
		if h.look(time.Now()).orphaned {
			t.Errorf("node %d leads, and this one stands for election while it is behind", leader)
		}
		h.Behind(false)
		if first, again := h.look(time.Now()).orphaned, h.look(time.Now()).orphaned; first != want || again {
			t.Errorf("node %d leads, and this one stands for election: %t, and again: %t", leader, first, again)
		}
	}
}

// The others elect a new leader when the old one's process has ended, long before an election
// timeout is over: that takes minutes here.
func TestAnEndedLeaderIsFollowedAtOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.Timing = Timing{RTT: time.Second, Election: 300, Heartbeat: 1}
	}
	c.start()
	first := c.nodes[0].host
	for deadline := time.Now().Add(patience); !first.leads.now.Load().Self; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("a controller that is told to lead does not")
		}
		first.deliver([]raftpb.Message{{Type: raftpb.TimeoutNow}})
	}
	n, claim := c.lead()
	c.write(n, claim, 3, 100)
	c.caughtUp(n.store.EndOffset())
	n.stop()
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() { // it closes its connections before its port: whoever looked too early looks again
		defer close(ended)
		for {
			for _, other := range c.nodes {
				if other != n {
					wake(other.host.bereft)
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
