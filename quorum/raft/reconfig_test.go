package raft

import (
	"context"
	"fmt"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

// joining prepares a controller that was formatted without initial controllers and knows the addresses of the others.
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

// change runs a quorum change on the current leader. It retries on error, because an election may intervene, and returns the leader after the change.
func (c *testCluster) change(do func(context.Context, *Host) error) (*testNode, proposalResult) {
	c.t.Helper()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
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

// remove removes a controller from the quorum. A leader cannot remove itself, and on a busy machine the target may have just been elected. In that
// case leadership is transferred first.
func (c *testCluster) remove(gone *testNode) (*testNode, proposalResult) {
	c.t.Helper()
	return c.change(func(ctx context.Context, h *Host) error {
		for _, n := range c.nodes {
			if h == gone.host && n != gone {
				return fmt.Errorf("the target is the leader; requested a transfer: %v", h.TransferLeadership(n.cfg.NodeID))
			}
		}
		return gone.remove(ctx, h)
	})
}

// reaches reports whether the leader n has a connection to another controller.
func (n *testNode) reaches(other *testNode) bool {
	return len(n.host.transport.Connected(other.cfg.replica())) > 0
}

// grown returns a quorum that has grown from one voter to three.
func grown(t *testing.T) (c *testCluster, leader *testNode, claim proposalResult) {
	t.Helper()
	c = startCluster(t, 1)
	leader, claim = c.lead()
	leader, claim = c.write(leader, claim, 20, 100)
	first := leader.host
	if !first.Alone() {
		t.Error("Alone returned false for the only controller")
	}
	for id := 2; id <= 3; id++ {
		n := c.joining(id)
		if err := n.start(); err != nil {
			t.Fatal(err)
		}
		c.caughtUp(claim.End)
		if id == 2 {
			c.change(func(ctx context.Context, h *Host) error { return h.Begin(ctx) })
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
			t.Errorf("Alone returned true with %d controllers", id)
		}
		leader, claim = c.write(leader, claim, 5, 100)
	}
	c.caughtUp(claim.End)
	return c, leader, claim
}

// TestQuorumGrows grows a single controller to three while it is writing. Any two of them must then make progress, also after a restart of all three.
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
		t.Errorf("got members %v, Changes = %t", m, next.host.Changes())
	}
}

// TestFirstChangeWithLostController checks that a lost controller does not block the first quorum change, and catches up if it returns.
func TestFirstChangeWithLostController(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, _ := c.lead()
	lost := c.nodes[0]
	if lost == leader {
		lost = c.nodes[1]
	}
	lost.stop()
	begin := func(ctx context.Context, h *Host) error { return h.Begin(ctx) }

	leader, claim := c.change(begin)
	_, claim = c.write(leader, claim, 2, 100)
	if err := lost.start(); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(claim.End)
	until(t, "the returning controller enables reconfiguration", lost.host.Changes)
}

// TestQuorumShrinks checks that a removed controller learns of its removal, does not restart with its old identity, and rejoins as an observer after
// its directory has been reset.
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
	case <-time.After(testTimeout):
		t.Fatal("the controller was not notified of its removal")
	}
	gone.stop()
	gone.refused("has removed this controller")
	leader, _ = c.write(leader, claim, 5, 100)
	if m := leader.host.Members(); len(m) != 2 {
		t.Errorf("members %v", m)
	}

	reformat := func(others map[kafka.NodeID]string) error {
		if at := leader.cfg; others[at.NodeID] != at.ListenAddress || len(others) != 2 {
			t.Errorf("got peer addresses %v", others)
		}
		gone.cfg.Instance += 0x100
		return nil
	}
	if was, err := ResetRemoved(gone.cfg.Dir, reformat); !was || err != nil {
		t.Fatalf("first reset: got %t, %v", was, err)
	}
	if was, err := ResetRemoved(gone.cfg.Dir, reformat); was || err != nil {
		t.Fatalf("second reset: got %t, %v", was, err)
	}
	if err := gone.start(); err != nil {
		t.Fatal(err)
	}
	_, claim = c.lead()
	c.caughtUp(claim.End)
	c.change(gone.promote)
}

// TestRemovedObserverIsNotified checks that an observer learns of its removal even though it never requests votes.
func TestRemovedObserverIsNotified(t *testing.T) {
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
	case <-time.After(testTimeout):
		t.Fatal("the observer was not notified of its removal")
	}
}

// TestRemovedWhileOffline checks that a controller that was removed while offline is notified when it returns.
func TestRemovedWhileOffline(t *testing.T) {
	t.Parallel()
	c, leader, _ := grown(t)
	gone := c.nodes[1]
	if gone == leader {
		gone = c.nodes[2]
	}
	gone.stop()
	c.remove(gone)
	gone.cfg.Known = map[kafka.NodeID]string{} // as provided by the voter set in the log
	for _, n := range c.nodes {
		gone.cfg.Known[n.cfg.NodeID] = n.cfg.ListenAddress
	}
	if err := gone.start(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-gone.host.Removed():
	case <-time.After(testTimeout):
		t.Fatal("the controller was not notified of its removal")
	}
}

// TestRemovalKeepsMajority checks that while one of three voters is down, no other voter can be removed.
func TestRemovalKeepsMajority(t *testing.T) {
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
	for deadline := time.Now().Add(testTimeout); leader.reaches(away); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the leader did not detect that a controller stopped")
		}
		leader, claim = c.lead()
	}
	for _, n := range c.nodes {
		if n == leader || n == away {
			continue
		}
		if err := n.remove(ctx, leader.host); err == nil {
			t.Error("a controller was removed although the remaining voters have no majority")
		}
	}
	c.write(leader, claim, 1, 10)
}

// TestLateChange checks that a change based on an earlier membership has no effect.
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
	before, err := leader.host.readMemberList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.joining(3).start(); err != nil {
		t.Fatal(err)
	}
	x := second.cfg.replica()
	if err := leader.host.node.SyncRequestAddReplica(ctx, membership.ShardID, uint64(x.ID()), x.Address(), before.change); err == nil {
		t.Error("a stale promotion was accepted")
	}
	if now, err := leader.host.readMemberList(ctx); err != nil || len(now.voting) != 1 || len(now.observers) != 2 {
		t.Errorf("got members %+v, %v", now, err)
	}
}

// TestAllAddressesChange changes all addresses in the configuration. The voter set in the log still has the old ones, and there is no leader that
// could update it.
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
		n.host.SetAddresses(old)
	}
	leader, claim = c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)
}
