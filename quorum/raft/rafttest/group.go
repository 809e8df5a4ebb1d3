package rafttest

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/quorum/raft"
	"kvorum/quorum/raft/rules"
)

// Proposal is a command in flight. It may be placed in the log at any time, even long after its node has lost leadership. It may also be placed more
// than once (Raft proposes a command again if its outcome is unknown), or never.
type Proposal struct {
	Node    kafka.NodeID
	Command rules.Command
	// Term is the Raft term in which the node believed it was leader when it proposed the command.
	Term uint64

	placed  []int // indexes in Group.log
	settled bool
}

// placement is one command in the log.
type placement struct {
	outcome raft.Outcome
	batches []byte
}

// Group is a simulated quorum. It starts no goroutines and is not safe for concurrent use.
type Group struct {
	machine *Machine
	log     []placement
	term    uint64
	leader  kafka.NodeID
	nodes   map[kafka.NodeID]*Node
}

// Node is one node's view of a Group.
type Node struct {
	ID    kafka.NodeID
	group *Group
	// Leadership is the Raft leadership that this node last learned of.
	Leadership raft.Leadership
	applied    int // number of commands applied
	open       []*Proposal
}

// NewGroup returns a quorum of nodes with an empty log and no leader.
func NewGroup(base kafka.LeaderEpoch, nodes ...kafka.NodeID) *Group {
	g := &Group{machine: NewMachine(base), leader: kafka.NoNode, nodes: map[kafka.NodeID]*Node{}}
	for _, id := range nodes {
		g.nodes[id] = &Node{ID: id, group: g, Leadership: raft.Leadership{Leader: kafka.NoNode}}
	}
	return g
}

// BeginAt makes an empty log start at the end of a snapshot.
func (g *Group) BeginAt(end kafka.EpochOffset) { g.machine.end = end }

// Join adds an empty node to the group, replacing any node with the same ID.
func (g *Group) Join(id kafka.NodeID) *Node {
	g.nodes[id] = &Node{ID: id, group: g, Leadership: raft.Leadership{Leader: kafka.NoNode}}
	return g.nodes[id]
}

// Commands returns the number of commands in the log.
func (g *Group) Commands() int { return len(g.log) }

// Node returns a node of the group.
func (g *Group) Node(id kafka.NodeID) *Node { return g.nodes[id] }

// State returns the state after all commands in the log.
func (g *Group) State() raft.State { return g.machine.State }

// End returns the log end offset.
func (g *Group) End() kafka.Offset { return g.machine.End() }

// Elect starts a new Raft term led by the given node. No node has learned of the term yet.
func (g *Group) Elect(id kafka.NodeID) (term uint64) {
	g.term++
	g.leader = id
	return g.term
}

// Leader returns the latest term and its leader, which is kafka.NoNode before the first election.
func (g *Group) Leader() (kafka.NodeID, uint64) { return g.leader, g.term }

// Place appends a copy of a proposal to the log.
func (g *Group) Place(p *Proposal) raft.Outcome {
	o, batches := g.machine.Apply(p.Command)
	p.placed = append(p.placed, len(g.log))
	g.log = append(g.log, placement{outcome: o, batches: batches})
	return o
}

// UpdateLeadership updates the node with the current leadership and reports whether it changed.
func (n *Node) UpdateLeadership() (changed bool) {
	l := raft.Leadership{Term: n.group.term, Leader: n.group.leader, Self: n.group.leader == n.ID}
	changed = l != n.Leadership
	n.Leadership = l
	return changed
}

// Propose creates a proposal from this node.
func (n *Node) Propose(c rules.Command) *Proposal {
	p := &Proposal{Node: n.ID, Command: c, Term: n.Leadership.Term}
	n.open = append(n.open, p)
	return p
}

// Behind returns the number of commands that the node has not applied.
func (n *Node) Behind() int { return len(n.group.log) - n.applied }

// Apply applies the next command and returns the batches that it adds to the log, or nil if there are none. The node must have a command to apply
// (see Behind).
func (n *Node) Apply() (batches []byte, o raft.Outcome) {
	p := n.group.log[n.applied]
	n.applied++
	return p.batches, p.outcome
}

// Settle resolves the oldest open proposal as quorum/raft would. The outcome is definite once this node has applied a copy of the proposal. It is
// ErrIndeterminate once this node has learned that it is no longer the leader in the proposal's term, whatever happened to the proposal. If both
// apply, unsure selects ErrIndeterminate.
func (n *Node) Settle(unsure bool) (p *Proposal, o raft.Outcome, err error, ok bool) {
	if len(n.open) == 0 {
		return nil, raft.Outcome{}, nil, false
	}
	p = n.open[0]
	o, known := n.outcome(p)
	stale := !n.Leadership.Self || n.Leadership.Term != p.Term
	if !known && !stale {
		return nil, raft.Outcome{}, nil, false
	}
	if !known || stale && unsure {
		o, err = raft.Outcome{}, raft.ErrIndeterminate
	}
	p.settled = true
	n.open = n.open[1:]
	return p, o, err, true
}

// outcome returns the outcome of the accepted copy of p or, if none was accepted, of the last copy that the node has applied.
func (n *Node) outcome(p *Proposal) (o raft.Outcome, known bool) {
	for _, i := range p.placed {
		if i >= n.applied {
			break
		}
		if o = n.group.log[i].outcome; o.Accepted {
			return o, true
		}
		known = true
	}
	return o, known
}

// Open returns the number of the node's proposals that have no outcome.
func (n *Node) Open() int { return len(n.open) }

// Restart simulates a crash. The node forgets the leader and its open proposals, which may still be placed in the log. It keeps at most the first
// keep applied commands.
func (n *Node) Restart(keep int) {
	n.Leadership = raft.Leadership{Leader: kafka.NoNode}
	n.open = nil
	n.applied = min(n.applied, keep)
}

// Applied returns the number of commands that the node has applied.
func (n *Node) Applied() int { return n.applied }

// Batches returns the whole batches that this node has applied, starting at an offset.
func (n *Node) Batches(from kafka.Offset) []byte { return n.group.batches(from, n.applied) }

// Batches returns all batches in the log, starting at an offset.
func (g *Group) Batches(from kafka.Offset) []byte { return g.batches(from, len(g.log)) }

// batches returns the batches of the log's first commands entries, starting at an offset. The first batch may be in the middle of a command.
func (g *Group) batches(from kafka.Offset, commands int) []byte {
	var out []byte
	first := commands
	for first > 0 && g.log[first-1].outcome.End > from {
		first--
	}
	for _, p := range g.log[first:commands] {
		for v := range batch.All(p.batches) {
			if v.EndOffset() > from {
				out = append(out, v...)
			}
		}
	}
	return out
}

// Abandon drops the oldest open proposal without an outcome, as happens when the log is busy. The proposal may still be placed in the log.
func (n *Node) Abandon() (p *Proposal, ok bool) {
	if len(n.open) == 0 {
		return nil, false
	}
	p, n.open = n.open[0], n.open[1:]
	p.settled = true
	return p, true
}
