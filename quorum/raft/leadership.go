package raft

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// leadership forwards Raft leadership changes from dragonboat's goroutine, which must never block, to one reader and to the proposer.
type leadership struct {
	self   ReplicaID
	nodeOf func(ReplicaID) kafka.NodeID
	// now is stored before the change is delivered, so a reader that acts on a delivered value finds that value or a later one here.
	now       atomic.Pointer[Leadership]
	deliver   chan Leadership // capacity 1; holds the latest value
	changed   chan struct{}   // capacity 1; wakes the proposer
	elig      *eligibility
	tickState *tickState // input for Raft's logical clock, which depends on the leader

	mu            sync.Mutex // held briefly, never during I/O
	raft          Leadership // the leadership that Raft reports
	unwritable    bool       // this replica cannot write, so it is not the leader even if Raft says so
	heartbeatTerm uint64     // the highest term in a heartbeat from another replica
}

func newLeadership(self ReplicaID, nodeOf func(ReplicaID) kafka.NodeID, elig *eligibility) *leadership {
	l := &leadership{self: self, nodeOf: nodeOf, deliver: make(chan Leadership, 1), changed: make(chan struct{}, 1), elig: elig, tickState: newTickState()}
	l.raft.Leader = kafka.NoNode
	elig.leaderless.Store(new(time.Now()))
	l.now.Store(&Leadership{Leader: kafka.NoNode})
	return l
}

// LeaderUpdated is called from a single dragonboat goroutine.
func (l *leadership) LeaderUpdated(info raftio.LeaderInfo) {
	n := Leadership{Term: info.Term, Leader: kafka.NoNode, Self: info.LeaderID == uint64(l.self)}
	if info.LeaderID != raftio.NoLeader {
		n.Leader = l.nodeOf(ReplicaID(info.LeaderID))
		l.elig.leaderless.Store(nil)
		l.elig.sawLeader.Store(true)
	} else {
		l.elig.leaderless.CompareAndSwap(nil, new(time.Now()))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.raft = n
	l.publish()
}

// setWritable records whether this replica can write. While it cannot, it is not reported as leader. Raft itself changes the leader later, or never
// if this replica is the only voter.
func (l *leadership) setWritable(writable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unwritable = !writable
	if l.raft.Self {
		l.publish()
	}
}

// recordHeartbeats ends this replica's leadership if another replica leads a later term. Raft cannot process the messages while it waits for a stalled
// disk, and brokers would keep following this controller until then.
func (l *leadership) recordHeartbeats(messages []raftpb.Message) {
	for i := range messages {
		if m, now := &messages[i], l.now.Load(); now.Self && m.Type == raftpb.Heartbeat && m.Term > now.Term {
			l.mu.Lock()
			l.heartbeatTerm = max(l.heartbeatTerm, m.Term)
			l.publish()
			l.mu.Unlock()
		}
	}
}

// withdraw takes this replica out of the quorum until the process exits. From then on, it reports that there is no leader.
func (l *leadership) withdraw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.elig.lost.Store(true)
	l.publish()
}

// publish delivers the current leadership. The caller must hold mu.
func (l *leadership) publish() {
	n := l.raft
	if n.Self && (l.unwritable || n.Term < l.heartbeatTerm) || l.elig.lost.Load() {
		n.Self, n.Leader = false, kafka.NoNode
	}
	l.now.Store(&n)
	wake(l.changed)
	wake(l.tickState.wakeup)
	for {
		select {
		case l.deliver <- n:
			return
		default:
		}
		select {
		case <-l.deliver: // discard an older value that has not been read
		default:
		}
	}
}

// leads reports whether this replica is the leader of the given term.
func (l *leadership) leads(term uint64) bool {
	n := l.now.Load()
	return n.Self && n.Term == term
}

// wake signals a channel of capacity 1 without blocking.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
