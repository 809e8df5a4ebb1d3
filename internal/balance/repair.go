package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// repair pursues ReplicationFactor, Drain and RackPlacement. It handles them together, partition by partition, so that a replica that has to move anyway
// also improves the rack placement.
func (s *state) repair() {
	resize, vacate, spread := s.pursues(ReplicationFactor) && s.ReplicationFactor > 0, s.vacateCauses(), s.pursues(RackPlacement)
	var urgent, misplaced []*partition
	for i := range s.partitions {
		switch p := &s.partitions[i]; {
		case !p.hasSource || p.Frozen:
		case resize && len(p.now) != s.ReplicationFactor || slices.ContainsFunc(p.now, func(b *broker) bool { return vacate[b.index] != nil }):
			urgent = append(urgent, p)
		case spread && p.movable && s.lacksRack(p):
			misplaced = append(misplaced, p)
		}
	}
	resized := &cause{ReplicationFactor, fmt.Sprintf("the replication factor should be %d", s.ReplicationFactor)}
	sharedRack := &cause{RackPlacement, "replicas share a rack although another rack is available"}
	for _, p := range append(largestFirst(urgent), largestFirst(misplaced)...) {
		if resize {
			s.resize(p, resized)
		}
		for _, state := range []BrokerState{Lost, Down, Live} {
			for i, b := range p.now {
				if why := vacate[b.index]; why != nil && b.State == state {
					s.vacate(p, i, why)
				}
			}
		}
		for spread && p.movable && s.lacksRack(p) && s.addRack(p, sharedRack) {
		}
	}
}

// largestFirst sorts partitions by descending size. Large replicas then find disk space, and the small ones that follow even out the counts.
func largestFirst(all []*partition) []*partition {
	slices.SortFunc(all, func(a, b *partition) int { return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.index, b.index)) })
	return all
}

// vacateCauses returns, by broker index, why all replicas must leave the broker, or nil.
func (s *state) vacateCauses() []*cause {
	causes := make([]*cause, len(s.brokers))
	for i, b := range s.brokers {
		switch {
		case b.State == Lost && s.pursues(ReplicationFactor):
			causes[i] = &cause{ReplicationFactor, fmt.Sprintf("broker %d is lost", b.ID)}
		case b.Draining && s.pursues(Drain):
			causes[i] = &cause{Drain, fmt.Sprintf("broker %d is being drained", b.ID)}
		}
	}
	return causes
}

// vacate moves the i-th replica off a lost or draining broker.
func (s *state) vacate(p *partition, i int, why *cause) {
	if to := s.destination(p, i, lastMark); to != nil && s.mayVacateTo(p, i, to) {
		s.move(p, p.now[i], to, why)
	}
}

// mayVacateTo reports whether racks allow the i-th replica to leave its lost or draining broker for another. A drain waits rather than reduce the
// number of racks, unless the broker's whole rack is leaving.
func (s *state) mayVacateTo(p *partition, i int, to *broker) bool {
	from := p.now[i]
	return s.Force || from.State == Lost || s.racks[from.rack].staying == 0 || p.keepsRacks(i, to)
}

// resize adds replicas, or removes the least valuable ones, to reach the replication factor.
func (s *state) resize(p *partition, why *cause) {
	for len(p.now) < s.ReplicationFactor {
		to := s.destination(p, len(p.now), lastMark)
		if to == nil {
			return
		}
		s.assign(p, append(slices.Clone(p.now), to), why)
	}
	for len(p.now) > s.ReplicationFactor {
		i := p.leastValuable()
		s.assign(p, slices.Delete(slices.Clone(p.now), i, i+1), why)
	}
}

// leastValuable returns the index of the replica to remove. It prefers a replica on a leaving broker, then an out-of-sync replica, then one that shares
// a rack, then one on the broker with the most replicas, and then the last one.
func (p *partition) leastValuable() (at int) {
	var lowest []int64
	for i, b := range p.now {
		worth := []int64{oneIf(!b.leaving), oneIf(p.inSync(b)), oneIf(!p.coversRack(b.rack, i)), -b.load[replicas]}
		if i == 0 || slices.Compare(worth, lowest) <= 0 {
			at, lowest = i, worth
		}
	}
	return at
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

// sharesRack reports whether two replicas of p are in one rack.
func (p *partition) sharesRack() bool {
	for i, b := range p.now {
		if b.State != Lost && p.coversRack(b.rack, i) {
			return true
		}
	}
	return false
}

// lacksRack reports whether two replicas of p share a rack while a rack that can receive replicas has none.
func (s *state) lacksRack(p *partition) bool {
	if len(s.racks) < 2 || !p.sharesRack() {
		return false
	}
	for r := range s.racks {
		if s.racks[r].receiving > 0 && !p.coversRack(r, -1) {
			return true
		}
	}
	return false
}

// addRack moves one of the replicas that share a rack to an unused rack, and reports whether that was possible. It prefers a replica that is not in the
// ISR, which includes one that is being copied anyway, and then the broker with the most replicas.
func (s *state) addRack(p *partition, why *cause) bool {
	at, highest := -1, 0.0
	for i, b := range p.now {
		if !b.receives || !p.coversRack(b.rack, i) {
			continue
		}
		rank := b.excess(replicas)
		if !slices.Contains(p.ISR, b.ID) {
			rank += float64(len(s.partitions))
		}
		if at < 0 || rank >= highest {
			at, highest = i, rank
		}
	}
	if at < 0 {
		return false
	}
	to := s.destination(p, at, highMark)
	if to == nil || p.coversRack(to.rack, -1) {
		return false
	}
	s.move(p, p.now[at], to, why)
	return true
}
