package balance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// violationList collects violations, and merges the ones about partitions by kind, goal and broker.
type violationList struct {
	all []Violation
	at  map[Violation]int // index in all, by a Violation that has only those three fields
	// examples has the first partition of each violation in all.
	examples []example
}

// example is a replica that stands for all replicas of a violation.
type example struct {
	partition *partition
	replica   int
}

// addPartition counts a partition. The violation is about its i-th replica, or about an additional one if i is len(p.now).
func (l *violationList) addPartition(kind ViolationKind, goal Goal, broker int32, p *partition, i int) {
	key := Violation{Kind: kind, Goal: goal, Broker: broker}
	if _, ok := l.at[key]; !ok {
		l.at[key], l.examples = len(l.all), append(l.examples, example{p, i})
		l.all = append(l.all, Violation{Kind: kind, Goal: goal, Broker: broker, Topic: p.Topic, Partition: p.Index})
	}
	l.all[l.at[key]].Partitions++
}

// violations returns the violations that remain in the planned state.
func (s *state) violations() []Violation {
	l := violationList{at: map[Violation]int{}}
	leaving := s.newEvacuation()
	for i := range s.partitions {
		if p := &s.partitions[i]; !p.Frozen {
			s.checkPartition(&l, p, leaving)
		}
	}
	for i := range l.all {
		l.all[i].Message = partitionMessage(l.all[i], s.explain(l.all[i].Kind, l.examples[i]))
	}
	for _, b := range s.brokers {
		l.all = append(l.all, s.checkBroker(b)...)
	}
	slices.SortStableFunc(l.all, func(a, b Violation) int {
		return cmp.Or(cmp.Compare(slices.Index(executionOrder, a.Goal), slices.Index(executionOrder, b.Goal)), cmp.Compare(a.Broker, b.Broker))
	})
	return l.all
}

func (s *state) checkPartition(l *violationList, p *partition, leaving evacuation) {
	for i, b := range p.now {
		if why := leaving.causeFor(p, b); why != nil {
			l.addPartition(s.obstacle(p, i), why.goal, b.ID, p, i)
		}
	}
	if s.ReplicationFactor > 0 && len(p.now) != s.ReplicationFactor && s.pursues(ReplicationFactor) {
		l.addPartition(s.obstacle(p, len(p.now)), ReplicationFactor, -1, p, len(p.now))
	}
	if p.movable && len(s.racks) > 1 && s.pursues(RackPlacement) && p.mostCrowded() >= 0 {
		// The best possible spread, such as 2+2, is a violation only if the loss of one rack would take most replicas offline.
		if kind := s.rackObstacle(p); kind != TooFewRacks || p.hasMajorityRack() {
			l.addPartition(kind, RackPlacement, -1, p, p.mostCrowded())
		}
	}
	if p.outsideLeaderRacks() && s.pursues(LeaderRacks) {
		l.addPartition(TooFewRacks, LeaderRacks, -1, p, 0)
	}
}

// obstacle returns why the i-th replica of p has no destination.
func (s *state) obstacle(p *partition, i int) ViolationKind {
	if !p.hasSource {
		return NoSource
	}
	kind := TooFewBrokers
	for _, b := range s.brokers {
		switch {
		case !b.receives || p.on(b):
		case b.disk.fill(p.size) == marks && (i == len(p.now) || s.mayVacateTo(p, i, b)):
			return NoDiskSpace
		default:
			kind = RackUnavailable
		}
	}
	return kind
}

// rackObstacle returns why replicas of p still share a rack.
func (s *state) rackObstacle(p *partition) ViolationKind {
	if !s.isMisplaced(p) {
		if s.spreadsBetter(p, (*broker).stays) {
			return RackUnavailable
		}
		return TooFewRacks
	}
	for i, b := range p.now {
		if b.receives && !p.isLost(b) && s.hasEmptierRack(p, i, p.ownPeers(i), func(to *broker) bool { return to.receives }) {
			return NoDiskSpace
		}
	}
	return Uneven
}

func partitionMessage(f Violation, explanation string) string {
	subject := fmt.Sprintf("%s-%d", f.Topic, f.Partition)
	if f.Partitions > 1 {
		subject = fmt.Sprintf("%d partitions, such as %s,", f.Partitions, subject)
	}
	var problem string
	switch {
	case f.Goal == LeaderRacks:
		return subject + " cannot be led from the topic's leader racks: check that those racks have live brokers with disk space and in-sync replicas"
	case f.Goal == RackPlacement && f.Kind == TooFewRacks:
		problem = "cannot avoid having most replicas in one rack"
	case f.Goal == RackPlacement:
		problem = "cannot be spread evenly over the racks"
	case f.Broker < 0:
		problem = "cannot reach the replication factor"
	default:
		problem = fmt.Sprintf("cannot be moved off broker %d", f.Broker)
	}
	return strings.Join([]string{subject, problem, "because", explanation}, " ")
}

