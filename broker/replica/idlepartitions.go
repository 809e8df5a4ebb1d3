package replica

import (
	"sync"
	"sync/atomic"

	"kvorum/broker/internal/loop"
	"kvorum/internal/kafka"
)

// IdlePartitions tracks the idle partitions of a follower's fetch session. Fetches skip an idle partition until it changes, so replicating a record costs
// the same with ten thousand idle partitions as with none. (An Apache Kafka leader reads every partition of a session on every fetch.)
//
// Create it with NewIdlePartitions. It is safe for concurrent use and need not be closed, because a partition references at most one set per follower, and
// only until the partition changes.
type IdlePartitions struct {
	wake chan struct{} // capacity 1; signals that changed is not empty
	// parkedUntilMs is when the follower's latest parked fetch has ended or will end. It is 0 if no fetch was parked.
	parkedUntilMs atomic.Int64

	mu      sync.Mutex // acquired under a partition's mu
	changed []*Partition
}

// idleEntry records a partition's membership in one follower's idle set.
type idleEntry struct {
	follower kafka.BrokerID
	set      *IdlePartitions
}

// NewIdlePartitions returns an empty set.
func NewIdlePartitions() *IdlePartitions { return &IdlePartitions{wake: make(chan struct{}, 1)} }

// Add marks the partition of r as idle, and reports whether it did. The follower must have received everything in r. Add fails if the follower is out
// of sync or not fully caught up, or if the partition has changed since it was read.
func (s *IdlePartitions) Add(follower kafka.BrokerID, r *FetchResult) bool {
	p := r.partition
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changes != r.changes || p.leader == nil || !p.leader.Idle(follower) {
		return false
	}
	for i := range p.idleIn {
		if before := &p.idleIn[i]; before.follower == follower {
			if before.set != s { // usually the set of an earlier session
				before.set.markChanged(p)
			}
			before.set = s
			return true
		}
	}
	p.idleIn = append(p.idleIn, idleEntry{follower, s})
	return true
}

// DrainChanged calls take for each partition that has changed since it was added. These partitions are no longer idle.
func (s *IdlePartitions) DrainChanged(take func(*Partition)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.changed {
		take(p)
	}
	clear(s.changed)
	s.changed = s.changed[:0]
	select {
	case <-s.wake:
	default:
	}
}

func (s *IdlePartitions) markChanged(p *Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = append(s.changed, p)
	loop.Wake(s.wake)
}

// wakeChan returns a channel that receives when an idle partition changes. If s is nil, the channel never receives.
func (s *IdlePartitions) wakeChan() <-chan struct{} {
	if s == nil {
		return nil
	}
	return s.wake
}

// changed records that the result or the effect of a fetch from the partition may now be different. The caller must hold mu.
func (p *Partition) changed() {
	p.changes++
	p.creditParked()
	for _, s := range p.idleIn {
		s.set.markChanged(p)
	}
	clear(p.idleIn)
	p.idleIn = p.idleIn[:0]
}
