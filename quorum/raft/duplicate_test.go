package raft

import (
	"testing"
)

// TestCopiedDisk starts a controller and a copy of it. The copy must fail to start while the original is running, and the quorum must keep working.
func TestCopiedDisk(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, claim := c.lead()
	c.caughtUp(claim.End)
	n := c.nodes[0]
	if n == leader {
		n = c.nodes[1]
	}
	n.stop()
	dir := n.copyDir()
	n.mustStart()
	leader, claim = c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)

	twin := &testNode{t: t, cfg: n.cfg}
	twin.cfg.Dir, twin.cfg.ListenAddress = dir, freeAddress(t)
	twin.refused("another process is running")
	leader, claim = c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)
}
