package balance

import "slices"

// Limits on refining a plan. They bound its time. A plan with more candidates stays as the greedy search made it.
const (
	maxCandidates     = 1280
	busiestCandidates = 256 // the partitions with the most traffic in the cluster
	// The brokers share sharedCandidates of each of two kinds: the replicas with the most traffic per byte, and the ones that are cheapest to return for them.
	sharedCandidates       = 96
	minCandidatesPerBroker = 4
)

// candidate is a partition that the refinement may change.
type candidate struct {
	*partition
	start, best []*broker // the replicas before the search, and in the best assignment so far
	mayCopy     bool      // otherwise only the preferred leader may change
}

// noteUnevenTraffic records the first broker that the plan finds outside the traffic tolerance. It is the reason given for the refinement's changes.
func (s *state) noteUnevenTraffic() {
	for _, b := range s.busiestFirst() {
		if s.trafficCause == nil && s.uneven(b, traffic) {
			s.trafficCause = &cause{NetworkTraffic, b.describe(traffic)}
		}
	}
}

// refineTraffic looks for a plan that is even if the greedy one is not, or that copies less. It only reworks a plan that already has moves, so noise in
// the rates cannot start it.
func (s *state) refineTraffic() {
	if s.trafficCause == nil {
		return
	}
	if candidates := s.chooseCandidates(); len(candidates) > 0 {
		s.anneal(candidates)
	}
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
	candidatesPerBroker := max(sharedCandidates/len(s.brokers), minCandidatesPerBroker)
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
