package transport

import (
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

// A message that only advances the commit index may be deferred. A probe of the follower's log may not: a response may have been lost, and without
// further writes the leader would never probe again.
func TestOnlyCommitsWait(t *testing.T) {
	const other = kafka.NodeID(2)
	r := &route{t: &Transport{}, to: membership.Replica{NodeID: other}}
	commit := func(index uint64) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.Replicate, LogIndex: index, Commit: index}
	}
	if r.mayWait(commit(1)) {
		t.Error("a commit was deferred before the broker nodes were known")
	}
	r.t.brokerNodes.Store(&map[kafka.NodeID]bool{other: true})
	if r.mayWait(commit(2)) {
		t.Error("a commit was deferred for a node with a broker")
	}
	r.t.brokerNodes.Store(&map[kafka.NodeID]bool{1: true})
	for _, c := range []struct {
		name string
		m    *raftpb.Message
		want bool
	}{
		{"a commit", commit(3), true},
		{"a probe", commit(3), false},
		{"the next commit", commit(4), true},
		{"an entry", &raftpb.Message{Type: raftpb.Replicate, Commit: 5, Entries: make([]raftpb.Entry, 1)}, false},
		{"a probe after an entry", commit(5), false},
		{"a heartbeat", &raftpb.Message{Type: raftpb.Heartbeat, Commit: 6}, false},
		{"a response", &raftpb.Message{Type: raftpb.ReplicateResp, Commit: 6}, false},
	} {
		if got := r.mayWait(c.m); got != c.want {
			t.Errorf("%s: got mayWait = %t", c.name, got)
		}
	}
}

// If commits were deferred with a heartbeat interval of a second or more, a deleted user could still authenticate to other controllers for that long.
func TestNoCommitWaitsForRareHeartbeats(t *testing.T) {
	for heartbeat, wait := range map[uint64]bool{2: true, 10: false} {
		r := &route{t: New(Config{Heartbeat: time.Duration(heartbeat) * 100 * time.Millisecond}, nil), to: membership.Replica{NodeID: 2}}
		r.t.SetBrokerNodes(nil)
		if got := r.mayWait(&raftpb.Message{Type: raftpb.Replicate, Commit: 1}); got != wait {
			t.Errorf("heartbeat interval of %d ticks: got mayWait = %t", heartbeat, got)
		}
	}
}
