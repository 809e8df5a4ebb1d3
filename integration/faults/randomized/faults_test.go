package randomized

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
	"kvorum/internal/testtier"
)

// weightedFault is a fault and the number of times it occurs in a full run (KVORUM_ROUNDS=200). Other runs scale the number, but include each fault
// at least once.
type weightedFault struct {
	full int
	do   func(*testbed)
}

var faultMix = []weightedFault{
	{300, (*testbed).killOne},
	{50, (*testbed).killAll},
	{100, (*testbed).pause},
	{20, (*testbed).cutOneWay},
	{20, (*testbed).cutToRing},
	{20, (*testbed).isolate},
}

// TestRandomFaults injects every kind of fault, in random order, into three controllers and three brokers under idempotent producers and a consumer group. It
// checks that no acknowledged record is lost, duplicated or reordered, that no committed offset moves backward, and that the replicas end up
// identical. It takes 85 s for KVORUM_ROUNDS=20.
func TestRandomFaults(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestReferenceFaults runs for every change.
	startDefaultTestbed(t).play(number(t, "KVORUM_ROUNDS", 2))
}

// play injects the faults for the given number of rounds, including the additional faults in more, and validates the result.
func (s *testbed) play(rounds int, more ...weightedFault) {
	s.t.Helper()
	var plan []func(*testbed)
	for _, f := range slices.Concat(faultMix, more) {
		plan = append(plan, slices.Repeat([]func(*testbed){f.do}, max(1, f.full*rounds/200))...)
	}
	s.random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	for _, fault := range plan {
		time.Sleep(s.upTo(150 * time.Millisecond)) // Vary the timing of the faults.
		fault(s)
	}
	s.validate()
}

// longest returns the maximum duration of a pause or a network partition, which exceeds the session timeout. KVORUM_LONGEST overrides it, in seconds.
func (s *testbed) longest() time.Duration {
	return time.Duration(number(s.t, "KVORUM_LONGEST", 3)) * time.Second
}

func (s *testbed) upTo(d time.Duration) time.Duration {
	return time.Duration(s.random.Int64N(int64(d)))
}

func (s *testbed) any() cluster.Server { return s.nodes[s.random.IntN(len(s.nodes))] }

// killOne kills a random node and restarts it after a short delay.
func (s *testbed) killOne() {
	n, away := s.any(), s.upTo(600*time.Millisecond)
	s.inject("kill", n.String(), func() {
		n.Kill()
		time.Sleep(away)
		cluster.StartReady(s.ctx, s.t, n)
	})
}

// killAll kills all nodes and restarts them in random order.
func (s *testbed) killAll() {
	order := s.random.Perm(len(s.nodes))
	s.inject("kill all", fmt.Sprintf("all, started in the order %v", order), func() {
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

// pause suspends a random node's process for a while.
func (s *testbed) pause() {
	n, length := s.any(), s.upTo(s.longest())
	s.inject("pause", n.String(), func() {
		n.Pause()
		time.Sleep(length)
		n.Resume()
	})
}

// cutOneWay drops the packets that one node sends to another.
func (s *testbed) cutOneWay() {
	pair := s.random.Perm(len(s.nodes))[:2]
	s.partition("one way", fmt.Sprintf("from %s to %s", s.nodes[pair[0]], s.nodes[pair[1]]), func() { s.network.Cut(pair[0], pair[1]) })
}

// cutToRing lets each node reach only two other nodes. A ring of three has no cuts, so three nodes form a chain instead.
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

// isolate cuts a node off from all other nodes and from the clients.
func (s *testbed) isolate() {
	n := s.random.IntN(len(s.nodes))
	s.partition("isolate", s.nodes[n].String(), func() { s.cutOff(n) })
}

func (s *testbed) cutOff(host int) {
	for other := network.Outside; other < len(s.nodes); other++ {
		if other != host {
			s.network.Cut(host, other)
			s.network.Cut(other, host)
		}
	}
}

func (s *testbed) partition(kind, what string, cut func()) {
	length := time.Second + s.upTo(s.longest()-time.Second)
	s.inject(kind, what, func() {
		cut()
		time.Sleep(length)
		s.network.Heal()
	})
}

// TestRollingRestart restarts each of the six nodes with a clean shutdown under load. No client may see an error. It takes 5 s.
func TestRollingRestart(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestReferenceRollingRestart runs for every change.
	startDefaultTestbed(t).roll()
}

func (s *testbed) roll() {
	t := s.t
	for range max(1, number(t, "KVORUM_ROUNDS", 1)/20) {
		for _, n := range s.nodes {
			s.awaitInSync()
			s.inject("restart", n.String(), func() {
				n.Stop(t)
				cluster.StartReady(s.ctx, t, n)
			})
		}
	}
	s.validate()
	for _, e := range s.load.writes.errors {
		t.Error(e)
	}
}
