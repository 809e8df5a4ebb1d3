package raft

import (
	"context"
	"sync"
	"testing"
	"time"

	"kvorum/quorum/raft/internal/membership"
)

// claiming proposes a claim whenever a controller other than except becomes the leader, as its event loop would.
func (c *testCluster) claiming(except *testNode) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wait sync.WaitGroup
	for _, n := range c.nodes {
		if n == except || n.host == nil {
			continue
		}
		wait.Go(func() {
			for {
				select {
				case l := <-n.host.Leadership():
					if l.Self {
						n.claim(l.Term)
					}
				case <-ctx.Done():
					return
				}
			}
		})
	}
	return func() {
		cancel()
		wait.Wait()
	}
}

// handOver returns once another controller is active. This may take several attempts on a busy machine.
func (n *testNode) handOver(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !n.host.successorActive(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("node %d is still the leader: %+v", n.cfg.NodeID, n.host.leads.now.Load())
		}
		n.host.HandOver(t.Context())
	}
}

// A leader that is shutting down transfers leadership first, and its proposals in flight get an outcome.
func TestHandOverBeforeShutdown(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	from, claim := c.lead()
	defer c.claiming(from)()
	inFlight := make(chan proposalResult, 1)
	from.host.Append(claim.Epoch, claim.End, data(claim.End, claim.Epoch, 100), func(o Outcome, err error) { inFlight <- proposalResult{o, err} })
	from.handOver(t)
	if s := from.host.State(); s.Leader == from.cfg.NodeID || s.Epoch <= claim.Epoch {
		t.Errorf("the state is %+v after epoch %d of node %d", s, claim.Epoch, from.cfg.NodeID)
	}
	<-inFlight // the proposal completes
}

// If the first successor does not take over, the next one is tried. Raft accepts the second request only after it has aborted the first. A request
// that comes too early would keep retrying the first successor until the leader exits without one.
func TestHandOverTriesNextSuccessor(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.Timing = Timing{RTT: time.Millisecond, Election: 150, Heartbeat: 10} // short enough that all ticks are late
	}
	c.start()
	from, _ := c.lead()
	defer c.claiming(from)()
	end := logEnd(t, from)
	for _, n := range c.nodes {
		until(t, "the leader knows that the followers have its log", func() bool {
			peers := from.host.transport.Connected(n.cfg.replica())
			return n == from || len(peers) > 0 && peers[0].MatchIndex >= end
		})
	}
	first := from.host.successors()[0]
	for _, n := range c.nodes {
		n.host.elig.low.Store(n.cfg.NodeID == first)
	}
	from.handOver(t)
	if s := from.host.State(); s.Leader == from.cfg.NodeID || s.Leader == first {
		t.Errorf("node %d is stopping and node %d is low on disk space, but the leader is node %d", from.cfg.NodeID, first, s.Leader)
	}
}

// No transfer is attempted if there is no successor, either because the controller is alone or because all others have stopped.
func TestHandOverWithoutSuccessor(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 2} {
		c := startCluster(t, size)
		last, _ := c.lead()
		for _, n := range c.nodes {
			if n != last {
				n.stop()
			}
		}
		until(t, "stopped controllers are no longer successors", func() bool { return len(last.host.successors()) == 0 })
		last.host.HandOver(t.Context())
		if last.host.proposer.suspended.Load() {
			t.Errorf("the last of %d controllers attempted a transfer", size)
		}
	}
}

// TestStoppedFollowersKnowTheLastChange checks that a follower that stops right after a change waits to learn that the change is committed. Otherwise
// its directory could not be exported.
func TestStoppedFollowersKnowTheLastChange(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, claim := c.lead()
	leader, _ = c.write(leader, claim, 1, 100)
	end := logEnd(t, leader)
	for _, n := range c.nodes {
		if n == leader {
			continue
		}
		until(t, "the follower has the change", func() bool { return logEnd(t, n) >= end })
		n.host.HandOver(t.Context())
		n.stop()
		s, err := OpenStopped(n.cfg.Dir, false)
		if err != nil {
			t.Fatal(err)
		}
		if s.Doubt != nil {
			t.Errorf("node %d: %v", n.cfg.NodeID, s.Doubt)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// logEnd returns the last index of a controller's Raft log.
func logEnd(t *testing.T, n *testNode) uint64 {
	log, err := n.host.node.GetLogReader(membership.ShardID)
	if err != nil {
		t.Fatal(err)
	}
	_, last := log.GetRange()
	return last
}
