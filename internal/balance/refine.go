package balance

import (
	"math"
	"slices"
)

// Limits on refining a plan. They bound its time. A plan with more candidates stays as the greedy search made it.
const (
	maxCandidates       = 1024
	busiestCandidates   = 32 // the partitions with the most traffic in the cluster
	candidatesPerBroker = 4  // of each kind: the replicas with the most traffic per byte, and the ones that are cheapest to return for them
)

// Deviations of traffic, as multiples of the tolerance.
const (
	justInside = 0.95 // what the refinement accepts if the greedy plan ends outside the tolerance
	hopeless   = 3    // if the greedy plan ends this far away, the partitions are too large to reach the tolerance
)

// candidate is a partition that the refinement may change.
type candidate struct {
	*partition
	start, best []*broker // the replicas before the search, and in the best assignment so far
	mayCopy     bool      // otherwise only the preferred leader may change
}

// scope is what one search may change, and what it must achieve.
type scope struct {
	candidates   []*candidate
	destinations []*broker             // the brokers that may receive new replicas
	effort       int                   // multiplies the number of steps
	trafficLimit func(*broker) float64 // the largest acceptable deviation from the broker's even share
}

// mayCopy reports whether a replica of the candidate may move to b, which includes taking a move back.
func (sc *scope) mayCopy(c *candidate, b *broker) bool {
	return c.mayCopy && (!c.isNew(b) || slices.Contains(sc.destinations, b))
}

// noteUnevenTraffic records the first broker that the plan finds outside the traffic tolerance. It is the reason given for the refinement's changes.
func (s *state) noteUnevenTraffic() {
	for _, b := range s.busiestFirst() {
		if s.trafficCause == nil && s.uneven(b, traffic) {
			s.trafficCause = &cause{NetworkTraffic, b.describe(traffic)}
		}
	}
}

// refineTraffic looks for a plan that is as even as the greedy one and copies less. If the greedy plan leaves traffic uneven, it first looks for a plan
// that does not. It only reworks a plan that already has moves, so noise in the rates cannot start it.
func (s *state) refineTraffic() {
	if s.trafficCause == nil {
		return
	}
	candidates := s.chooseCandidates()
	if len(candidates) == 0 {
		return
	}
	var worst float64 // as a multiple of the tolerance
	for _, b := range s.brokers {
		if b.leads {
			worst = max(worst, math.Abs(b.excess(traffic))/s.tolerated(b, traffic))
		}
	}
	if worst > 1 && worst < hopeless {
		inside := func(b *broker) float64 { return justInside * s.tolerated(b, traffic) }
		if s.anneal(scope{candidates: candidates, destinations: s.brokers, effort: 3, trafficLimit: inside}) {
			return
		}
	}
	aim := safeDistance
	if worst <= 1 {
		aim = max(aim, worst)
	}
	noWorse := func(b *broker) float64 { return max(aim*s.tolerated(b, traffic), math.Abs(b.excess(traffic))) }
	receivers := slices.DeleteFunc(slices.Clone(s.brokers), func(b *broker) bool { return len(b.incoming) == 0 })
	s.anneal(scope{candidates: candidates, destinations: receivers, effort: 1, trafficLimit: noWorse})
}

// revisable reports whether the refinement may take back the plan's change of p. A new broker keeps the cross section of the cluster that
// ReplicaCount has chosen for it.
func (s *state) revisable(p *partition) bool {
	return p.cause != nil && (p.cause.goal == NetworkTraffic || p.cause.goal == ReplicaCount && !s.fillsBroker)
}

// chooseCandidates returns the partitions whose change is revisable, and the most promising alternatives. It returns nil if there are none or too many.
func (s *state) chooseCandidates() (all []*candidate) {
	var chosen []int32
	for i := range s.partitions {
		if p := &s.partitions[i]; s.revisable(p) {
			chosen = append(chosen, p.index)
		}
	}
	if len(chosen) == 0 || len(chosen)+busiestCandidates+2*candidatesPerBroker*len(s.brokers) > maxCandidates {
		return nil
	}
	choose := func(offers []offer, n int) {
		for _, o := range offers[:min(n, len(offers))] {
			chosen = append(chosen, o.partition.index)
		}
	}
	var busiest []offer
	for i := range s.partitions {
		if p := &s.partitions[i]; p.movable {
			busiest = append(busiest, offer{p, p.now[0], -float64(p.trafficAt(0))})
		}
	}
	choose(sortOffers(busiest), busiestCandidates)
	s.indexReplicas()
	t := s.newTrafficSearch()
	for _, b := range s.brokers {
		choose(t.replicasOf(b).busy, candidatesPerBroker)
		choose(t.replicasOf(b).quiet, candidatesPerBroker)
	}
	slices.Sort(chosen)
	for _, i := range slices.Compact(chosen) {
		p := &s.partitions[i]
		all = append(all, &candidate{partition: p, start: p.now, best: p.now, mayCopy: s.revisable(p) || !p.isCopied()})
	}
	return all
}
