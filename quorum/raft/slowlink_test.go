package raft

import (
	"testing"
	"time"

	"kvorum/internal/testkit/slowlink"
)

// A controller that is far behind catches up over a link so slow that one frame takes many times the stall timeout. The test runs alone, because
// the link falls below its rate on a busy CPU, and the leader then sends the entries several times.
func TestSlowLinkCatchesUp(t *testing.T) {
	const behind, rate, stall = 16, 4 << 20, time.Second // MiB, bytes per second
	c := newCluster(t, 3)
	var links []*slowlink.Link
	peers := append([]Peer(nil), c.nodes[0].cfg.Peers...)
	for i, n := range c.nodes {
		links = append(links, slowlink.New(t, n.cfg.ListenAddress, 1<<30))
		peers[i].RaftAddress = links[i].Addr()
		n.cfg.Peers, n.cfg.stallTimeout = peers, stall
	}
	c.start()
	leader, claim := c.lead()
	c.caughtUp(claim.End)
	late := 0
	if leader == c.nodes[0] {
		late = 1
	}
	c.nodes[late].stop()
	_, claim = c.write(leader, claim, behind, 1<<20)
	links[late].SetRate(rate)
	before, started := links[late].Forwarded(), time.Now()
	if err := c.nodes[late].start(); err != nil {
		t.Fatal(err)
	}
	for deadline := started.Add(2 * time.Minute); c.nodes[late].store.EndOffset() < claim.End; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("at offset %d, want %d, after %d MiB", c.nodes[late].store.EndOffset(), claim.End, (links[late].Forwarded()-before)>>20)
		}
	}
	t.Logf("%d MiB behind, %d MiB through the link, %v", behind, (links[late].Forwarded()-before)>>20, time.Since(started))
}
