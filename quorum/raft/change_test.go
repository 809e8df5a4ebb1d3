package raft

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/kafka"
)

// joining prepares a controller that was formatted for no quorum, and knows the others'
// addresses.
func (c *testCluster) joining(id int) *testNode {
	own := Peer{NodeID: kafka.NodeID(id), DirectoryID: testDirectory(id), RaftAddress: freeAddress(c.t)}
	peers := []Peer{own}
	for _, n := range c.nodes {
		peers = append(peers, Peer{NodeID: n.cfg.NodeID, RaftAddress: n.cfg.ListenAddress})
	}
	n := &testNode{t: c.t, cfg: Config{
		ClusterID: testClusterID, NodeID: own.NodeID, DirectoryID: own.DirectoryID, Instance: 0x2000 + uint64(id),
		Dir: c.t.TempDir(), ListenAddress: own.RaftAddress, Peers: peers, Joins: true,
		Timing: c.nodes[0].cfg.Timing, Logger: testLogger(c.t).With("node", id),
	}}
	c.nodes = append(c.nodes, n)
	return n
}

// change has whoever leads change the quorum, and again after an error: an election may come
// in between. It returns who leads then.
func (c *testCluster) change(do func(context.Context, *Host) error) (*testNode, answered) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		leader, _ := c.lead()
		ctx, cancel := testContext(c.t)
		err := do(ctx, leader.host)
		cancel()
		if err == nil {
			return c.lead()
		}
		if time.Now().After(deadline) {
			c.t.Fatal(err)
		}
	}
}

func (n *testNode) promote(ctx context.Context, h *Host) error {
	return h.Promote(ctx, n.cfg.NodeID, n.cfg.DirectoryID)
}

func (n *testNode) remove(ctx context.Context, h *Host) error {
	return h.Remove(ctx, n.cfg.NodeID, n.cfg.DirectoryID)
}

// remove has a controller removed. No leader removes itself, and a busy machine may have elected this one just before:
// then another one gets the lead.
func (c *testCluster) remove(gone *testNode) (*testNode, answered) {
	c.t.Helper()
	return c.change(func(ctx context.Context, h *Host) error {
		for _, n := range c.nodes {
			if h == gone.host && n != gone {
				return fmt.Errorf("it leads, and is asked to stop that: %v", h.TransferLeadership(n.cfg.NodeID))
			}
		}
		return gone.remove(ctx, h)
	})
}

// reaches reports whether a leader has a connection to another controller.
func (n *testNode) reaches(other *testNode) bool {
	l := n.host.factory.created.line(other.cfg.replica().ID())
	return l != nil && l.up()
}

// grown is a quorum of one that has become one of three.
func grown(t *testing.T) (c *testCluster, leader *testNode, claim answered) {
	t.Helper()
	c = startCluster(t, 1)
	leader, claim = c.lead()
	leader, claim = c.write(leader, claim, 20, 100)
	first := leader.host
	if !first.Alone() {
		t.Error("the only controller is not alone")
	}
	for id := 2; id <= 3; id++ {
		n := c.joining(id)
		if err := n.start(); err != nil {
			t.Fatal(err)
		}
		c.caughtUp(claim.End)
		if id == 2 {
			c.change(func(ctx context.Context, h *Host) error { return h.Begin(ctx, kafka.NoNode) })
		}
		leader, claim = c.change(func(ctx context.Context, h *Host) error {
			err := n.promote(ctx, h)
			for _, other := range c.nodes {
				if members := other.host.Members(); err == nil && len(members) != id {
					t.Errorf("Promote returned while controller %d had the voters %v", other.cfg.NodeID, members)
				}
			}
			return err
		})
		if first.Alone() {
			t.Errorf("with %d controllers the first is alone", id)
		}
		leader, claim = c.write(leader, claim, 5, 100)
	}
	c.caughtUp(claim.End)
	return c, leader, claim
}

// TestQuorumGrows: a lone controller gets company while it writes, and the three are a quorum of
// three: any two go on, also after all were restarted.
func TestQuorumGrows(t *testing.T) {
	t.Parallel()
	c, leader, _ := grown(t)
	leader.stop()
	next, claim := c.lead()
	_, claim = c.write(next, claim, 5, 100)
	if err := leader.start(); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(claim.End)
	c.stop()
	c.start()
	next, claim = c.lead()
	next, claim = c.write(next, claim, 5, 100)
	c.caughtUp(claim.End)
	if m := next.host.Members(); len(m) != 3 || !next.host.Changes() {
		t.Errorf("members %v, the quorum may change: %t", m, next.host.Changes())
	}
}

