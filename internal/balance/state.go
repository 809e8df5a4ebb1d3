package balance

import (
	"cmp"
	"slices"
	"strings"
)

// measure is a quantity that brokers should have even shares of.
type measure int

const (
	replicas measure = iota
	leaders
	stored  // bytes on disk
	traffic // bytes per second
	measures
)

// broker is a Broker with the load that the plan so far gives it.
type broker struct {
	Broker
	index int
	rack  int // index of the rack's name in state.racks

	unlisted bool // missing from Cluster.Brokers, so its rack is unknown
	leaving  bool // lost or draining
	leads    bool // may gain and lose leadership
	receives bool // may also gain and lose replicas

	load  [measures]int64
	share [measures]float64
	disk  diskSpace

	postponed bool // see partition.mayEnter

	held     []int32 // sorted indexes of the partitions that have a replica here; valid after state.indexReplicas
	incoming []int32 // partitions that the plan moves here
	outgoing []int32 // partitions whose original replica here the plan removes
	cursor   int     // where the next sample of held starts
}

// excess returns the broker's load minus its even share.
func (b *broker) excess(m measure) float64 { return float64(b.load[m]) - b.share[m] }

// partition is a Partition with the replicas that the plan so far gives it.
type partition struct {
	*Partition
	was, now []*broker // share their memory until the first change
	index    int32
	topic    int32 // index in state.topics

	size           int64 // Bytes, or the average size if that is unknown
	produce, fetch int64 // zero if unknown

	// These two save reading the Partition, which is a cache miss in the innermost loops.
	fullISR    bool
	restricted bool // has leader racks, former brokers or failed replicas

	hasSource bool // has a live, in-sync leader, or Options.Force is set
	movable   bool // goals other than ReplicationFactor and Drain may change it

	cause *cause // of the first change, or of the first change that copies data
	order int32  // position of that change in the plan
}

// cause explains a change. The changes made for one broker share a cause.
type cause struct {
	goal   Goal
	reason string
}

// leaderTraffic returns what the leader sends to consumers and followers. Every replica also receives p.produce.
func (p *partition) leaderTraffic() int64 { return p.fetch + p.produce*int64(len(p.now)-1) }

// trafficAt returns the traffic of the i-th replica.
func (p *partition) trafficAt(i int) int64 {
	if i == 0 {
		return p.produce + p.leaderTraffic()
	}
	return p.produce
}

func (p *partition) on(b *broker) bool { return slices.Contains(p.now, b) }

// isNew reports whether a replica on b has to be copied.
func (p *partition) isNew(b *broker) bool { return !slices.Contains(p.was, b) }

// isCopied reports whether the plan so far copies any replica of p.
func (p *partition) isCopied() bool { return slices.ContainsFunc(p.now, p.isNew) }

// inSync reports whether the replica on b will be in sync when the move completes.
func (p *partition) inSync(b *broker) bool {
	return p.fullISR || p.isNew(b) || slices.Contains(p.ISR, b.ID)
}

// prefers reports whether b is in one of the partition's leader racks.
func (p *partition) prefers(b *broker) bool { return p.prefersRack(b.Rack) }

func (p *partition) prefersRack(name string) bool { return slices.Contains(p.LeaderRacks, name) }

func (p *partition) recentlyLeft(b *broker) bool {
	return p.restricted && slices.Contains(p.Former, b.ID)
}

func (p *partition) ratesKnown() bool { return p.ProduceRate >= 0 && p.FetchRate >= 0 }

// isLost reports whether the replica on b is not expected to return.
func (p *partition) isLost(b *broker) bool {
	return b.State == Lost || p.restricted && slices.Contains(p.Failed, b.ID)
}

// account adds the partition to the loads of its brokers (sign 1) or subtracts it (sign -1).
func (p *partition) account(sign int64) {
	p.now[0].load[leaders] += sign
	for i, b := range p.now {
		b.load[replicas] += sign
		b.load[stored] += sign * p.size
		b.load[traffic] += sign * p.trafficAt(i)
	}
}

