package raft

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testcert"
	"kvorum/quorum/raft/internal/membership"
)

// reformat gives a stopped controller a new, empty directory.
func (n *testNode) reformat(t *testing.T) {
	n.cfg.Dir = t.TempDir()
	n.cfg.Instance += 0x100
	var err error
	if n.store, err = openStore(n); err != nil {
		t.Fatal(err)
	}
}

// importLog gives a controller that has not started yet a log that starts at offset 40.
func (n *testNode) importLog(t *testing.T) {
	t.Helper()
	var err error
	if n.store, err = openStore(n); err != nil {
		t.Fatal(err)
	}
	if err := n.store.Reset(kafka.EpochOffset{Offset: 40, Epoch: 7}, 0, nil); err != nil {
		t.Fatal(err)
	}
	writeCheckpoint(t, n, 40, 7) // covers the records before offset 40
}

// A controller that has lost its disk is replaced while the others are running, with and without an imported log. The quorum then survives the loss
// of another controller.
func TestReplace(t *testing.T) {
	t.Parallel()
	for name, imported := range map[string]bool{"new quorum": false, "imported log": true} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3)
			for _, n := range c.nodes {
				if imported {
					n.importLog(t)
				}
			}
			c.start()
			leader, claim := c.lead()
			leader, claim = c.write(leader, claim, 30, 100)
			c.caughtUp(claim.End)
			lost := c.nodes[leader.cfg.NodeID%3]
			old := lost.cfg.replica()
			lost.stop()
			lost.reformat(t)

			ctx, cancel := testContext(t)
			defer cancel()
			if err := Replace(ctx, lost.cfg, lost.store); err != nil {
				t.Fatal(err)
			}
			if err := Replace(ctx, lost.cfg, lost.store); err == nil || !strings.Contains(err.Error(), "already") {
				t.Errorf("second replacement: got %v", err)
			}
			if err := lost.start(); err != nil {
				t.Fatal(err)
			}
			leader, claim = c.lead()
			_, claim = c.write(leader, claim, 5, 100)
			c.caughtUp(claim.End)

			// Any two of the three controllers must make progress, also after a restart of all three.
			c.stop()
			c.start()
			leader, claim = c.lead()
			c.caughtUp(claim.End)
			for _, n := range c.nodes {
				if n != lost && n != leader {
					n.stop()
					break
				}
			}
			leader, claim = c.lead()
			_, claim = c.write(leader, claim, 5, 100)
			c.caughtUp(claim.End)
			for _, n := range c.nodes {
				if n.host == nil {
					continue
				}
				for _, m := range n.host.Members() {
					if m.Replica == old {
						t.Errorf("node %d still has %v", n.cfg.NodeID, old)
					}
				}
			}
		})
	}
}

// TestReplaceAfterAnImportUnderAnotherLeader changes the leader between the replacement and the new controller's first startup.
func TestReplaceAfterAnImportUnderAnotherLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.importLog(t)
	}
	c.start()
	leader, claim := c.lead()
	leader, claim = c.write(leader, claim, 30, 100)
	c.caughtUp(claim.End)
	for _, n := range c.nodes { // each controller compacts by itself soon after startup
		ctx, cancel := testContext(t)
		if err := n.host.compactImported(ctx); err != nil {
			t.Fatal(err)
		}
		cancel()
	}
	lost, next := c.nodes[leader.cfg.NodeID%3], c.nodes[(leader.cfg.NodeID+1)%3]
	lost.stop()
	lost.reformat(t)
	ctx, cancel := testContext(t)
	defer cancel()
	if err := Replace(ctx, lost.cfg, lost.store); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(testTimeout); !next.host.leads.now.Load().Self; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the other controller did not become leader")
		}
		_ = leader.host.node.RequestLeaderTransfer(membership.ShardID, uint64(next.host.id)) // fails while a transfer is in progress
	}
	if err := lost.start(); err != nil {
		t.Fatal(err)
	}
	leader, claim = c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)
}

// A replacement is rejected if the controller is running or the quorum has no majority.
func TestReplaceRejected(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, claim := c.lead()
	c.caughtUp(claim.End)
	victim := c.nodes[leader.cfg.NodeID%3]
	double := &testNode{t: t, cfg: victim.cfg}
	double.reformat(t)
	defer double.stop()
	try := func(within time.Duration) error {
		ctx, cancel := context.WithTimeout(context.Background(), within)
		defer cancel()
		return Replace(ctx, double.cfg, double.store)
	}
	err := error(nil)
	for _, within := range []time.Duration{1500 * time.Millisecond, 20 * time.Second} { // retry with a longer timeout on a busy machine
		if err = try(within); err == nil || strings.Contains(err.Error(), "is running and cannot be replaced") {
			break
		}
	}
	if err == nil || !strings.Contains(err.Error(), "is running and cannot be replaced") {
		t.Errorf("replacing a running controller: got %v", err)
	}
	c.write(leader, claim, 1, 10)
	if m := leader.host.Members(); len(m) != 3 || m[victim.cfg.NodeID-1].Replica != victim.cfg.replica() {
		t.Errorf("members %v", m)
	}
	for _, n := range c.nodes {
		if n != leader {
			n.stop()
		}
	}
	if err := try(1500 * time.Millisecond); err == nil {
		t.Error("a controller was replaced without a majority")
	}
}