// maxNamedBrokers limits the length of a message.
const maxNamedBrokers = 5

// explain returns why a replica cannot be placed, and names the brokers that could receive it if they were available.
func (s *state) explain(kind ViolationKind, e example) string {
	p := e.partition
	var ids []string
	for _, b := range s.brokers {
		helps := kind == TooFewBrokers || kind == RackUnavailable && !s.hasEmptierRack(p, e.replica, p.peers(b.rack, e.replica), (*broker).stays)
		if helps && b.stays() && !b.receives && !p.on(b) && len(ids) < maxNamedBrokers {
			ids = append(ids, fmt.Sprint(b.ID))
		}
	}
	names := "broker " + strings.Join(ids, ", ")
	if len(ids) > 1 {
		names = "brokers " + strings.Join(ids, ", ")
	}
	switch {
	case len(ids) == 0:
		return obstacles[kind]
	case kind == TooFewBrokers:
		return "no other broker can receive a replica: add a broker, or start, repair or uncordon " + names
	}
	return "the racks with fewer replicas have no available broker: start, repair, uncordon or decommission " + names
}

// obstacles explains why a partition cannot be placed, and what the operator can do.
var obstacles = map[ViolationKind]string{
	NoSource:        "there is no live, in-sync leader to copy from: start a broker that has the data, or delete the topic if none can return",
	TooFewBrokers:   "no other broker can receive a replica: add a broker, or lower the replication factor",
	TooFewRacks:     "too few racks have a broker that can receive a replica: start or add a broker in an unused rack",
	RackUnavailable: "the brokers in the racks with fewer replicas cannot receive one now: start, repair, uncordon or decommission them",
	NoDiskSpace:     "no suitable broker has enough disk space: add disk space or brokers, or shorten the retention",
	Uneven:          "the brokers that share a rack are down, draining, cordoned or faulty: start, repair or uncordon them",
}

func (s *state) checkBroker(b *broker) (found []Violation) {
	add := func(kind ViolationKind, goal Goal, message string) {
		found = append(found, Violation{Kind: kind, Goal: goal, Broker: b.ID, Message: message})
	}
	for i, d := range b.Dirs {
		if !s.overThreshold(b, d) || !s.pursues(DiskUsage) {
			continue
		}
		if _, used := s.contents(b, i); used > highMark.of(d, s.DiskThreshold) {
			add(NoDiskSpace, DiskUsage, s.describeDir(b, d, used)+"; no more replicas can move out of it: add disk space or brokers, or shorten the retention")
		}
	}
	if s.pursues(ReplicaCount) && s.uneven(b, replicas) {
		if b.excess(replicas) < 0 && b.disk.shortfall < unlimited {
			add(NoDiskSpace, ReplicaCount, b.describe(replicas)+"; it has too little disk space for more")
		} else {
			add(Uneven, ReplicaCount, b.describe(replicas)+"; racks, disk space or partitions that may not move prevent a better balance")
		}
	}
	if s.pursues(LeaderCount) && s.uneven(b, leaders) {
		add(Uneven, LeaderCount, b.describe(leaders)+"; no change of preferred leaders improves the balance")
	}
	if s.pursuesTraffic() && s.uneven(b, traffic) {
		found = append(found, s.trafficViolation(b))
	}
	return found
}

func (s *state) pursuesTraffic() bool { return s.ratesKnown && s.pursues(NetworkTraffic) }

// trafficViolation explains why b's traffic stays uneven. It names a replica that alone exceeds b's share of the traffic, if there is one.
func (s *state) trafficViolation(b *broker) Violation {
	f := Violation{Kind: Uneven, Goal: NetworkTraffic, Broker: b.ID, Message: b.describe(traffic) + "; the planner found no moves that improve the balance enough"}
	s.indexReplicas()
	if !s.certainlyUneven(b) {
		f.Message = b.describe(traffic) + "; an error in one busy partition's rate could explain the excess over the tolerance, so no copying starts for it"
	}
	for _, i := range b.held {
		p := &s.partitions[i]
		if load := float64(p.trafficAt(slices.Index(p.now, b))); load > b.share[traffic] {
			f.Kind, f.Partitions, f.Topic, f.Partition = PartitionTooLarge, 1, p.Topic, p.Index
			f.Message = fmt.Sprintf("%s; %s-%d alone causes %s/s: spread its records over more partitions", b.describe(traffic), p.Topic, p.Index, formatBytes(load))
			break
		}
	}
	return f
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
