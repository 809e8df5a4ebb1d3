package balance

import "slices"

// This file has the rack rule, which all goals share: a replica goes to the rack with the fewest other replicas of its partition, and never to a rack
// with more of them than the rack that it leaves, unless no other placement exists. A move that obeys the rule neither increases the largest number of
// replicas in one rack nor reduces the number of racks. If no single move improves the spread, no set of moves does.

// RackPeers returns the number of replicas in the rack of a candidate broker. Code that chooses a replica without [Plan] obeys the rack rule by taking a
// candidate for which this number is lowest.
func RackPeers[ID any](replicas []ID, candidate ID, rackOf func(ID) string) (n int) {
	for _, id := range replicas {
		if rackOf(id) == rackOf(candidate) {
			n++
		}
	}
	return n
}

// peers returns the number of replicas in a rack, apart from the i-th. Lost replicas do not count.
func (p *partition) peers(rack, i int) (n int) {
	for j, b := range p.now {
		if j != i && b.rack == rack && !p.isLost(b) {
			n++
		}
	}
	return n
}

// ownPeers returns the number of other replicas in the rack of the i-th replica.
func (p *partition) ownPeers(i int) int { return p.peers(p.now[i].rack, i) }

// keepsSpread reports whether the i-th replica would share its rack with no more replicas on b than it does now. A lost replica has no
// place to keep, and only [state.vacate] moves it.
func (p *partition) keepsSpread(i int, b *broker) bool {
	return !p.isLost(p.now[i]) && (p.now[i].rack == b.rack || p.peers(b.rack, i) <= p.ownPeers(i))
}

// mostCrowded returns the index of a replica in the rack with the most replicas, or -1 if no replicas share a rack.
func (p *partition) mostCrowded() int {
	at, most := -1, 0
	for i, b := range p.now {
		if n := p.ownPeers(i); n > most && !p.isLost(b) {
			at, most = i, n
		}
	}
	return at
}

// hasMajorityRack reports whether one rack has several replicas of p, and more than all other racks together.
func (p *partition) hasMajorityRack() bool {
	i := p.mostCrowded()
	return i >= 0 && 2*(p.ownPeers(i)+1) > len(p.now)
}

// hasEmptierRack reports whether an eligible broker without a replica of p is in a rack with fewer than limit replicas, apart from the i-th.
func (s *state) hasEmptierRack(p *partition, i, limit int, eligible func(*broker) bool) bool {
	for r := range s.racks {
		if p.peers(r, i) < limit && slices.ContainsFunc(s.racks[r].brokers, func(b *broker) bool { return !p.on(b) && eligible(b) }) {
			return true
		}
	}
	return false
}

// spreadsBetter reports whether moving a replica of p to an eligible broker would spread p more evenly over the racks.
func (s *state) spreadsBetter(p *partition, eligible func(*broker) bool) bool {
	if len(s.racks) < 2 {
		return false
	}
	i := p.mostCrowded()
	return i >= 0 && s.hasEmptierRack(p, i, p.ownPeers(i), eligible)
}

// isMisplaced reports whether RackPlacement should move a replica of p, if disk space allows it.
func (s *state) isMisplaced(p *partition) bool {
	return p.movable && s.spreadsBetter(p, func(b *broker) bool { return b.receives && p.mayEnter(b) })
}

// stays reports whether b can be expected to accept replicas, now or later.
func (b *broker) stays() bool { return !b.leaving }

// mayVacateTo reports whether racks allow the i-th replica, which is lost or on a draining broker, to move to the best available broker. A drain does not
// worsen the spread while a broker in a better rack is only down, cordoned or full. A lost replica never waits, because a replacement in any rack adds to
// the availability. RackPlacement corrects its place later.
func (s *state) mayVacateTo(p *partition, i int, to *broker) bool {
	return p.isLost(p.now[i]) || p.keepsSpread(i, to) || !s.hasEmptierRack(p, i, p.peers(to.rack, i), (*broker).stays)
}

// improveSpread moves a replica from the most crowded rack to an emptier one, and reports whether that was possible. It prefers a replica that is not in
// the ISR, which includes one that is being copied anyway, and then the broker with the most replicas.
func (s *state) improveSpread(p *partition, why *cause) bool {
	at, highest := -1, []float64(nil)
	for i, b := range p.now {
		rank := []float64{float64(p.ownPeers(i)), float64(oneIf(!slices.Contains(p.ISR, b.ID))), b.excess(replicas)}
		if b.receives && !p.isLost(b) && slices.Compare(rank, highest) >= 0 {
			at, highest = i, rank
		}
	}
	if at < 0 {
		return false
	}
	to := s.destination(p, at, highMark)
	if to == nil || p.peers(to.rack, at) >= p.ownPeers(at) {
		return false
	}
	s.move(p, p.now[at], to, why)
	return true
}
