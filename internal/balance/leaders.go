package balance

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// handovers yields the partitions whose leadership can pass from b to another broker (if giving) or from another broker to b, each with that broker.
func (s *state) handovers(b *broker, giving bool) iter.Seq2[*partition, *broker] {
	return func(yield func(*partition, *broker) bool) {
		for p := range s.sample(b) {
			switch leader := p.now[0]; {
			case giving && leader == b:
				for _, follower := range p.now[1:] {
					if p.canLead(follower) && !yield(p, follower) {
						return
					}
				}
			case !giving && leader != b:
				if p.canLead(b) && !yield(p, leader) {
					return
				}
			}
		}
	}
}

// stepLeaderCount moves one leadership to or from c. It prefers a partner that deviates far in the other direction, and a partition whose traffic
// narrows the difference in traffic between the two.
func (s *state) stepLeaderCount(c *correction) bool {
	var best *partition
	var receiver *broker
	highest, left := 0.0, s.sampleSize()
	for p, partner := range s.handovers(c.broker, c.excess(leaders) > 0) {
		gain := c.gap(partner, leaders)
		if gain <= 1+epsilon {
			continue
		}
		from, to := c.giverFirst(partner, leaders)
		if average := s.perReplica[traffic] / s.perReplica[leaders]; average > 0 {
			shifted := float64(p.leaderTraffic()) / average
			gain += float64(measureWeight[traffic] * shifted * ((from.excess(traffic)-to.excess(traffic))/average - shifted))
		}
		if best == nil || gain > highest {
			best, receiver, highest = p, to, gain
		}
		if left--; left == 0 {
			break
		}
	}
	if best == nil {
		return s.relayLeadership(c)
	}
	s.lead(best, receiver, c.why)
	return true
}

// relayLeadership moves one leadership between c and a broker that shares no suitable partition with it. It searches breadth first for a chain of
// handovers, in which the brokers in between keep their counts.
func (s *state) relayLeadership(c *correction) bool {
	type link struct {
		partition *partition
		previous  *broker
	}
	giving, links := c.excess(leaders) > 0, make([]link, len(s.brokers))
	queue := []*broker{c.broker}
	for next := 0; next < len(queue) && len(queue) < len(s.brokers); next++ {
		for p, b := range s.handovers(queue[next], giving) {
			if b == c.broker || links[b.index].partition != nil {
				continue
			}
			links[b.index], queue = link{p, queue[next]}, append(queue, b)
			if c.gap(b, leaders) <= 1+epsilon {
				continue
			}
			for ; b != c.broker; b = links[b.index].previous {
				if l := links[b.index]; giving {
					s.lead(l.partition, b, c.why)
				} else {
					s.lead(l.partition, l.previous, c.why)
				}
			}
			return true
		}
	}
	return false
}

// outsideLeaderRacks reports whether LeaderRacks should change the preferred leader of p.
func (p *partition) outsideLeaderRacks() bool {
	return p.restricted && len(p.LeaderRacks) > 0 && p.movable && p.now[0].leads && !p.prefers(p.now[0])
}

// honorLeaderRacks pursues LeaderRacks. It reorders the replicas if one is in a leader rack, and otherwise moves the preferred leader there.
func (s *state) honorLeaderRacks() {
	for i := range s.partitions {
		p := &s.partitions[i]
		if !p.outsideLeaderRacks() {
			continue
		}
		why := &cause{LeaderRacks, "the topic prefers leaders in rack " + strings.Join(p.LeaderRacks, " or ")}
		var best *broker
		for _, b := range p.now {
			if p.prefers(b) && p.canLead(b) && (best == nil || b.excess(leaders) < best.excess(leaders)) {
				best = b
			}
		}
		if best != nil {
			s.lead(p, best, why)
		} else if !slices.ContainsFunc(p.now, p.prefers) {
			s.enterLeaderRacks(p, why)
		}
	}
}

// enterLeaderRacks moves the preferred leader of p to the broker with the fewest replicas in the leader racks. If that would make the replica counts
// uneven, the broker gives another replica in return.
func (s *state) enterLeaderRacks(p *partition, why *cause) {
	var candidates []*broker
	for _, b := range s.brokers {
		if p.prefers(b) && p.canMove(0, b) {
			candidates = append(candidates, b)
		}
	}
	sortByExcess(candidates, replicas, 1)
	from := p.now[0]
	for _, to := range candidates {
		if s.keepsReplicasEven(from, to, 1) {
			s.move(p, from, to, why)
			return
		}
		s.indexReplicas()
		if back, cost := s.cheapest(s.sample(to), to, from); back != nil && cost < offRackCost {
			s.move(p, from, to, why)
			s.move(back, to, from, why)
			return
		}
	}
}

// keepsReplicasEven reports whether ReplicaCount lets a lower goal move n replicas from one broker to another.
func (s *state) keepsReplicasEven(from, to *broker, n int) bool {
	return !s.pursues(ReplicaCount) || s.keepsEven(from, replicas, -n) && s.keepsEven(to, replicas, n)
}

// sortByExcess sorts brokers by their excess, ascending (direction 1) or descending (direction -1).
func sortByExcess(brokers []*broker, m measure, direction float64) {
	slices.SortStableFunc(brokers, func(a, b *broker) int { return cmp.Compare(direction*a.excess(m), direction*b.excess(m)) })
}
