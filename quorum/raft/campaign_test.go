package raft

import (
	"context"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// TestSoleVoterLeadsImmediately checks that a sole voter does not wait for the election timeout, on either the first or a later startup. The election
// timeout exceeds the test timeout.
func TestSoleVoterLeadsImmediately(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[0].cfg.Timing = Timing{RTT: 10 * time.Millisecond, Election: uint64(10 * testTimeout / (10 * time.Millisecond)), Heartbeat: 3}
	for range 3 {
		c.start()
		n, claim := c.lead()
		c.write(n, claim, 3, 100)
		c.stop()
	}
}

// TestNewQuorumLeadsImmediately checks that a new quorum does not wait for the election timeout, which exceeds the test timeout.
func TestNewQuorumLeadsImmediately(t *testing.T) {
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.Timing = Timing{RTT: 10 * time.Millisecond, Election: uint64(10 * testTimeout / (10 * time.Millisecond)), Heartbeat: 3}
	}
	c.start()
	n, claim := c.lead()
	c.write(n, claim, 3, 100)
}

// Raft ignores TimeoutNow while it has unapplied entries, and the leader sends it only once. Without redelivery, no decisions could be made for an
// election timeout.
func TestTimeoutNowIsRedelivered(t *testing.T) {
	members := []Replica{{NodeID: 1, DirectoryID: testDirectory(1), Instance: 1}, {NodeID: 2, DirectoryID: testDirectory(2), Instance: 1}}
	h := &Host{self: members[0], elig: &eligibility{}, timeoutNow: make(chan raftpb.MessageBatch, 1), cfg: Config{Timing: Timing{RTT: time.Second, Election: 120}}}
	h.leads = newLeadership(members[0].ID(), nil, h.elig)
	h.members.Store(&members)
	h.leads.now.Store(&Leadership{Term: 7, Leader: 2})
	deliveries, done := 0, make(chan struct{})
	deliver := func(batch raftpb.MessageBatch) {
		if m := batch.Requests[0]; m.Type != raftpb.TimeoutNow || m.Term != 7 || m.From != uint64(members[1].ID()) {
			t.Errorf("Raft received %+v", m)
		}
		if deliveries++; deliveries == 3 { // Raft starts an election
			h.leads.now.Store(&Leadership{Term: 8, Leader: kafka.NoNode})
			close(done)
		}
	}
	h.queueTimeoutNow(raftpb.MessageBatch{Requests: []raftpb.Message{{Type: raftpb.TimeoutNow, Term: 7, From: uint64(members[1].ID())}}})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		h.redeliverTimeoutNow(ctx, deliver)
	}()
	select {
	case <-done:
	case <-time.After(testTimeout):
		t.Errorf("TimeoutNow was not redelivered")
	}
	cancel()
	<-ended
	if deliveries > 3 {
		t.Errorf("TimeoutNow was delivered %d times, want 3", deliveries)
	}
}
