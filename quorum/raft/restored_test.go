package raft

import (
	"bytes"
	"errors"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

func needInodes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("copies are detected only on Linux")
	}
}

func (n *testNode) mustStart() {
	n.t.Helper()
	if err := n.start(); err != nil {
		n.t.Fatal(err)
	}
}

// copyDir copies the directory of a stopped controller.
func (n *testNode) copyDir() string {
	n.t.Helper()
	dir := n.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(n.cfg.Dir)); err != nil {
		n.t.Fatal(err)
	}
	return dir
}

func (n *testNode) deleteInodeFile() {
	n.t.Helper()
	if err := os.RemoveAll(filepath.Join(n.cfg.Dir, InodeFile)); err != nil {
		n.t.Fatal(err)
	}
}

// forgetCommits returns a stopped quorum and its committed log. Nodes 1 and 2 committed the end of it while node 3 was
// down, and node 1 was then restored from an earlier copy.
func forgetCommits(t *testing.T) (c *testCluster, committed []byte) {
	c = startCluster(t, 3)
	_, claim := c.lead()
	c.caughtUp(claim.End)
	c.stop()
	old := c.nodes[0].copyDir()
	c.nodes[0].mustStart()
	c.nodes[1].mustStart()
	leader, claim := c.lead()
	_, claim = c.write(leader, claim, 10, 100)
	c.caughtUp(claim.End)
	committed = c.nodes[1].log()
	c.stop()
	c.nodes[0].cfg.Dir = old
	return c, committed
}

// awaitsOnly waits until a restored controller has received vote requests from all other voters except the given one.
func (n *testNode) awaitsOnly(t *testing.T, voter kafka.NodeID) {
	t.Helper()
	until(t, "the restored controller waits for one voter", func() bool { return slices.Equal(n.host.AwaitedVoters(), []kafka.NodeID{voter}) })
}

func TestRestoredVoterCannotLoseCommits(t *testing.T) {
	t.Parallel()
	needInodes(t)
	for name, allCopied := range map[string]bool{"one copy": false, "all directories are copies": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, committed := forgetCommits(t)
			for _, n := range c.nodes[1:] {
				if allCopied {
					n.cfg.Dir = n.copyDir()
				}
			}
			c.nodes[0].mustStart()
			c.nodes[2].mustStart()
			c.nodes[0].awaitsOnly(t, 2)
			// A restart must not turn the copy into an original.
			c.nodes[0].stop()
			c.nodes[0].mustStart()
			c.nodes[0].awaitsOnly(t, 2)

			c.nodes[1].mustStart()
			_, claim := c.lead()
			c.caughtUp(claim.End)
			if !bytes.HasPrefix(c.nodes[0].log(), committed) {
				t.Fatal("committed entries were lost")
			}

			// After catching up, the restored controller completes a majority again.
			until(t, "no vote is restricted", func() bool {
				return !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return n.host.elig.gate.Load() != nil })
			})
			c.stop()
			c.nodes[0].mustStart()
			c.nodes[2].mustStart()
			c.lead()
		})
	}
}

func TestCopyOverExistingFileIsDetected(t *testing.T) {
	t.Parallel()
	needInodes(t)
	n := startCluster(t, 1).nodes[0]
	h := n.host
	old, err := os.ReadFile(h.inodeFile())
	if err != nil {
		t.Fatal(err)
	}
	if n.stop(); h.isCopy() {
		t.Fatal("the original was detected as a copy")
	}
	if err := os.WriteFile(h.inodeFile(), old, 0o600); err != nil {
		t.Fatal(err)
	}
	if !h.isCopy() {
		t.Error("the copy is not detected")
	}
}

// An operator who accepts an outdated copy has the same effect as a disk snapshot, which cannot be detected.
func TestDivergedFollowerStops(t *testing.T) {
	t.Parallel()
	c, committed := forgetCommits(t)
	c.nodes[0].mustStart()
	c.nodes[2].mustStart()
	c.nodes[0].deleteInodeFile()
	c.lead()
	// The new leader must be in a later term than the intact controller, or that controller would depose it.
	for range 3 {
		c.stop()
		c.nodes[0].mustStart()
		c.nodes[2].mustStart()
		c.lead()
	}

	intact := c.nodes[1]
	intact.mustStart()
	until(t, "the intact controller detects the divergence", func() bool { return len(intact.host.Diverged()) > 0 })
	if err := <-intact.host.Diverged(); !errors.Is(err, errDiverged) {
		t.Errorf("got error %v, want errDiverged", err)
	}
	if !bytes.Equal(intact.log(), committed) {
		t.Error("the intact controller has changed its log")
	}
	other, wanted := c.nodes[0], []kafka.NodeID{intact.host.self.NodeID}
	until(t, "the other controllers receive the report", func() bool {
		return slices.Equal(other.host.DivergedVoters(), wanted) && slices.Equal(c.nodes[2].host.DivergedVoters(), wanted)
	})
	intact.stop()
	other.stop()
	other.mustStart()
	if got := other.host.DivergedVoters(); !slices.Equal(got, wanted) {
		t.Errorf("after a restart, the diverged voters are %v, want %v", got, wanted)
	}

	// A controller that has missed the report receives it when the diverged controller tries to start.
	dir := other.host.cfg.Dir
	other.stop()
	file, _, err := membership.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	file.DivergedPeers = nil
	if err := file.Write(dir); err != nil {
		t.Fatal(err)
	}
	other.mustStart()
	intact.refused("committed different metadata", "The controllers have diverged")
	until(t, "the report is repeated", func() bool { return slices.Equal(other.host.DivergedVoters(), wanted) })
}

