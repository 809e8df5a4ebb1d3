package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// repair pursues ReplicationFactor, Drain and RackPlacement. It handles them together, partition by partition, so that a replica that has to move anyway
// also improves the rack placement.
func (s *state) repair() {
	resize, leaving, spread := s.pursues(ReplicationFactor) && s.ReplicationFactor > 0, s.newEvacuation(), s.pursues(RackPlacement)
	var urgent, misplaced []*partition
	for i := range s.partitions {
		switch p := &s.partitions[i]; {
		case !p.hasSource || p.Frozen:
		case resize && len(p.now) != s.ReplicationFactor || slices.ContainsFunc(p.now, func(b *broker) bool { return leaving.causeFor(p, b) != nil }):
			urgent = append(urgent, p)
		case spread && s.isMisplaced(p):
			misplaced = append(misplaced, p)
		}
	}
	resized := &cause{ReplicationFactor, fmt.Sprintf("the replication factor should be %d", s.ReplicationFactor)}
	crowded := &cause{RackPlacement, "the replicas can be spread more evenly over the racks"}
	for _, p := range append(largestFirst(urgent), largestFirst(misplaced)...) {
		if resize {
			s.resize(p, resized)
		}
		s.vacate(p, leaving)
		for spread && s.isMisplaced(p) && s.improveSpread(p, crowded) {
		}
	}
}

// largestFirst sorts partitions by descending size. Large replicas then find disk space, and the small ones that follow even out the counts.
func largestFirst(all []*partition) []*partition {
	slices.SortFunc(all, func(a, b *partition) int { return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.index, b.index)) })
	return all
}

// evacuation holds, by broker index, why replicas must leave a broker. An entry is nil if they need not.
type evacuation struct {
	all    []*cause // applies to every replica of the broker
	failed []*cause // applies to the replicas in its failed log directories
}

func (s *state) newEvacuation() evacuation {
	e := evacuation{all: make([]*cause, len(s.brokers)), failed: make([]*cause, len(s.brokers))}
	for i, b := range s.brokers {
		switch {
		case b.State == Lost && s.pursues(ReplicationFactor):
			e.all[i] = &cause{ReplicationFactor, fmt.Sprintf("broker %d is lost", b.ID)}
		case b.Draining && s.pursues(Drain):
			e.all[i] = &cause{Drain, fmt.Sprintf("broker %d is being drained", b.ID)}
		case s.pursues(ReplicationFactor):
			e.failed[i] = &cause{ReplicationFactor, fmt.Sprintf("a log directory of broker %d has failed", b.ID)}
		}
	}
	return e
}

// causeFor returns why the replica of p must leave b, or nil.
func (e evacuation) causeFor(p *partition, b *broker) *cause {
	if why := e.all[b.index]; why != nil || !p.isLost(b) {
		return why
	}
	return e.failed[b.index]
}

// vacate moves the replicas that must leave their brokers. Lost replicas go first and live ones last, in case there are too few destinations.
func (s *state) vacate(p *partition, e evacuation) {
	for _, state := range []BrokerState{Lost, Down, Live} {
		for i, b := range p.now {
			why := e.causeFor(p, b)
			if why == nil || b.State != state && !p.isLost(b) {
				continue
			}
			if to := s.destination(p, i, lastMark); to != nil && s.mayVacateTo(p, i, to) {
				s.move(p, b, to, why)
			}
		}
	}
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

// leastValuable returns the index of the replica to remove. It prefers a lost replica, then one on a leaving broker, then an out-of-sync replica, then one in
// the most crowded rack, then one on the broker with the most replicas, and then the last one.
func (p *partition) leastValuable() (at int) {
	var lowest []int64
	for i, b := range p.now {
		worth := []int64{oneIf(!p.isLost(b)), oneIf(!b.leaving), oneIf(p.inSync(b)), -int64(p.ownPeers(i)), -b.load[replicas]}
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
