package balance

import "math"

// epsilon absorbs rounding errors in even shares.
const epsilon = 1e-6

// quota is a total load to distribute, with the least and the most that each rack can take.
type quota struct {
	total       float64
	least, most []float64
}

func newQuota(racks int) quota {
	return quota{least: make([]float64, racks), most: make([]float64, racks)}
}

// perBroker returns the even share of a broker in each rack, given the number of brokers per rack. All brokers get the same share, except in racks
// whose limits do not allow it.
func (q quota) perBroker(brokers []int) []float64 {
	shares := make([]float64, len(brokers))
	low, high := 0.0, q.total
	for range 64 {
		level, sum := (low+high)/2, 0.0
		for r, n := range brokers {
			if n > 0 {
				shares[r] = min(max(level, q.least[r]/float64(n)), q.most[r]/float64(n))
				sum += float64(shares[r] * float64(n))
			}
		}
		if sum < q.total {
			low = level
		} else {
			high = level
		}
	}
	return shares
}

// computeShares sets the even shares of the brokers. A share does not depend on how the load is distributed among the brokers that have one, so
// evening out the load does not change it. If expecting is true, the shares include the replicas that are about to leave lost and draining brokers.
func (s *state) computeShares(expecting bool) {
	receiving, leading := make([]int, len(s.racks)), make([]int, len(s.racks))
	for _, b := range s.brokers {
		receiving[b.rack] = s.racks[b.rack].receiving
		if b.leads {
			leading[b.rack]++
		}
	}
	count, bytes, inbound := s.replicaQuotas(receiving, expecting)
	led, outbound := s.leaderQuotas(leading, expecting)
	counts, sizes, in := count.perBroker(receiving), bytes.perBroker(receiving), inbound.perBroker(receiving)
	leads, out := led.perBroker(leading), outbound.perBroker(leading)
	for _, b := range s.brokers {
		if b.leads {
			b.share = [measures]float64{replicas: counts[b.rack], leaders: leads[b.rack], stored: sizes[b.rack], traffic: in[b.rack] + out[b.rack]}
		}
	}
	n := max(count.total, 1)
	s.perReplica = [measures]float64{replicas: 1, leaders: led.total / n, stored: bytes.total / n, traffic: (inbound.total + outbound.total) / n}
}

// vacates reports whether the plan should take p's replica off b.
func (p *partition) vacates(b *broker) bool { return b.leaving && p.hasSource && !p.Frozen }

// replicaQuotas returns the quotas for the replica count, the stored bytes and the inbound traffic. An evenly spread partition fills all racks to the
// same level, or to one replica less, except for the racks that have too few brokers.
func (s *state) replicaQuotas(brokers []int, expecting bool) (count, bytes, inbound quota) {
	var byFactor [][3]int64 // the three loads of one replica, summed over the partitions that have so many replicas to distribute
	for i := range s.partitions {
		p, n := &s.partitions[i], 0
		for _, b := range p.now {
			if b.receives || expecting && p.vacates(b) {
				n++
			}
		}
		for len(byFactor) <= n {
			byFactor = append(byFactor, [3]int64{})
		}
		byFactor[n][0]++
		byFactor[n][1] += p.size
		byFactor[n][2] += p.produce
	}
	all := capacity(brokers, math.MaxInt)
	quotas := [3]quota{newQuota(len(brokers)), newQuota(len(brokers)), newQuota(len(brokers))}
	for factor, sums := range byFactor {
		factor, level := min(factor, all), 1
		for capacity(brokers, level) < factor {
			level++
		}
		spare := capacity(brokers, level) - factor
		for m := range quotas {
			q, load := &quotas[m], float64(sums[m])
			q.total += float64(load * float64(factor))
			for r, n := range brokers {
				q.least[r] += float64(load * float64(max(min(n, level-1), min(n, level)-spare)))
				q.most[r] += float64(load * float64(min(n, level, factor)))
			}
		}
	}
	return quotas[0], quotas[1], quotas[2]
}

// capacity returns the number of replicas of one partition that fit into the racks, with at most level in each.
func capacity(brokers []int, level int) (sum int) {
	for _, n := range brokers {
		sum += min(n, level)
	}
	return sum
}

// leaderQuotas returns the quotas for the leader count and the outbound traffic. Only leader racks limit them.
func (s *state) leaderQuotas(brokers []int, expecting bool) (count, outbound quota) {
	count, outbound = newQuota(len(brokers)), newQuota(len(brokers))
	var freeCount, freeOutbound float64
	for i := range s.partitions {
		p := &s.partitions[i]
		if !p.now[0].leads && !(expecting && p.vacates(p.now[0])) {
			continue
		}
		out, allowed, last := float64(p.leaderTraffic()), 0, 0
		count.total++
		outbound.total += out
		for r := 0; r < len(brokers) && len(p.LeaderRacks) > 0 && p.movable; r++ {
			if brokers[r] > 0 && p.prefersRack(s.racks[r].name) {
				allowed, last = allowed+1, r
				count.most[r]++
				outbound.most[r] += out
			}
		}
		switch allowed {
		case 0:
			freeCount, freeOutbound = freeCount+1, freeOutbound+out
		case 1:
			count.least[last]++
			outbound.least[last] += out
		}
	}
	for r := range brokers {
		count.most[r] += freeCount
		outbound.most[r] += freeOutbound
	}
	return count, outbound
}

// takesPart reports whether b has an even share of m to keep to.
func (b *broker) takesPart(m measure) bool {
	if m == leaders || m == traffic {
		return b.leads
	}
	return b.receives
}

// tolerated returns the deviation from b's even share up to which the planner does not act.
func (s *state) tolerated(b *broker, m measure) float64 {
	switch {
	case m == traffic:
		return max(s.Tolerance*b.share[m], float64(s.MinTraffic))
	case s.ExactCounts:
		return 1 - epsilon
	}
	return max(float64(s.Tolerance*b.share[m])+epsilon, 1-epsilon)
}

// uneven reports whether b deviates from its even share by more than the tolerance.
func (s *state) uneven(b *broker, m measure) bool {
	return b.takesPart(m) && math.Abs(b.excess(m)) > s.tolerated(b, m)
}

// keepsEven reports whether a lower goal may change a count of b by delta: the count must end within the tolerance, or no further from it.
func (s *state) keepsEven(b *broker, m measure, delta int) bool {
	return math.Abs(b.excess(m)+float64(delta)) <= max(s.tolerated(b, m), math.Abs(b.excess(m)))
}

// direction returns 1 if b has more than its share and -1 otherwise.
func (b *broker) direction(m measure) float64 { return math.Copysign(1, b.excess(m)) }

// gap returns how much further b is from its share than other, in the direction in which b deviates.
func (b *broker) gap(other *broker, m measure) float64 {
	return float64(b.direction(m) * (b.excess(m) - other.excess(m)))
}

// giverFirst orders b and its partner so that load flows from the first to the second.
func (b *broker) giverFirst(partner *broker, m measure) (from, to *broker) {
	if b.excess(m) > 0 {
		return b, partner
	}
	return partner, b
}