// The node's address can lead to the new process while the old one keeps its connections, as after a forced deletion of a pod.
func TestReplaceRejectedWhileTheOldVoterOnlyKeepsItsConnections(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, claim := c.lead()
	c.caughtUp(claim.End)
	old := c.nodes[leader.cfg.NodeID%3]
	double := &testNode{t: t, cfg: old.cfg}
	double.reformat(t)
	defer double.stop()
	h, err := New(double.cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	view := membership.Exchange{Self: leader.cfg.replica(), Members: *leader.host.members.Load()}
	until(t, "the old voter is found", func() bool { return errors.Is(h.checkPredecessorStopped(t.Context(), view), errStillRunning) })
	old.stop()
	until(t, "the old voter counts as stopped", func() bool { return h.checkPredecessorStopped(t.Context(), view) == nil })
}

// A replaced voter never dials its own node, so it must learn of its removal from the followers if its successor is the leader.
func TestReplacedVoterLearnsOfItsRemovalFromAFollower(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	_, claim := c.lead()
	c.caughtUp(claim.End)
	successor := c.nodes[0]
	successor.stop()
	old := &testNode{t: t, cfg: successor.cfg}
	old.cfg.ListenAddress = freeAddress(t)
	defer old.stop()
	successor.reformat(t)
	ctx, cancel := testContext(t)
	defer cancel()
	if err := errors.Join(Replace(ctx, successor.cfg, successor.store), successor.start()); err != nil {
		t.Fatal(err)
	}
	until(t, "the successor leads", func() bool {
		for _, n := range c.nodes[1:] {
			_ = n.host.TransferLeadership(successor.cfg.NodeID) // It fails while a transfer is in progress.
		}
		return successor.host.leads.now.Load().Self
	})
	for _, n := range c.nodes[1:] { // A former leader forgets the removal only in a restart.
		n.host.removed.Store(nil)
	}
	if err := old.start(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-old.host.Removed():
	case <-ctx.Done():
		t.Fatal("the old voter has not learned of its removal")
	}
}

// After an interrupted attempt, a former voter must still find a leader that its configuration lacks.
func TestReplaceFindsALeaderThatIsNotConfigured(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, claim := c.lead()
	c.caughtUp(claim.End)
	lost := c.nodes[leader.cfg.NodeID%3]
	lost.stop()
	lost.reformat(t)
	cfg := lost.cfg
	cfg.Peers = slices.DeleteFunc(slices.Clone(cfg.Peers), func(p Peer) bool { return p.NodeID == leader.cfg.NodeID })
	ctx, cancel := testContext(t)
	defer cancel()
	if err := errors.Join(Replace(ctx, cfg, lost.store), lost.start()); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(claim.End)
}

// A controller that was formatted as the only one must not form a second quorum after others have joined the first.
func TestEmptyFirstControllerFindsTheControllersThatJoinedLater(t *testing.T) {
	t.Parallel()
	c, ca := newCluster(t, 1), testcert.New(t, "controllers")
	first := c.nodes[0]
	first.cfg.TLS = mutualTLS(t, ca)
	c.start()
	for id := 2; id <= 3; id++ {
		n := c.joining(id)
		n.cfg.TLS = mutualTLS(t, ca)
		if err := n.start(); err != nil {
			t.Fatal(err)
		}
		_, claim := c.change(n.promote)
		c.caughtUp(claim.End)
	}
	first.stop()
	first.reformat(t)
	h, err := New(first.cfg, first.store)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := h.listen(); err != nil {
		t.Fatal(err)
	}
	until(t, "another controller dials", func() bool { return h.boot.Load().Witness() != kafka.NoNode }) // A busy machine can exceed witnessWait.
	exists, ok := errors.AsType[*QuorumExistsError](h.bootstrap(t.Context()))
	if !ok || len(exists.Peers) != 1 {
		t.Fatalf("got %+v, want the address of another controller", exists)
	}
}

// Initial controllers that start together on empty disks must give the controllers that joined later the time to contact them.
func TestEmptyControllersListenBeforeTheyFormAQuorum(t *testing.T) {
	t.Parallel()
	c, ca := newCluster(t, 3), testcert.New(t, "controllers")
	for _, n := range c.nodes {
		n.cfg.TLS = mutualTLS(t, ca)
	}
	var starting sync.WaitGroup
	defer starting.Wait()
	began := time.Now()
	starting.Go(c.start)
	until(t, "the quorum forms", func() bool {
		h := c.nodes[0].starting.Load()
		return h != nil && h.members.Load() != nil
	})
	if waited := time.Since(began); waited < witnessWait {
		t.Errorf("the quorum formed after %v, want at least %v", waited, witnessWait)
	}
}
