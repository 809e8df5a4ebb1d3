package replica

import (
	"sync"

	"kvorum/internal/kafka"
)

// Sleepers are the partitions of a follower's fetch session in which nothing happens. Its fetches leave them out until
// something does, so that a record costs the same beside ten thousand of them as beside none. (Apache's leader reads every
// partition of a session for every fetch.) Make it with NewSleepers; it is safe for concurrent use, and needs no closing: a
// partition remembers one for each follower, until it changes.
type Sleepers struct {
	stir chan struct{} // of 1: roused has something

	mu     sync.Mutex // taken under that of a partition
	roused []*Partition
}

// sleeper is a partition's place among the Sleepers of one follower.
type sleeper struct {
	follower kafka.BrokerID
	among    *Sleepers
}

// NewSleepers returns Sleepers without a partition.
func NewSleepers() *Sleepers { return &Sleepers{stir: make(chan struct{}, 1)} }

// Add takes the partition of a result that the follower has been told all of, and reports whether it has: not where the
// follower is out of sync or lacks something, and not where the partition has changed since it was read.
func (s *Sleepers) Add(follower kafka.BrokerID, r *FetchResult) bool {
	p := r.partition
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changes != r.changes || p.leader == nil || !p.leader.Idle(follower) {
		return false
	}
	for i := range p.sleepers {
		if before := &p.sleepers[i]; before.follower == follower {
			if before.among != s { // of an earlier session, as a rule
				before.among.rouse(p)
			}
			before.among = s
			return true
		}
	}
	p.sleepers = append(p.sleepers, sleeper{follower, s})
	return true
}

// Roused hands over the partitions that have changed since they were added. They are no longer among the sleepers.
func (s *Sleepers) Roused(take func(*Partition)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.roused {
		take(p)
	}
	clear(s.roused)
	s.roused = s.roused[:0]
	select {
	case <-s.stir:
	default:
	}
}

func (s *Sleepers) rouse(p *Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roused = append(s.roused, p)
	select {
	case s.stir <- struct{}{}:
	default:
	}
}

// stirred receives when a partition is roused; never, of nil.
func (s *Sleepers) stirred() <-chan struct{} {
	if s == nil {
		return nil
	}
	return s.stir
}

// changed notes under mu that what a fetch finds in the partition, or does to it, may be something else now.
func (p *Partition) changed() {
	p.changes++
	for _, s := range p.sleepers {
		s.among.rouse(p)
	}
	clear(p.sleepers)
	p.sleepers = p.sleepers[:0]
}
