package raft

import (
	"cmp"
	"sync"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// lastEntry identifies the last entry of a Raft log.
type lastEntry struct{ term, index uint64 }

// before reports whether a log that ends at e is less up to date than one that ends at other, as Raft defines it.
func (e lastEntry) before(other lastEntry) bool {
	return cmp.Or(cmp.Compare(e.term, other.term), cmp.Compare(e.index, other.index)) < 0
}

// voteGate filters the election messages of a replica that may have forgotten entries.
//
// Raft lets a voter support any candidate whose log is as up to date as the voter's own. That protects a committed entry
// only if the voter still has it. The gate compares a candidate with every voter instead, so one intact voter with the
// entry is enough. It learns the log ends from the vote requests that each voter sends while there is no leader, so it
// needs no messages of its own. Dropping a message is always safe in raft.
type voteGate struct {
	self   ReplicaID
	voters func() []Replica

	mu   sync.Mutex
	ends map[ReplicaID]lastEntry // Only voters are keys.
}

func newVoteGate(self ReplicaID, voters func() []Replica) *voteGate {
	return &voteGate{self: self, voters: voters, ends: map[ReplicaID]lastEntry{}}
}

// passes reports whether a message to or from this replica may be delivered. A nil gate passes every message.
func (g *voteGate) passes(m *raftpb.Message) bool {
	if g == nil {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	from, incoming := ReplicaID(m.From), ReplicaID(m.From) != g.self
	switch m.Type {
	case raftpb.RequestPreVote, raftpb.RequestVote:
		g.record(from, lastEntry{m.LogTerm, m.LogIndex})
		// This replica's own pre-vote requests are always sent, because other restored replicas wait for its log end.
		return !incoming && m.Type == raftpb.RequestPreVote || g.isBest(from)
	case raftpb.RequestPreVoteResp:
		// A replica that wins a pre-vote increments its term, which would later force the leader to step down needlessly.
		return !incoming || g.isBest(g.self)
	case raftpb.TimeoutNow:
		return !incoming
	}
	return true
}

func (g *voteGate) record(sender ReplicaID, end lastEntry) {
	for _, voter := range g.voters() {
		if voter.ID() == sender {
			g.ends[sender] = end
		}
	}
}

// isBest reports whether the candidate's log is known to be as up to date as every other voter's log. Raft itself
// compares it with this replica's log.
func (g *voteGate) isBest(candidate ReplicaID) bool {
	end, ok := g.ends[candidate]
	if !ok {
		return false
	}
	for _, voter := range g.voters() {
		if other, ok := g.ends[voter.ID()]; voter.ID() != g.self && (!ok || end.before(other)) {
			return false
		}
	}
	return true
}

// missing returns the other voters whose log ends are not known.
func (g *voteGate) missing() (nodes []kafka.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, voter := range g.voters() {
		if _, ok := g.ends[voter.ID()]; !ok && voter.ID() != g.self {
			nodes = append(nodes, voter.NodeID)
		}
	}
	return nodes
}
