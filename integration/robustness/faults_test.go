package robustness

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
)

// share is how often a fault happens for KVORUM_ROUNDS=200: in a full run. Other numbers
// of rounds have their share, and at least one of each.
type share struct {
	full int
	do   func(*testbed)
}

var faultShare = []share{
	{300, (*testbed).killOne},
	{50, (*testbed).killAll},
	{100, (*testbed).pause},
	{20, (*testbed).cutOneWay},
	{20, (*testbed).cutToRing},
	{20, (*testbed).isolate},
}

// TestSix lets every kind of fault happen to three controllers and three brokers under
// idempotent producers and a consumer group, in a drawn order, and checks that nothing
// acknowledged is lost, doubled or out of order, that no committed offset goes back and
// that the replicas are equal at the end. 85 s for KVORUM_ROUNDS=20.
func TestSix(t *testing.T) { startSix(t).play(number(t, "KVORUM_ROUNDS", 2)) }

// play lets the faults of so many rounds happen, and more of them, and checks what is left.
func (s *testbed) play(rounds int, more ...share) {
	s.t.Helper()
	var plan []func(*testbed)
	for _, f := range slices.Concat(faultShare, more) {
		plan = append(plan, slices.Repeat([]func(*testbed){f.do}, max(1, f.full*rounds/200))...)
	}
	s.random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	for _, fault := range plan {
		time.Sleep(s.upTo(150 * time.Millisecond)) // so that each fault meets another moment
		fault(s)
	}
	s.validate()
}

// longest is how long a pause or a partition lasts at most: longer than a session.
// KVORUM_LONGEST says otherwise, in seconds.
func (s *testbed) longest() time.Duration {
	return time.Duration(number(s.t, "KVORUM_LONGEST", 3)) * time.Second
}

func (s *testbed) upTo(d time.Duration) time.Duration {
	return time.Duration(s.random.Int64N(int64(d)))
}

func (s *testbed) any() cluster.Server { return s.nodes[s.random.IntN(len(s.nodes))] }

// killOne kills a node and starts it again a moment later.
func (s *testbed) killOne() {
	n, away := s.any(), s.upTo(600*time.Millisecond)
	s.tell("kill", n.String(), func() {
		n.Kill()
		time.Sleep(away)
		n.Start(s.t)
		n.WaitReady(s.ctx, s.t)
	})
}

// killAll kills all nodes and starts them in any order.
func (s *testbed) killAll() {
	order := s.random.Perm(len(s.nodes))
	s.tell("kill all", fmt.Sprintf("all, started in the order %v", order), func() {
		for _, i := range order {
			s.nodes[i].Kill()
		}
		for _, i := range order {
			s.nodes[i].Start(s.t)
		}
		for _, i := range order {
			s.nodes[i].WaitReady(s.ctx, s.t)
		}
	})
}

// pause stops a node's threads for a while.
func (s *testbed) pause() {
	n, length := s.any(), s.upTo(s.longest())
	s.tell("pause", n.String(), func() {
		n.Pause()
		time.Sleep(length)
		n.Resume()
	})
}

// cutOneWay drops what one node sends to another.
func (s *testbed) cutOneWay() {
	pair := s.random.Perm(len(s.nodes))[:2]
	s.partition("one way", fmt.Sprintf("from %s to %s", s.nodes[pair[0]], s.nodes[pair[1]]), func() { s.network.Cut(pair[0], pair[1]) })
}

// cutToRing lets each node talk to two others only. A ring of three has no cuts, so three nodes form a chain.
func (s *testbed) cutToRing() {
	ring := s.random.Perm(len(s.nodes))
	var names []string
	for _, i := range ring {
		names = append(names, s.nodes[i].String())
	}
	s.partition("ring", strings.Join(names, ", "), func() {
		size := max(4, len(ring))
		for i := range ring {
			for j := range ring {
				if far := (i - j + size) % size; far > 1 && far < size-1 {
					s.network.Cut(ring[i], ring[j])
				}
			}
		}
	})
}

// isolate cuts a node off from all others and from the clients.
func (s *testbed) isolate() {
	n := s.random.IntN(len(s.nodes))
	s.partition("isolate", s.nodes[n].String(), func() {
		for other := network.Outside; other < len(s.nodes); other++ {
			if other != n {
				s.network.Cut(n, other)
				s.network.Cut(other, n)
			}
		}
	})
}

func (s *testbed) partition(kind, what string, cut func()) {
	length := time.Second + s.upTo(s.longest()-time.Second)
	s.tell(kind, what, func() {
		cut()
		time.Sleep(length)
		s.network.Heal()
	})
}

// TestRollingRestart stops and starts each of six nodes in order under load: no client
// is told an error. 5 s.
func TestRollingRestart(t *testing.T) { startSix(t).roll() }

func (s *testbed) roll() {
	t := s.t
	for range max(1, number(t, "KVORUM_ROUNDS", 1)/20) {
		for _, n := range s.nodes {
			s.awaitInSync()
			s.tell("restart", n.String(), func() {
				n.Stop(t)
				n.Start(t)
				n.WaitReady(s.ctx, t)
			})
		}
	}
	s.validate()
	for _, e := range s.load.refused.errors {
		t.Error(e)
	}
}
