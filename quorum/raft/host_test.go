package raft

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/unstable"
	"kvorum/quorum/raft/rules"
)

// A single controller elects itself, enforces both append conditions, and recovers all state after a restart.
func TestOneController(t *testing.T) {
	c := startCluster(t, 1)
	n, claim := c.lead()
	if claim.Epoch < 1 || claim.End != 2 { // LeaderChange and KRaftVersion on an empty log
		t.Fatalf("claim: %+v", claim)
	}
	_, claim = c.write(n, claim, 3, 100)
	end := claim.End
	if a := n.append(claim.Epoch, end-1, 10); a.err != nil || a.Accepted || a.End != end {
		t.Errorf("append at an old offset: got %+v", a)
	}
	if a := n.append(claim.Epoch+1, end, 10); a.err != nil || a.Accepted {
		t.Errorf("append in a different epoch: got %+v", a)
	}
	if a := n.claim(n.host.leads.now.Load().Term); a.err != nil || !a.Accepted || a.End != end {
		t.Errorf("repeated claim: got %+v", a)
	}
	log := n.log()
	n.stop()

	c.start()
	n, again := c.lead()
	if again.Epoch <= claim.Epoch || again.End != end+1 { // only LeaderChange
		t.Fatalf("claim after a restart: %+v after %+v", again, claim)
	}
	if got := n.log(); string(got[:len(log)]) != string(log) {
		t.Error("the log changed across a restart")
	}
	if s := n.host.State(); s.Leader != 1 || s.Claim != end || s.Epoch != again.Epoch {
		t.Errorf("state %+v", s)
	}
}

// The leader stops, and another controller claims a higher epoch and continues from the log end. The old leader returns and converges to the same
// log. Finally, all controllers restart.
func TestFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	first, claim := c.lead()
	first, claim = c.write(first, claim, 20, 100)
	end := claim.End
	c.caughtUp(end)
	first.stop()

	second, next := c.lead()
	if second == first || next.Epoch <= claim.Epoch || next.End <= end {
		t.Fatalf("claim %+v after %+v", next, claim)
	}
	second, next = c.write(second, next, 20, 100)
	end = next.End
	if err := first.start(); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(end)

	// Simulate an old leader that has not noticed the change. Its append is forwarded to the new leader and rejected by the state machine.
	late := (&rules.Command{Kind: rules.Append, Epoch: claim.Epoch, Base: end, Batches: data(end, claim.Epoch, 10)}).Encode(nil)
	var r dragonboat.RequestResult
	for range 5 { // an election, which can happen on a busy machine, drops the proposal
		request, err := first.host.node.Propose(first.host.node.GetNoOPSession(membership.ShardID), late, 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if r = <-request.ResultC(); r.Completed() {
			break
		}
	}
	if !r.Completed() || r.GetResult().Value != resultRejected {
		t.Errorf("append by a former leader: got %+v", r)
	}
	// After such an election, the node may be the leader again. The append is then rejected because of its epoch.
	if a := first.append(claim.Epoch, end, 10); a.Accepted || a.err != ErrIndeterminate && !first.host.leads.now.Load().Self {
		t.Errorf("append on a follower: got %+v", a)
	}

	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	for _, n := range c.nodes {
		until(t, "all committed entries are applied", func() bool { return n.host.caughtUp(ctx) })
		if s := n.host.State(); s.Epoch < next.Epoch || s.Epoch == next.Epoch && s.Leader != second.cfg.NodeID {
			t.Errorf("node %d has state %+v", n.cfg.NodeID, s)
		}
		if m := n.host.Members(); len(m) != 3 || m[2].NodeID != 3 || m[2].RaftAddress == "" {
			t.Errorf("node %d has members %+v", n.cfg.NodeID, m)
		}
	}

	c.stop()
	c.start()
	_, last := c.lead()
	if last.Epoch <= next.Epoch || last.End <= end {
		t.Errorf("claim after a full restart: %+v", last)
	}
	c.caughtUp(last.End)
}