// state is a plan under construction.
type state struct {
	Options
	brokers    []*broker // sorted by ID
	partitions []partition
	racks      []rack
	topics     []topic

	ratesKnown bool              // enough rates are known to judge traffic
	perReplica [measures]float64 // the average load of a replica
	indexed    bool              // broker.held is valid
	changes    int32             // the number of calls to assign

	trafficCause *cause // see noteUnevenTraffic; nil if traffic has been even throughout
	fillsBroker  bool   // ReplicaCount has found a broker that lacks more than a quarter of its share
}

// rack holds the brokers of a rack.
type rack struct {
	name      string
	brokers   []*broker
	receiving int
	peers     int // scratch space for state.destination
}

func newState(c Cluster, o Options) *state {
	o.Tolerance = cmp.Or(o.Tolerance, DefaultTolerance)
	o.DiskThreshold = cmp.Or(o.DiskThreshold, DefaultDiskThreshold)
	o.MinTraffic = cmp.Or(o.MinTraffic, DefaultMinTraffic)
	s := &state{Options: o}
	byID := make(map[int32]*broker, len(c.Brokers))
	for _, b := range c.Brokers {
		byID[b.ID] = s.addBroker(b)
	}
	s.addPartitions(c.Partitions, byID)
	slices.SortFunc(s.brokers, func(a, b *broker) int { return cmp.Compare(a.ID, b.ID) })
	s.groupRacks()
	s.groupTopics()
	s.computeLoads()
	return s
}

func (s *state) addBroker(in Broker) *broker {
	b := &broker{Broker: in, leaving: in.Draining || in.State == Lost, disk: newDiskSpace(in.Dirs, s.Options)}
	b.leads = in.State == Live && !in.Draining
	b.receives = b.leads && !in.Cordoned
	s.brokers = append(s.brokers, b)
	return b
}

func (s *state) addPartitions(all []Partition, byID map[int32]*broker) {
	total := 0
	for i := range all {
		total += len(all[i].Replicas)
	}
	lists := make([]*broker, 0, total)
	s.partitions = make([]partition, 0, len(all))
	for i := range all {
		in := &all[i]
		ids, start := in.Replicas, len(lists)
		if in.Frozen && len(in.Target) > 0 {
			ids = in.Target
		}
		if len(ids) == 0 {
			continue
		}
		p := partition{Partition: in, produce: max(in.ProduceRate, 0), fetch: max(in.FetchRate, 0)}
		p.fullISR, p.restricted = true, len(in.LeaderRacks)+len(in.Former)+len(in.Failed) > 0
		for _, id := range ids {
			b := byID[id]
			if b == nil {
				b = s.addBroker(Broker{ID: id, State: Down})
				b.unlisted, byID[id] = true, b
			}
			lists = append(lists, b)
			if !slices.Contains(in.ISR, id) {
				p.fullISR = false
			} else if id == in.Leader && b.State == Live && !p.isLost(b) {
				p.hasSource = true
			}
		}
		p.was = slices.Clip(lists[start:])
		p.now, p.movable = p.was, p.hasSource && !in.Frozen && !in.Excluded
		p.hasSource = p.hasSource || s.Force
		s.partitions = append(s.partitions, p)
	}
	byName := func(a, b partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	}
	if !slices.IsSortedFunc(s.partitions, byName) {
		slices.SortFunc(s.partitions, byName)
	}
}

func (s *state) groupRacks() {
	for i, b := range s.brokers {
		b.index, b.rack = i, slices.IndexFunc(s.racks, func(r rack) bool { return r.name == b.Rack })
		if b.rack < 0 {
			b.rack, s.racks = len(s.racks), append(s.racks, rack{name: b.Rack})
		}
		s.racks[b.rack].brokers = append(s.racks[b.rack].brokers, b)
		if b.receives {
			s.racks[b.rack].receiving++
		}
	}
}

// maxUnknownRates is the fraction of partitions that may count as idle because their rates are unknown. With more, brokers that report no rates would
// attract the traffic of the others.
const maxUnknownRates = 0.05

// computeLoads estimates the unknown sizes and computes the initial loads.
func (s *state) computeLoads() {
	var sized, sum, unknownRates int64
	for i := range s.partitions {
		p := &s.partitions[i]
		if p.Bytes >= 0 {
			sized, sum = sized+1, sum+p.Bytes
		}
		if !p.ratesKnown() {
			unknownRates++
		}
	}
	s.ratesKnown = float64(unknownRates) <= maxUnknownRates*float64(len(s.partitions))
	for i := range s.partitions {
		p := &s.partitions[i]
		if p.index, p.size = int32(i), p.Bytes; p.size < 0 {
			p.size = sum / max(sized, 1)
		}
		p.account(1)
		if !p.Frozen || len(p.Target) == 0 {
			continue
		}
		for _, b := range p.now {
			if !slices.Contains(p.ISR, b.ID) {
				b.disk.reserve(p.size)
			}
		}
	}
}

