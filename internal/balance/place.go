package balance

// placement ranks a broker as the destination of a replica that has to move. Its fields are compared in order, and less is better.
type placement struct {
	peers   int // the other replicas in the rack
	fill    mark
	offRack bool // the replica is the preferred leader, and the broker is outside the leader racks
	cost    float64
}

func (a placement) better(b placement) bool {
	switch {
	case a.peers != b.peers:
		return a.peers < b.peers
	case a.fill != b.fill:
		return a.fill < b.fill
	case a.offRack != b.offRack:
		return b.offRack
	}
	return a.cost < b.cost
}

// destination returns the best broker for the i-th replica of p, or for an additional replica if i is len(p.now). It returns nil if no broker has disk
// space up to the mark. The destination is in the rack with the fewest other replicas of p.
//
// Among equally safe brokers it chooses the one that leaves the sum of the squared relative deviations from all even shares lowest. A busy replica
// therefore goes to a quiet broker and an idle one to a broker with few replicas, which saves the lower goals from moving more data.
func (s *state) destination(p *partition, i int, limit mark) *broker {
	var weight [measures]float64 // the replica's load divided by the squared average
	for m, load := range p.loadsAt(i) {
		if average := s.perReplica[m]; average > 0 {
			weight[m] = measureWeight[m] * load / (average * average)
		}
	}
	for r := range s.racks {
		s.racks[r].peers = p.peers(r, i)
	}
	// A replica on an unlisted broker may be in any rack, so only a move within the rack is certain to keep the spread.
	if i < len(p.now) && p.now[i].leaving && !p.now[i].unlisted && !p.isLost(p.now[i]) {
		for _, b := range p.now {
			s.racks[p.now[i].rack].peers -= int(oneIf(b.unlisted))
		}
	}
	pinned := i == 0 && len(p.LeaderRacks) > 0
	source := &p.now[min(i, len(p.now)-1)].disk // irrelevant for an additional replica, whose limit is lastMark
	var best *broker
	var rank placement
	for _, b := range s.brokers {
		r := placement{peers: s.racks[b.rack].peers}
		if !b.receives || best != nil && r.peers > rank.peers || !b.disk.accepts(p.size, source, limit) {
			continue
		}
		r.fill, r.offRack = b.disk.fill(p.size), pinned && !p.prefers(b)
		for m := range measures {
			r.cost += float64(weight[m] * b.excess(m))
		}
		if best != nil && !r.better(rank) || p.on(b) || limit <= lowMark && p.recentlyLeft(b) || !p.mayEnter(b) {
			continue
		}
		if r.cost += float64(topicWeight * float64(s.topicReplicas(p, b))); best == nil || r.better(rank) {
			best, rank = b, r
		}
	}
	return best
}

// measureWeight weighs the measures when the planner chooses among moves. Stored bytes are not a goal, and leadership can be corrected without copying.
var measureWeight = [measures]float64{replicas: 1, leaders: 0.1, stored: 0.25, traffic: 0.5}

// topicWeight is the cost of each replica of the same topic on the destination, relative to one replica too many.
const topicWeight = 0.5

// loadsAt returns what the i-th replica adds to its broker.
func (p *partition) loadsAt(i int) [measures]float64 {
	loads := [measures]float64{replicas: 1, stored: float64(p.size), traffic: float64(p.trafficAt(i))}
	if i == 0 {
		loads[leaders] = 1
	}
	return loads
}
