package raft

import (
	"testing"
	"time"
)

// TestCopiedDisk starts a controller and a copy of it: the copy does not run while the controller does,
// and the quorum goes on.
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
	twin.refused("another process runs")
	leader, claim = c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	c.caughtUp(claim.End)
}

// TestPresence: who is heard keeps other processes of its own out, until it has hung up or fallen silent.
func TestPresence(t *testing.T) {
	var p presences
	now := time.Unix(1000, 0)
	want := func(start string, at time.Time, strange bool) {
		t.Helper()
		if got := p.strange(1, start, at); got != strange {
			t.Errorf("process %q is strange: %t", start, got)
		}
	}
	want("a", now, false)
	a := p.enter(1, "a")
	a.heard.Store(now.UnixNano())
	want("a", now, false)
	want("b", now, true)
	want("b", now.Add(presentFor), false) // its machine has vanished
	b := p.enter(1, "b")
	b.heard.Store(now.UnixNano())
	p.leave(1, a)
	want("a", now, true)
	p.leave(1, b)
	want("a", now, false)
	if len(p.all) != 0 {
		t.Errorf("%d processes are remembered", len(p.all))
	}
	for _, text := range []string{"", "host:1#x", "#x"} {
		if address, start := presented(text); text != "" && presentation(address, start) != text {
			t.Errorf("%q is read as %q and %q", text, address, start)
		}
	}
}