// TestFirstChangeWithoutTheLost: a controller that is lost keeps nobody from changing the quorum, and follows
// if it comes back. One that runs and does not know how does.
func TestFirstChangeWithoutTheLost(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, _ := c.lead()
	lost := c.nodes[0]
	if lost == leader {
		lost = c.nodes[1]
	}
	lost.stop()
	begin := func(ctx context.Context, h *Host) error { return h.Begin(ctx, kafka.NoNode) }

	older, err := net.Listen("tcp", lost.cfg.ListenAddress)
	if err != nil {
		t.Fatal(err)
	}
	var answers sync.WaitGroup
	answers.Go(func() {
		for {
			conn, err := older.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	})
	ctx, cancel := testContext(t)
	err = begin(ctx, leader.host)
	cancel()
	older.Close()
	answers.Wait()
	if err == nil || !strings.Contains(err.Error(), "of a release that can follow") {
		t.Errorf("beside an older release: %v", err)
	}

	leader, claim := c.change(begin)
	_, claim = c.write(leader, claim, 2, 100)
	if err := lost.start(); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(claim.End)
	until(t, "the controller that is back knows that the quorum changes", lost.host.Changes)
}

// TestQuorumShrinks: a removed controller hears of it, does not start again as who it was, and
// follows the others without a vote when its directory has begun anew.
func TestQuorumShrinks(t *testing.T) {
	t.Parallel()
	c, leader, _ := grown(t)
	gone := c.nodes[1]
	if gone == leader {
		gone = c.nodes[2]
	}
	leader, claim := c.remove(gone)
	select {
	case <-gone.host.Removed():
	case <-time.After(patience):
		t.Fatal("the removed controller has not heard of it")
	}
	gone.stop()
	gone.refused("has removed this controller")
	leader, _ = c.write(leader, claim, 5, 100)
	if m := leader.host.Members(); len(m) != 2 {
		t.Errorf("members %v", m)
	}

	anew := func(others map[kafka.NodeID]string) error {
		if at := leader.cfg; others[at.NodeID] != at.ListenAddress || len(others) != 2 {
			t.Errorf("it knows the others at %v", others)
		}
		gone.cfg.Instance += 0x100
		return nil
	}
	if was, err := BeginAnew(gone.cfg.Dir, anew); !was || err != nil {
		t.Fatalf("the directory begins anew: %t, %v", was, err)
	}
	if was, err := BeginAnew(gone.cfg.Dir, anew); was || err != nil {
		t.Fatalf("it does so again: %t, %v", was, err)
	}
	if err := gone.start(); err != nil {
		t.Fatal(err)
	}
	_, claim = c.lead()
	c.caughtUp(claim.End)
	c.change(gone.promote)
}

// TestRemovedWithoutAVote: one that only follows asks for no votes, and hears of it all the same.
func TestRemovedWithoutAVote(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	_, claim := c.lead()
	gone := c.joining(2)
	if err := gone.start(); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(claim.End)
	c.remove(gone)
	select {
	case <-gone.host.Removed():
	case <-time.After(patience):
		t.Fatal("the removed controller has not heard of it")
	}
}

// TestRemovedWhileAway: who was off when it was removed is told when it comes back.
func TestRemovedWhileAway(t *testing.T) {
	t.Parallel()
	c, leader, _ := grown(t)
	gone := c.nodes[1]
	if gone == leader {
		gone = c.nodes[2]
	}
	gone.stop()
	c.remove(gone)
	gone.cfg.Known = map[kafka.NodeID]string{} // as the voter set in the log says
	for _, n := range c.nodes {
		gone.cfg.Known[n.cfg.NodeID] = n.cfg.ListenAddress
	}
	if err := gone.start(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-gone.host.Removed():
	case <-time.After(patience):
		t.Fatal("nobody has told it")
	}
}

// TestNoMajorityIsGivenAway: with one of three away no other one is removed.
func TestNoMajorityIsGivenAway(t *testing.T) {
	t.Parallel()
	c, leader, _ := grown(t)
	away := c.nodes[0]
	if away == leader {
		away = c.nodes[1]
	}
	away.stop()
	ctx, cancel := testContext(t)
	defer cancel()
	leader, claim := c.lead()
	for deadline := time.Now().Add(patience); leader.reaches(away); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the leader does not notice that a controller has stopped")
		}
		leader, claim = c.lead()
	}
	for _, n := range c.nodes {
		if n == leader || n == away {
			continue
		}
		if err := n.remove(ctx, leader.host); err == nil {
			t.Error("a controller was removed, and those that are left are no majority")
		}
	}
	c.write(leader, claim, 1, 10)
}

// TestLateChange: what was asked for by an earlier membership changes nothing.
func TestLateChange(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	leader, _ := c.lead()
	ctx, cancel := testContext(t)
	defer cancel()
	second := c.joining(2)
	if err := second.start(); err != nil {
		t.Fatal(err)
	}
	before, err := leader.host.readRoster(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.joining(3).start(); err != nil {
		t.Fatal(err)
	}
	x := second.cfg.replica()
	if err := leader.host.node.SyncRequestAddReplica(ctx, ShardID, uint64(x.ID()), x.address(), before.change); err == nil {
		t.Error("a late promotion was taken")
	}
	if now, err := leader.host.readRoster(ctx); err != nil || len(now.voting) != 1 || len(now.following) != 2 {
		t.Errorf("the members are %+v, %v", now, err)
	}
}

// TestAllAddressesChange: the voter set in the log has the old addresses, and nobody leads who could
// write others. The configuration has the new ones.
func TestAllAddressesChange(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, claim := c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)
	c.stop()
	old := map[kafka.NodeID]string{}
	var peers []Peer
	for _, n := range c.nodes {
		old[n.cfg.NodeID], n.cfg.ListenAddress = n.cfg.ListenAddress, freeAddress(t)
		peers = append(peers, Peer{NodeID: n.cfg.NodeID, DirectoryID: n.cfg.DirectoryID, RaftAddress: n.cfg.ListenAddress})
	}
	for _, n := range c.nodes {
		n.cfg.Peers = peers
	}
	c.start()
	for _, n := range c.nodes {
		n.host.Reach(old)
	}
	leader, claim = c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)
}
