package balance

import (
	"iter"
	"math"
	"slices"
)

// correction is a broker that was found outside the tolerance and has not yet settled.
type correction struct {
	*broker
	why       *cause
	aim       float64 // the deviation at which the correction ends
	exhausted []bool  // by broker index: partners with which no move is possible
}

// evenOut corrects the brokers whose count is outside the tolerance. It always continues with the broker that deviates most, so that no broker passes
// on what it has received. step moves one unit to or from the broker, and reports whether that was possible.
func (s *state) evenOut(m measure, goal Goal, step func(*correction) bool) {
	var open []*correction
	for _, b := range s.brokers {
		if s.uneven(b, m) {
			s.indexReplicas()
			s.fillsBroker = s.fillsBroker || m == replicas && b.excess(m) < -b.share[m]/4
			open = append(open, &correction{b, &cause{goal, b.describe(m)}, s.aim(b, m), make([]bool, len(s.brokers))})
		}
	}
	for len(open) > 0 {
		worst := 0
		for i, c := range open {
			if math.Abs(c.excess(m)) > math.Abs(open[worst].excess(m)) {
				worst = i
			}
		}
		if c := open[worst]; math.Abs(c.excess(m)) <= c.aim || !step(c) {
			open = slices.Delete(open, worst, worst+1)
		}
	}
}

// extraCopies limits the copying that only keeps a distance from the edge of the tolerance, as a fraction of the copying that is required.
const extraCopies = 0.1

// aim returns the deviation to which b's uneven count is corrected. That is half the tolerance if it costs little more than reaching the edge. Counts
// have no noise, so a count at the edge stays within the tolerance until partitions are added or removed.
func (s *state) aim(b *broker, m measure) float64 {
	tolerated := s.tolerated(b, m)
	aim := max(tolerated/2, 1-epsilon)
	if m == replicas {
		aim = max(aim, tolerated-float64(extraCopies*(math.Abs(b.excess(m))-tolerated)))
	}
	return aim
}

// stepReplicaCount moves one replica between c and the broker that deviates most in the other direction.
func (s *state) stepReplicaCount(c *correction) bool {
	for {
		var partner *broker
		widest := 1 + epsilon // across a smaller gap, the two brokers would only trade places
		for _, b := range s.brokers {
			if gap := c.gap(b, replicas); gap > widest && b.receives && !c.exhausted[b.index] {
				partner, widest = b, gap
			}
		}
		if partner == nil {
			return false
		}
		from, to := c.giverFirst(partner, replicas)
		if p := s.chooseReplica(from, to); p != nil {
			s.move(p, from, to, c.why)
			return true
		}
		c.exhausted[partner.index] = true
	}
}

// chooseReplica returns the best partition to move from one broker to another, or nil if none may move. Redirecting a replica that the plan copies
// anyway is free, so such replicas come first.
func (s *state) chooseReplica(from, to *broker) *partition {
	redirected := func(yield func(*partition) bool) {
		for _, i := range slices.Backward(from.incoming) {
			if !yield(&s.partitions[i]) {
				return
			}
		}
	}
	if p, cost := s.cheapest(redirected, from, to); p != nil && cost < offRackCost {
		return p
	}
	p, _ := s.cheapest(s.sample(from), from, to)
	return p
}

// offRackCost makes taking a leader out of its leader racks the last choice.
const offRackCost = 1e30

// cheapest compares the first few candidates that may move. It prefers the replica that leaves both brokers with the bytes, traffic and leaders that
// correspond to their replica counts. A new broker therefore receives a cross section of the cluster, not the smallest partitions.
func (s *state) cheapest(candidates iter.Seq[*partition], from, to *broker) (best *partition, lowest float64) {
	var skew [measures]float64 // how much more of each measure to has than from, beyond what the counts explain, in average replicas
	for m := leaders; m < measures; m++ {
		if s.perReplica[m] > 0 {
			skew[m] = (to.excess(m)-from.excess(m))/s.perReplica[m] - (to.excess(replicas) - from.excess(replicas))
		}
	}
	// Even bytes are not a goal, so an imbalance from before the plan is no reason to copy larger replicas.
	if s.perReplica[stored] > 0 {
		skew[stored] = max(skew[stored], s.gainedBeyondCount(to)-s.gainedBeyondCount(from))
	}
	left := s.sampleSize()
	for p := range candidates {
		i := slices.Index(p.now, from)
		if !p.canMove(i, to) {
			continue
		}
		cost, loads := topicWeight*float64(s.topicReplicas(p, to)-s.topicReplicas(p, from)), p.loadsAt(i)
		for m := leaders; m < measures; m++ {
			if s.perReplica[m] > 0 {
				surplus := loads[m]/s.perReplica[m] - 1
				cost += float64(measureWeight[m] * surplus * (skew[m] + surplus))
			}
		}
		if p.leavesLeaderRacks(i, to) {
			cost = offRackCost
		}
		if best == nil || cost < lowest {
			best, lowest = p, cost
		}
		if left--; left == 0 {
			break
		}
	}
	return best, lowest
}

// gainedBeyondCount returns the bytes that the plan adds to b beyond what its change in the replica count explains, in average replicas.
func (s *state) gainedBeyondCount(b *broker) float64 {
	return float64(b.disk.arriving-b.disk.departing)/s.perReplica[stored] - float64(len(b.incoming)-len(b.outgoing))
}

// sampleSize returns the number of candidates to compare for one step. In a large cluster, each choice matters less and there are more to make.
func (s *state) sampleSize() int { return min(max(1<<21/len(s.partitions), 12), 256) }

// sample yields all partitions on b in a scattered order, so that the first few belong to different topics. Each call continues where the last stopped.
func (s *state) sample(b *broker) iter.Seq[*partition] {
	const stride = 2147483647 // a prime, so that the walk visits every element
	return func(yield func(*partition) bool) {
		n := len(b.held)
		if n == 0 {
			return
		}
		step := stride % n
		b.cursor %= n
		for range n {
			if b.cursor += step; b.cursor >= n {
				b.cursor -= n
			}
			if !yield(&s.partitions[b.held[b.cursor]]) {
				return
			}
		}
	}
}
