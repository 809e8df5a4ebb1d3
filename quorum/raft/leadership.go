package raft

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftio"

	"kvorum/internal/kafka"
)

// leadership passes raft's opinion on, from dragonboat's goroutine, which must
// never wait, to one reader and to the proposer.
type leadership struct {
	self   ReplicaID
	nodeOf func(ReplicaID) kafka.NodeID
	// now is stored before it is delivered: who acts on a delivered one finds at
	// least that one here.
	now     atomic.Pointer[Leadership]
	deliver chan Leadership // of 1: the newest
	changed chan struct{}   // of 1: wakes the proposer
	fit     *fitness
	pulse   *pulse // what raft's clock goes by, which depends on who leads

	mu     sync.Mutex // held for a moment, never over I/O
	raft   Leadership // what raft says
	unable bool       // this replica cannot write, so that it does not lead whatever raft says
}

func newLeadership(self ReplicaID, nodeOf func(ReplicaID) kafka.NodeID, fit *fitness) *leadership {
	l := &leadership{self: self, nodeOf: nodeOf, deliver: make(chan Leadership, 1), changed: make(chan struct{}, 1), fit: fit, pulse: newPulse()}
	l.raft.Leader = kafka.NoNode
	fit.leaderless.Store(time.Now().UnixNano())
	l.now.Store(&Leadership{Leader: kafka.NoNode})
	return l
}

// LeaderUpdated is called by one goroutine of dragonboat.
func (l *leadership) LeaderUpdated(info raftio.LeaderInfo) {
	n := Leadership{Term: info.Term, Leader: kafka.NoNode, Self: info.LeaderID == uint64(l.self)}
	if info.LeaderID != raftio.NoLeader {
		n.Leader = l.nodeOf(ReplicaID(info.LeaderID))
		l.fit.leaderless.Store(0)
		l.fit.led.Store(true)
	} else {
		l.fit.leaderless.CompareAndSwap(0, time.Now().UnixNano())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.raft = n
	l.publish()
}

// able says whether this replica can write. While it cannot, it does not lead; raft
// finds out later, or never where it is alone.
func (l *leadership) able(able bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unable = !able
	if l.raft.Self {
		l.publish()
	}
}

// withdraw takes this replica out of the quorum for the rest of the process: it neither leads nor knows a leader.
func (l *leadership) withdraw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fit.lost.Store(true)
	l.publish()
}

// publish delivers what holds now. mu is held.
func (l *leadership) publish() {
	n := l.raft
	if l.unable && n.Self || l.fit.lost.Load() {
		n.Self, n.Leader = false, kafka.NoNode
	}
	l.now.Store(&n)
	wake(l.changed)
	wake(l.pulse.stir)
	for {
		select {
		case l.deliver <- n:
			return
		default:
		}
		select {
		case <-l.deliver: // an older one that nobody has taken
		default:
		}
	}
}

// leads reports whether this replica leads by a term.
func (l *leadership) leads(term uint64) bool {
	n := l.now.Load()
	return n.Self && n.Term == term
}

// wake makes a channel of one element ready.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
