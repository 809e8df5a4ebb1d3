package balance

import (
	"fmt"
	"iter"
	"math"
	"slices"
)

// correction is a broker that was found outside the tolerance and has not yet settled.
type correction struct {
	*broker
	why       *cause
	exhausted []bool // by broker index: partners with which no move is possible
}

// evenOut corrects the brokers whose count is outside the tolerance. It always continues with the broker that deviates most, so that no broker passes
// on what it has received. step moves one unit to or from the broker, and reports whether that was possible.
func (s *state) evenOut(m measure, goal Goal, step func(*correction) bool) {
	var open []*correction
	for _, b := range s.brokers {
		if s.uneven(b, m) {
			s.indexReplicas()
			open = append(open, &correction{b, &cause{goal, b.describe(m)}, make([]bool, len(s.brokers))})
		}
	}
	for len(open) > 0 {
		worst := 0
		for i, c := range open {
			if math.Abs(c.excess(m)) > math.Abs(open[worst].excess(m)) {
				worst = i
			}
		}
		if c := open[worst]; s.settled(c.broker, m) || !step(c) {
			open = slices.Delete(open, worst, worst+1)
		}
	}
}

// describe compares b's load with its even share.
func (b *broker) describe(m measure) string {
	switch m {
	case replicas:
		return fmt.Sprintf("broker %d has a replica count of %d, and its even share is %.0f", b.ID, b.load[m], b.share[m])
	case leaders:
		return fmt.Sprintf("broker %d has a leader count of %d, and its even share is %.0f", b.ID, b.load[m], b.share[m])
	case stored:
		return fmt.Sprintf("broker %d stores %s, and its even share is %s", b.ID, formatBytes(float64(b.load[m])), formatBytes(b.share[m]))
	}
	return fmt.Sprintf("broker %d transfers %s/s, and its even share is %s/s", b.ID, formatBytes(float64(b.load[m])), formatBytes(b.share[m]))
}

func formatBytes(n float64) string {
	unit, units := 0, []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for n >= 1024 && unit < len(units)-1 {
		n, unit = n/1024, unit+1
	}
	return fmt.Sprintf("%.1f %s", n, units[unit])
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
		cost, loads := topicInfluence*float64(s.siblings(p, to)-s.siblings(p, from)), p.loadsAt(i)
		for m := leaders; m < measures; m++ {
			if s.perReplica[m] > 0 {
				surplus := loads[m]/s.perReplica[m] - 1
				cost += influence[m] * surplus * (skew[m] + surplus)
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

// evenBytes pursues ReplicaBytes. From the largest partition to the smallest, it moves a replica to the broker with the fewest bytes if that broker
// remains lighter than the source was, by more than half the tolerance.
func (s *state) evenBytes() {
	var all []*partition
	for i := range s.partitions {
		if p := &s.partitions[i]; p.movable && p.size > 0 {
			all = append(all, p)
		}
	}
	causes := make([]*cause, len(s.brokers))
	for i, b := range s.brokers {
		causes[i] = &cause{ReplicaBytes, b.describe(stored)}
	}
	for _, p := range largestFirst(all) {
		for i, from := range p.now {
			var to *broker
			limit := from.load[stored] - p.size - int64(from.share[stored]*s.Tolerance/2)
			for _, b := range s.brokers {
				if b.load[stored] < limit && p.canMove(i, b) && !p.leavesLeaderRacks(i, b) {
					to, limit = b, b.load[stored]
				}
			}
			if to != nil {
				s.move(p, from, to, causes[from.index])
			}
		}
	}
}
