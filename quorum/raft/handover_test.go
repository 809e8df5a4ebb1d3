package raft

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// claiming claims for every other controller that leads, as their loops would.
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

// handOver returns when another controller is active. A busy machine may take several turns.
func (n *testNode) handOver(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(patience); !n.host.succeeded(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("node %d still leads: %+v", n.cfg.NodeID, n.host.leads.now.Load())
		}
		n.host.HandOver(t.Context())
	}
}

// A leader that is about to stop gives the lead away first, with everything that it has
// proposed.
func TestTheLeadMovesBeforeALeaderEnds(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	from, claim := c.lead()
	defer c.claiming(from)()
	under := make(chan answered, 1)
	from.host.Append(claim.Epoch, claim.End, data(claim.End, claim.Epoch, 100), func(o Outcome, err error) { under <- answered{o, err} })
	from.handOver(t)
	if s := from.host.State(); s.Leader == from.cfg.NodeID || s.Epoch <= claim.Epoch {
		t.Errorf("the state is %+v after epoch %d of node %d", s, claim.Epoch, from.cfg.NodeID)
	}
	<-under // it has an outcome
}

// Who does not take the lead is followed by the next one. Raft hears of that one only when it has given the
// first up: whoever asks too early asks the first again, and again, until the leader ends without a successor.
func TestAnotherOneIsAskedToLead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.Timing = Timing{RTT: time.Millisecond, Election: 150, Heartbeat: 10} // so short that all ticks are late
	}
	c.start()
	from, _ := c.lead()
	defer c.claiming(from)()
	end := logEnd(t, from)
	for _, n := range c.nodes {
		until(t, "the leader knows that the others have its log", func() bool {
			l := from.host.factory.created.line(n.cfg.replica().ID())
			return n == from || l != nil && l.has.Load() >= end
		})
	}
	first := from.host.successors()[0]
	for _, n := range c.nodes {
		n.host.fit.low.Store(n.cfg.NodeID == first)
	}
	from.handOver(t)
	if s := from.host.State(); s.Leader == from.cfg.NodeID || s.Leader == first {
		t.Errorf("node %d was to stop, and node %d has no room: node %d leads", from.cfg.NodeID, first, s.Leader)
	}
}

// Where nobody can take the lead nothing is tried: not alone, and not when all others
// have ended.
func TestNobodyToHandOverTo(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 2} {
		c := startCluster(t, size)
		last, _ := c.lead()
		for _, n := range c.nodes {
			if n != last {
				n.stop()
			}
		}
		until(t, "no controller that has ended is taken for a successor", func() bool { return len(last.host.successors()) == 0 })
		last.host.HandOver(t.Context())
		if last.host.proposer.held.Load() {
			t.Errorf("the last of %d controllers hands over", size)
		}
	}
}

// The controller with the longest log is asked first, of equal ones the one that was started first, and one
// that has ended is not.
func TestTheLongestLogIsNext(t *testing.T) {
	reached := &transport{}
	var members []Replica
	for i, end := range []uint64{80, 90, 80, 100} {
		r := Replica{NodeID: kafka.NodeID(i + 1), DirectoryID: testDirectory(i + 1), Instance: 1}
		l := &line{ended: make(chan struct{}), began: time.Unix(int64(1000-i), 0)}
		l.note([]raftpb.Message{{Type: raftpb.ReplicateResp, LogIndex: end}, {Type: raftpb.ReplicateResp, LogIndex: 200, Reject: true}})
		if r.NodeID == 4 {
			close(l.ended)
		}
		reached.lines.Store(r.ID(), l)
		members = append(members, r)
	}
	members = append(members, Replica{NodeID: 5, DirectoryID: testDirectory(5), Instance: 1}) // itself
	h := &Host{factory: &transportFactory{created: reached}}
	h.members.Store(&members)
	if got := h.successors(); !slices.Equal(got, []kafka.NodeID{2, 3, 1}) {
		t.Errorf("they are asked in the order %v", got)
	}
}

// TestStoppedFollowersKnowTheLastChange: a follower that stops right after a change has not heard yet that
// it is committed, and nobody could export its directory.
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

// logEnd is the last index of a controller's raft log.
func logEnd(t *testing.T, n *testNode) uint64 {
	log, err := n.host.node.GetLogReader(ShardID)
	if err != nil {
		t.Fatal(err)
	}
	_, last := log.GetRange()
	return last
}