// Leadership moves to the requested node, which is notified through Leadership.
func TestTransferLeadership(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	from, claim := c.lead()
	c.caughtUp(claim.End)
	to := c.nodes[from.cfg.NodeID%3]
	deadline := time.After(testTimeout)
	for {
		if err := from.host.TransferLeadership(to.cfg.NodeID); err != nil {
			t.Log(err) // an earlier request is still pending
		}
		select {
		case l := <-to.host.Leadership():
			if l.Self {
				if l.Leader != to.cfg.NodeID {
					t.Errorf("leadership %+v", l)
				}
				a := to.claim(l.Term)
				if a.err == ErrIndeterminate {
					continue // leadership moved again on a busy machine
				}
				if !a.Accepted || a.Leader != to.cfg.NodeID {
					t.Errorf("claim %+v", a)
				}
				return
			}
		case <-deadline:
			t.Fatal("leadership was not transferred")
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// Concurrent proposals keep their order. The gap left by a rejected proposal causes the following ones to be rejected.
func TestProposalsKeepTheirOrder(t *testing.T) {
	c := startCluster(t, 1)
	n, claim := c.lead()
	const count = 200
	outcomes := make(chan proposalResult, 2*count)
	for i := range count {
		base := claim.End + kafka.Offset(i)
		n.host.Append(claim.Epoch, base, data(base, claim.Epoch, 50), func(o Outcome, err error) { outcomes <- proposalResult{o, err} })
	}
	for i := range count {
		if a := <-outcomes; a.err != nil || !a.Accepted || a.End != claim.End+kafka.Offset(i)+1 {
			t.Fatalf("proposal %d: %+v", i, a)
		}
	}
	gap := claim.End + count + 5
	for i := range 3 {
		base := gap + kafka.Offset(i)
		n.host.Append(claim.Epoch, base, data(base, claim.Epoch, 50), func(o Outcome, err error) { outcomes <- proposalResult{o, err} })
	}
	for range 3 {
		if a := <-outcomes; a.err != nil || a.Accepted || a.End != claim.End+count {
			t.Errorf("proposal after a gap: got %+v", a)
		}
	}
}

// A controller whose disk was wiped and reformatted does not start as the old replica, even if it kept its directory ID. The other
// controllers continue.
func TestWipedController(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	_, claim := c.lead()
	c.caughtUp(claim.End)
	var victim *testNode
	for _, n := range c.nodes {
		if n.cfg.NodeID != claim.Leader {
			victim = n
		}
	}
	victim.stop()
	victim.cfg.Dir = t.TempDir()
	victim.cfg.Instance++
	victim.refused("already has a quorum")
	leader, next := c.lead()
	c.write(leader, next, 1, 10)
}

// TestStartRejectsWrongDirectories covers the directory states in which startup must fail.
func TestStartRejectsWrongDirectories(t *testing.T) {
	t.Parallel()
	files := func(n *testNode, names ...string) {
		for _, name := range names {
			if err := os.RemoveAll(filepath.Join(n.cfg.Dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	tests := []struct {
		name  string
		spoil func(n *testNode)
		words []string
	}{
		{"raft log lost", func(n *testNode) { files(n, "raft") }, []string{"raft log", "missing"}},
		{"raft log restored from an older copy", func(n *testNode) {
			files(n, "raft")
			other := startCluster(t, 1).nodes[0]
			other.stop()
			if err := os.CopyFS(filepath.Join(n.cfg.Dir, "raft"), os.DirFS(filepath.Join(other.cfg.Dir, "raft"))); err != nil {
				t.Fatal(err)
			}
		}, []string{"was truncated"}},
		{"membership lost", func(n *testNode) { files(n, membership.FileName) }, []string{membership.FileName, "missing"}},
		{"raft log and membership lost", func(n *testNode) { files(n, membership.FileName, "raft") }, []string{membership.FileName, "missing"}},
		{"another node's directory", func(n *testNode) { n.cfg.NodeID, n.cfg.Peers[0].NodeID = 9, 9 }, []string{"node 9", "node 1", "another controller's"}},
		{"different instance", func(n *testNode) { n.cfg.Instance = 77 }, []string{"reformatted in place"}},
		{"another cluster's directory", func(n *testNode) { n.cfg.ClusterID = "other" }, []string{"another cluster's", `"other"`}},
		{"newer membership file", func(n *testNode) {
			path := filepath.Join(n.cfg.Dir, membership.FileName)
			if err := os.WriteFile(path, []byte(`{"version": 2}`), 0o600); err != nil {
				t.Fatal(err)
			}
		}, []string{"format version 2", "newer binary"}},
		{"corrupt membership file", func(n *testNode) {
			if err := os.WriteFile(filepath.Join(n.cfg.Dir, membership.FileName), []byte(`{"ver`), 0o600); err != nil {
				t.Fatal(err)
			}
		}, []string{"corrupt"}},
		{"corrupt flag file", func(n *testNode) {
			if err := os.WriteFile(filepath.Join(n.cfg.Dir, "raft", unstable.FlagFile), []byte("12345678901234"), 0o600); err != nil {
				t.Fatal(err)
			}
		}, []string{unstable.FlagFile, "corrupt"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := startCluster(t, 1)
			n, claim := c.lead()
			c.write(n, claim, 2, 10)
			n.stop()
			test.spoil(n)
			n.refused(test.words...)
		})
	}
}