// indexReplicas fills broker.held. A balanced cluster never needs it.
func (s *state) indexReplicas() {
	if s.indexed {
		return
	}
	s.indexed = true
	for _, b := range s.brokers {
		b.held = make([]int32, 0, b.load[replicas])
	}
	for i := range s.partitions {
		for _, b := range s.partitions[i].now {
			b.held = append(b.held, int32(i))
		}
	}
}

// assign gives p a new replica list, which it keeps. Every lasting change of the plan goes through it.
func (s *state) assign(p *partition, list []*broker, why *cause) {
	if p.cause == nil || !p.isCopied() && slices.ContainsFunc(list, p.isNew) {
		p.cause, p.order = why, s.changes
	}
	s.changes++
	for _, b := range p.now {
		if !slices.Contains(list, b) {
			s.track(p, b, -1)
		}
	}
	for _, b := range list {
		if !p.on(b) {
			s.track(p, b, 1)
		}
	}
	p.account(-1)
	p.now = list
	p.account(1)
}

// track records that b gains (sign 1) or loses (sign -1) a replica of p.
func (s *state) track(p *partition, b *broker, sign int64) {
	if p.isNew(b) {
		b.disk.arriving += sign * p.size
		b.incoming = update(b.incoming, p.index, sign > 0)
	} else {
		b.disk.departing -= sign * p.size
		b.outgoing = update(b.outgoing, p.index, sign < 0)
	}
	if counts := s.topics[p.topic].counts; counts != nil {
		counts[b.index] += int32(sign)
	}
	if !s.indexed {
		return
	}
	if at, _ := slices.BinarySearch(b.held, p.index); sign > 0 {
		b.held = slices.Insert(b.held, at, p.index)
	} else {
		b.held = slices.Delete(b.held, at, at+1)
	}
}

// update appends a partition index to a list or removes it.
func update(list []int32, index int32, add bool) []int32 {
	if add {
		return append(list, index)
	}
	at := slices.Index(list, index)
	return slices.Delete(list, at, at+1)
}

// move replaces the replica on from with one on to, in the same position. If from is the preferred leader, to becomes the preferred leader.
func (s *state) move(p *partition, from, to *broker, why *cause) {
	list := slices.Clone(p.now)
	list[slices.Index(list, from)] = to
	s.assign(p, list, why)
}

// lead makes the replica on b the preferred leader.
func (s *state) lead(p *partition, b *broker, why *cause) {
	list, i := slices.Clone(p.now), slices.Index(p.now, b)
	list[0], list[i] = b, list[0]
	s.assign(p, list, why)
}

// canMove reports whether a goal that evens out load may move the i-th replica of p to b.
func (p *partition) canMove(i int, b *broker) bool {
	return p.movable && b.receives && p.now[i].receives && !p.on(b) && p.keepsSpread(i, b) && !p.recentlyLeft(b) && p.mayEnter(b) &&
		b.disk.accepts(p.size, &p.now[i].disk, balanceMark)
}

// mayEnter reports whether a replica may move to b in this plan. Taking back the removal of an out-of-sync replica would give that replica the role of
// an in-sync one, so such a move is left to the next plan.
func (p *partition) mayEnter(b *broker) bool {
	if p.inSync(b) {
		return true
	}
	b.postponed = true
	return false
}

// canLead reports whether the replica on b may become the preferred leader.
func (p *partition) canLead(b *broker) bool {
	return p.movable && b.leads && p.now[0].leads && p.inSync(b) && !p.leavesLeaderRacks(0, b)
}

// leavesLeaderRacks reports whether replacing the i-th replica with b takes the preferred leader out of the leader racks.
func (p *partition) leavesLeaderRacks(i int, b *broker) bool {
	return i == 0 && p.restricted && p.prefers(p.now[0]) && !p.prefers(b)
}