func TestContradiction(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n, claim := c.lead()
	term := n.host.leads.now.Load().Term
	c.write(n, claim, 3, 100)
	until(t, "the applied index is published", func() bool { return n.host.machine.applied.Load() == n.store.AppliedIndex() })
	applied := n.store.AppliedIndex()
	until(t, "the entry is saved, which a single voter does after applying it", func() bool {
		_, saved := n.host.divergence.log.GetRange()
		return saved >= applied
	})
	stored, err := n.host.divergence.log.Entries(applied, applied+1, math.MaxUint64)
	if err != nil {
		t.Fatal(err)
	}
	same := stored[0]
	otherTerm, otherCommand, next := same, same, same
	otherTerm.Term, otherCommand.Cmd, next.Index = term+1, nil, applied+1
	for _, test := range []struct {
		name       string
		from, term uint64
		entry      raftpb.Entry
		want       bool
	}{
		{"a repeated entry", 2, term + 1, same, false},
		{"a new entry", 1, term, next, false},
		{"a deposed leader", 2, term - 1, otherCommand, false},
		{"another term", 2, term + 1, otherTerm, true},
		{"another command", 1, term, otherCommand, true},
		{"a second leader of the term", 2, term, same, true},
	} {
		check := newDivergenceCheck(n.host.divergence.log, n.host.machine, func(id ReplicaID) kafka.NodeID { return kafka.NodeID(id) })
		check.contradiction(&raftpb.Message{Type: raftpb.Heartbeat, From: 1, Term: term})
		check.contradiction(&raftpb.Message{Type: raftpb.RequestPreVote, From: 3, Term: term + 5})
		why := check.contradiction(&raftpb.Message{Type: raftpb.Replicate, From: test.from, Term: test.term, Entries: []raftpb.Entry{test.entry}})
		if (why != "") != test.want {
			t.Errorf("%s: got contradiction %q", test.name, why)
		}
	}
}

// A leader that probes for the end of the common log may reach only the follower's last entry, which can be empty.
func TestContradictionOfAnEmptyEntry(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	until(t, "all committed entries are applied", func() bool { return n.host.caughtUp(t.Context()) })
	_, last := n.host.divergence.log.GetRange()
	n.stop()
	n.mustStart()
	const term = 100
	m := raftpb.Message{Type: raftpb.Replicate, Term: term, LogIndex: last - 1, Entries: []raftpb.Entry{{Index: last, Term: term}}}
	if n.host.divergence.contradiction(&m) == "" {
		t.Error("the contradiction is not detected")
	}
}

func TestVoteGate(t *testing.T) {
	var voters []Replica
	for node := range 3 {
		voters = append(voters, Replica{NodeID: kafka.NodeID(node), DirectoryID: testDirectory(node), Instance: 1})
	}
	const self, lagging, intact = 0, 1, 2
	gate := newVoteGate(voters[self].ID(), func() []Replica { return voters })
	for i, step := range []struct {
		kind raftpb.MessageType
		from int
		end  lastEntry
		want bool
	}{
		{raftpb.RequestPreVote, self, lastEntry{1, 5}, true},
		{raftpb.RequestPreVote, lagging, lastEntry{1, 9}, false}, // One voter is missing.
		{raftpb.RequestVote, lagging, lastEntry{1, 9}, false},
		{raftpb.RequestPreVoteResp, lagging, lastEntry{}, false},
		{raftpb.RequestVote, self, lastEntry{1, 5}, false},
		{raftpb.RequestPreVote, intact, lastEntry{2, 7}, true}, // The term counts before the index.
		{raftpb.RequestPreVoteResp, self, lastEntry{}, true},
		{raftpb.RequestVote, lagging, lastEntry{1, 9}, false},
		{raftpb.RequestVote, intact, lastEntry{2, 7}, true},
		{raftpb.RequestPreVoteResp, lagging, lastEntry{}, false},
		{raftpb.TimeoutNow, intact, lastEntry{}, false},
		{raftpb.Replicate, intact, lastEntry{}, true},
		{raftpb.RequestPreVote, self, lastEntry{2, 7}, true}, // The copy itself can be the best log.
		{raftpb.RequestPreVoteResp, lagging, lastEntry{}, true},
		{raftpb.RequestVote, self, lastEntry{2, 7}, true},
	} {
		m := raftpb.Message{Type: step.kind, From: uint64(voters[step.from].ID()), LogTerm: step.end.term, LogIndex: step.end.index}
		if got := gate.passes(&m); got != step.want {
			t.Errorf("step %d: %v from node %d: got passes = %t", i, step.kind, step.from, got)
		}
	}
}

func TestSingleVoterAnnouncesOnlySavedCommits(t *testing.T) {
	t.Parallel()
	n, _ := startCluster(t, 1).lead()
	_, saved := n.host.divergence.log.GetRange()
	messages := []raftpb.Message{{Type: raftpb.Replicate, Commit: saved + 1}, {Type: raftpb.Replicate, Commit: saved - 1}}
	if n.host.limitCommits(messages); messages[0].Commit != saved || messages[1].Commit != saved-1 {
		t.Errorf("the commit indexes are %d and %d, and the log is saved up to %d", messages[0].Commit, messages[1].Commit, saved)
	}
}
