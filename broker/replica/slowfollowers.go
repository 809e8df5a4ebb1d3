package replica

import (
	"context"
	"sync"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
)

// sampleInterval is how often the replication latency of a partition with acks=all writes is evaluated.
const sampleInterval = 500 * time.Millisecond

// sampledPartitions is the set of partitions with a latency sample in progress, so idle partitions cost nothing. It is safe for concurrent use.
type sampledPartitions struct {
	wake chan struct{} // capacity 1; signals that the set is not empty

	mu  sync.Mutex // acquired under a partition's mu
	set map[*Partition]struct{}
}

func (s *sampledPartitions) add(p *Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.set == nil {
		s.set = map[*Partition]struct{}{}
		s.wake <- struct{}{} // never blocks, because take follows each receive
	}
	s.set[p] = struct{}{}
}

func (s *sampledPartitions) take() map[*Partition]struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := s.set
	s.set = nil
	return set
}

// watchSlowFollowers evaluates the latency samples until ctx is done.
func (ps *Partitions) watchSlowFollowers(ctx context.Context) {
	timer := ps.clock.NewTimer(sampleInterval)
	defer timer.Stop()
	for timer.Stop(); ; {
		select {
		case <-ps.sampled.wake:
			timer.Reset(sampleInterval)
		case <-timer.C():
			ps.evaluateSamples()
		case <-ctx.Done():
			return
		}
	}
}

func (ps *Partitions) evaluateSamples() {
	removals := map[kafka.BrokerID]int{}
	for p := range ps.sampled.take() {
		if slow := p.evaluateSample(); slow != kafka.NoLeader {
			removals[slow]++
			ps.counters.slowFollowerRemovals.Add(1)
		}
	}
	for id, n := range removals {
		ps.logger.Warn("removing a slow follower from the ISR", "broker", id, "partitions", n)
	}
}

// evaluateSample returns the follower that the leader proposes to remove, or kafka.NoLeader.
func (p *Partition) evaluateSample() kafka.BrokerID {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		return kafka.NoLeader
	}
	e := p.leader.Step(core.EvaluateSample{NowMs: p.owner.nowMs()})
	if p.applyEffects(e); p.leader.Sampling() {
		p.owner.sampled.add(p)
	}
	for _, id := range p.leader.ISR() {
		if e.Propose != nil && !e.Propose.Has(id) {
			return id
		}
	}
	return kafka.NoLeader
}
