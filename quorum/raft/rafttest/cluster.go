package rafttest

import (
	"fmt"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/quorum/raft"
	"kvorum/quorum/raft/rules"
)

// Cluster is a Group with a store and a raft.Log for each node. A proposal is immediately placed in the log and applied on every node, unless the
// test holds it.
type Cluster struct {
	mu     sync.Mutex
	change *sync.Cond // signaled when any field below changes
	group  *Group
	logs   map[kafka.NodeID]*Log
	held   []*Proposal
	hold   bool
	closed bool

	running sync.WaitGroup
}

// Log is one node's view of a Cluster. It implements raft.Log.
type Log struct {
	cluster   *Cluster
	node      *Node
	directory kafka.DirectoryID
	store     *metadatalog.Store
	deliver   chan raft.Leadership
	done      map[*Proposal]func(raft.Outcome, error)
	paused    bool
}

var _ raft.Log = (*Log)(nil)

// NewCluster returns a quorum over open, empty stores. It writes to the stores until Close, and does not close them.
func NewCluster(base kafka.LeaderEpoch, stores map[kafka.NodeID]*metadatalog.Store) *Cluster {
	c := &Cluster{logs: map[kafka.NodeID]*Log{}}
	c.change = sync.NewCond(&c.mu)
	var ids []kafka.NodeID
	for id := range stores {
		ids = append(ids, id)
	}
	c.group = NewGroup(base, ids...)
	for id, store := range stores {
		l := &Log{
			cluster: c, node: c.group.Node(id), directory: Directory(id),
			store: store, deliver: make(chan raft.Leadership, 1), done: map[*Proposal]func(raft.Outcome, error){},
		}
		c.logs[id] = l
		c.running.Go(l.run)
	}
	return c
}

// Log returns a node's Log.
func (c *Cluster) Log(id kafka.NodeID) *Log { return c.logs[id] }

// Close stops the cluster. No more outcomes are delivered.
func (c *Cluster) Close() {
	c.locked(func() { c.closed = true })
	c.running.Wait()
}

func (c *Cluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	c.change.Broadcast()
}

// Elect makes a node the leader of a new term and notifies every node.
func (c *Cluster) Elect(id kafka.NodeID) (term uint64) {
	c.locked(func() {
		term = c.group.Elect(id)
		for _, l := range c.logs {
			if l.node.UpdateLeadership() {
				l.publishLeadership()
			}
		}
	})
	return term
}

// Hold stops proposals from being placed in the log, as if the quorum had lost its majority.
func (c *Cluster) Hold() { c.locked(func() { c.hold = true }) }

// Release places the held proposals in the log, in the order in which they were proposed.
func (c *Cluster) Release() {
	c.locked(func() {
		c.hold = false
		for _, p := range c.held {
			c.group.Place(p)
		}
		c.held = nil
	})
}

// Pause stops a node from applying commands until Resume is called.
func (c *Cluster) Pause(id kafka.NodeID) { c.locked(func() { c.logs[id].paused = true }) }

// Resume lets a paused node apply commands again.
func (c *Cluster) Resume(id kafka.NodeID) { c.locked(func() { c.logs[id].paused = false }) }

// Copy simulates a paused node receiving a copy of another node's store: its log then starts at the end of a snapshot. files is called before the
// store changes, and must put the snapshot where the node expects it.
func (c *Cluster) Copy(id kafka.NodeID, at kafka.EpochOffset, files func() error) (err error) {
	c.locked(func() {
		l := c.logs[id]
		if err = files(); err != nil {
			return
		}
		for l.node.Behind() > 0 && c.group.log[l.node.applied].outcome.End <= at.Offset {
			l.node.Apply()
		}
		err = l.store.Reset(at, uint64(l.node.Applied()), nil)
	})
	return err
}

// publishLeadership delivers the latest leadership, replacing any value that has not been received yet.
func (l *Log) publishLeadership() {
	select {
	case <-l.deliver:
	default:
	}
	l.deliver <- l.node.Leadership
}

// run applies the log to the store and delivers outcomes, in order.
func (l *Log) run() {
	c := l.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closed {
		if !l.paused && l.node.Behind() > 0 {
			l.apply()
			continue
		}
		p, o, err, ok := l.node.Settle(true)
		if !ok {
			c.change.Wait()
			continue
		}
		done := l.done[p]
		delete(l.done, p)
		c.mu.Unlock()
		done(o, err)
		c.mu.Lock()
	}
}

func (l *Log) apply() {
	batches, _ := l.node.Apply()
	if err := l.store.Append(metadatalog.Append{Batches: batches, AppliedIndex: uint64(l.node.Applied())}); err != nil {
		panic(fmt.Sprintf("rafttest: node %d applies command %d: %v", l.node.ID, l.node.Applied(), err))
	}
}

func (l *Log) propose(cmd rules.Command, done func(raft.Outcome, error)) {
	l.cluster.locked(func() {
		p := l.node.Propose(cmd)
		l.done[p] = done
		if l.cluster.hold {
			l.cluster.held = append(l.cluster.held, p)
			return
		}
		l.cluster.group.Place(p)
	})
}

// Append implements raft.Log.
func (l *Log) Append(epoch kafka.LeaderEpoch, base kafka.Offset, batches []byte, done func(raft.Outcome, error)) {
	l.propose(rules.Command{Kind: rules.Append, Epoch: epoch, Base: base, Batches: append([]byte(nil), batches...)}, done)
}

// Claim implements raft.Log.
func (l *Log) Claim(term uint64, batch, batchIfEmpty []byte, done func(raft.Outcome, error)) {
	l.propose(rules.Command{Kind: rules.Claim, Node: l.node.ID, Directory: l.directory, Term: term,
		Batches: append([]byte(nil), batch...), BatchIfEmpty: append([]byte(nil), batchIfEmpty...)}, done)
}

// Leadership implements raft.Log.
func (l *Log) Leadership() <-chan raft.Leadership { return l.deliver }

// StoredState implements raft.Log. It returns the state of the whole group.
func (l *Log) StoredState() (s raft.State, err error) {
	l.cluster.locked(func() { s = l.cluster.group.State() })
	return s, nil
}

// Store implements raft.Log.
func (l *Log) Store() *metadatalog.Store { return l.store }

// Members implements raft.Log.
func (l *Log) Members() []raft.Member { return nil }
