package balance

import (
	"cmp"
	"math"
	"slices"
)

// Limits on the search for one broker. They keep planning fast if nothing helps, and are rarely reached otherwise.
const (
	maxOffers    = 512 // replicas to consider for moving, per broker and round
	maxMisses    = 64  // consecutive offers to try in vain
	maxReceivers = 8   // brokers to try for one replica
	maxDonors    = 16  // brokers from which a quiet broker may take replicas
	yieldLevels  = 12  // times to halve the required traffic per copied byte
	exactLevels  = 5   // of those, the levels that may not overshoot
)

// maxCostlyPasses limits the calls to correctAll with exchanges that are not worth their bytes.
const maxCostlyPasses = 4

// offer is a partition that could shift traffic away from a broker.
type offer struct {
	partition *partition
	from      *broker
	rank      float64 // less is better
}

func sortOffers(offers []offer) []offer {
	slices.SortFunc(offers, func(a, b offer) int {
		if a.rank != b.rank {
			return cmp.Compare(a.rank, b.rank)
		}
		return cmp.Or(cmp.Compare(a.partition.index, b.partition.index), cmp.Compare(a.from.index, b.from.index))
	})
	return offers
}

// brokerOffers lists what a broker has to offer. The lists are filled on demand, and their entries become stale as the plan grows.
type brokerOffers struct {
	busy  []offer   // replicas, by descending traffic per byte
	quiet []offer   // replicas, by ascending traffic and size
	led   [][]offer // by follower index: leaderships that the follower could take, by ascending traffic
}

// trafficSearch pursues NetworkTraffic for one round. Its choices depend only on the planned assignment, not on how the plan arrived there. A plan that
// ends because this search finds nothing is therefore followed by an empty plan.
type trafficSearch struct {
	*state
	offerLists []brokerOffers // by broker index
	why        *cause
	undoLog    []partition // the partitions as they were before each change
	minYield   float64     // the least traffic that an exchange must shift per unit of copy cost
	// mayOvershoot allows exchanges that push a broker out of the tolerance on the other side. They are a last resort, because they need a correction in
	// turn, but partitions that are large compared with a broker's share can move in no other way.
	mayOvershoot bool
	attempts     int // what remains of maxReturns for the current offer
}

func (s *state) newTrafficSearch() *trafficSearch {
	return &trafficSearch{state: s, offerLists: make([]brokerOffers, len(s.brokers)), minYield: worthwhileYield * s.perReplica[traffic]}
}

// worthwhileYield is the traffic per copied byte that makes an exchange worth its bytes, relative to the average of the cluster.
const worthwhileYield = 0.5

// evenTraffic pursues NetworkTraffic. It makes exchanges that are not worth their bytes only if nothing else helps, and keeps them only if they bring
// all brokers within the tolerance.
func (s *state) evenTraffic() {
	s.noteUnevenTraffic()
	t := s.newTrafficSearch()
	if t.correctAll() || s.trafficIsEven() {
		return
	}
	t.minYield = 0
	for i := 0; i < maxCostlyPasses && t.correctAll(); i++ {
		clear(t.offerLists)
	}
	if !s.trafficIsEven() {
		t.undo(0)
	}
}

func (s *state) trafficIsEven() bool {
	return !slices.ContainsFunc(s.brokers, func(b *broker) bool { return s.uneven(b, traffic) })
}

// correctAll first relieves the busy brokers with changes of leadership alone, and then also by moving replicas. That usually fixes the quiet brokers
// too, so they get their turn only if the busy brokers change nothing. It reports whether it changed the plan.
func (t *trafficSearch) correctAll() bool {
	changes := t.changes
	for _, mayCopy := range []bool{false, true} {
		for _, b := range t.busiestFirst() {
			if t.uneven(b, traffic) && b.excess(traffic) > 0 {
				t.correct(b, mayCopy)
			}
		}
	}
	if t.changes != changes {
		return true
	}
	for _, b := range slices.Backward(t.busiestFirst()) {
		if t.uneven(b, traffic) && b.excess(traffic) < 0 {
			t.correct(b, true)
		}
	}
	return t.changes != changes
}

// centerTraffic moves brokers away from the edge of the tolerance, where noise would soon cause another plan. It changes leaders, and moves replicas only
// if the plan already moves some to even out load. It includes the brokers that are just beyond the edge, for which correct does not start copying.
func (s *state) centerTraffic() {
	t, mayCopy := s.newTrafficSearch(), false
	for _, b := range s.brokers {
		mayCopy = mayCopy || slices.ContainsFunc(b.incoming, func(i int32) bool {
			goal := s.partitions[i].cause.goal
			return goal == ReplicaCount || goal == NetworkTraffic
		})
	}
	s.indexReplicas()
	for _, b := range s.busiestFirst() {
		if b.leads && !s.safelyEven(b) && !s.certainlyUneven(b) {
			t.begin(b)
			if t.handOver(b, false); mayCopy && b.receives {
				t.copyReplicas(b, exactLevels-1)
			}
		}
	}
}

// safeDistance is the largest deviation of traffic, as a fraction of the tolerance, that noise in the rates does not push beyond the tolerance.
const safeDistance = 0.75

// safelyEven reports whether b's traffic has a safe distance from the edge of the tolerance.
func (s *state) safelyEven(b *broker) bool {
	return math.Abs(b.excess(traffic)) <= safeDistance*s.tolerated(b, traffic)
}

// settled reports whether b's traffic is within half the tolerance, which is the aim while no copying is needed.
func (s *state) settled(b *broker) bool {
	return math.Abs(b.excess(traffic)) <= s.tolerated(b, traffic)/2
}

func (s *state) busiestFirst() []*broker {
	all := slices.Clone(s.brokers)
	sortByExcess(all, traffic, -1)
	return all
}

func (t *trafficSearch) begin(b *broker) {
	t.indexReplicas()
	t.why = &cause{NetworkTraffic, b.describe(traffic)}
}

// correct shifts traffic to or from b. It takes all changes back unless they gain half the tolerance, or a quarter if that brings b within it.
// Otherwise, a broker that cannot be fixed would cause a few moves whenever the rates change a little.
func (t *trafficSearch) correct(b *broker, mayCopy bool) {
	t.begin(b)
	before, kept := math.Abs(b.excess(traffic)), len(t.undoLog)
	worthwhile := max(t.tolerated(b, traffic), t.Tolerance*float64(b.load[traffic])) / 2
	t.handOver(b, false)
	if mayCopy && b.receives && t.certainlyUneven(b) {
		t.copyReplicas(b, yieldLevels)
	}
	if mayCopy && t.uneven(b, traffic) {
		t.handOver(b, true)
	}
	if gain := before - math.Abs(b.excess(traffic)); gain >= worthwhile || gain >= worthwhile/2 && !t.uneven(b, traffic) {
		return
	}
	t.undo(kept)
}

// certainlyUneven reports whether b's traffic is outside the tolerance by more than the error in the rate of its busiest replica could explain. The
// replicas must be indexed.
func (s *state) certainlyUneven(b *broker) bool {
	var busiest int64
	for _, i := range b.held {
		p := &s.partitions[i]
		busiest = max(busiest, p.trafficAt(slices.Index(p.now, b)))
	}
	tolerated := s.tolerated(b, traffic)
	return math.Abs(b.excess(traffic)) > tolerated+min(rateError*float64(busiest), (1-safeDistance)*tolerated)
}

// undo takes back the changes of the search, except for the first kept entries of the undo log.
func (t *trafficSearch) undo(kept int) {
	changes := t.changes - int32(len(t.undoLog)-kept)
	for _, old := range slices.Backward(t.undoLog[kept:]) {
		p := &t.partitions[old.index]
		t.assign(p, old.now, t.why)
		p.cause, p.order = old.cause, old.order
	}
	t.changes, t.undoLog = changes, t.undoLog[:kept]
}

// donates reports whether a quiet broker may take traffic from b. A broker above the tolerance has already given up whatever was worthwhile.
func (s *state) donates(b *broker) bool {
	return b.excess(traffic) > -s.tolerated(b, traffic)/4 && !s.uneven(b, traffic)
}

// handOver changes leaders, starting with the busiest partition, until b has settled.
func (t *trafficSearch) handOver(b *broker, mayOvershoot bool) {
	t.mayOvershoot = mayOvershoot
	if t.settled(b) {
		return
	}
	giving := b.excess(traffic) > 0
	var offers []offer
	for _, i := range b.held {
		if p := &t.partitions[i]; giving == (p.now[0] == b) && (giving || t.donates(p.now[0])) {
			offers = append(offers, offer{p, p.now[0], -float64(p.leaderTraffic())})
		}
	}
	t.take(b, sortOffers(offers), func(o offer) bool {
		if !giving {
			return t.try(leg{o.partition, o.from, b, false}, 0)
		}
		followers := slices.Clone(o.partition.now[1:])
		slices.SortFunc(followers, func(x, y *broker) int {
			return cmp.Or(cmp.Compare(x.excess(traffic), y.excess(traffic)), x.index-y.index)
		})
		return slices.ContainsFunc(followers, func(to *broker) bool { return t.try(leg{o.partition, b, to, false}, 0) })
	})
}

// take passes offers to accept until b has settled.
func (t *trafficSearch) take(b *broker, offers []offer, accept func(offer) bool) {
	giving, misses := b.excess(traffic) > 0, 0
	for _, o := range offers {
		switch {
		case t.settled(b) || giving != (b.excess(traffic) > 0) || misses == maxMisses:
			return
		case !o.partition.on(o.from) || !giving && !t.donates(o.from):
		case accept(o):
			misses = 0
		default:
			misses++
		}
	}
}

// copyReplicas moves replicas to or from b. It starts with the exchanges that shift the most traffic per copied byte, and lowers that requirement only
// while b is not at a safe distance from the edge of the tolerance.
func (t *trafficSearch) copyReplicas(b *broker, lastLevel int) {
	if t.safelyEven(b) {
		return
	}
	giving, brokers := b.excess(traffic) > 0, slices.DeleteFunc(t.busiestFirst(), func(o *broker) bool { return !o.receives })
	offers := t.replicaOffers(b, brokers)
	if len(offers) == 0 {
		return
	}
	for level := 0; level <= lastLevel && !t.safelyEven(b) && giving == (b.excess(traffic) > 0); level++ {
		minYield, changes := -offers[0].rank*0.7/float64(int(1)<<level), t.changes
		if t.mayOvershoot = level >= exactLevels; level == yieldLevels {
			minYield = 0
		}
		minYield = max(minYield, t.minYield)
		n, _ := slices.BinarySearchFunc(offers, -minYield, func(o offer, rank float64) int { return cmp.Compare(o.rank, rank) })
		t.take(b, offers[:n], func(o offer) bool {
			if giving {
				return t.giveReplica(o, brokers, minYield)
			}
			return t.try(leg{o.partition, o.from, b, true}, minYield)
		})
		if t.changes != changes {
			t.handOver(b, false)
		}
	}
}

// replicaOffers returns the replicas that a busy broker could give, or that a quiet broker could take. brokers is sorted by descending traffic.
func (t *trafficSearch) replicaOffers(b *broker, brokers []*broker) (offers []offer) {
	if b.excess(traffic) > 0 {
		return t.replicasOf(b).busy
	}
	donors := 0
	for _, donor := range brokers {
		if !t.donates(donor) || donors == maxDonors {
			continue
		}
		before := len(offers)
		for _, o := range t.replicasOf(donor).busy {
			if i := slices.Index(o.partition.now, donor); i >= 0 && o.partition.canMove(i, b) {
				offers = append(offers, o)
			}
		}
		if len(offers) > before {
			donors++
		}
	}
	return sortOffers(offers)
}

// giveReplica moves a replica to the quietest broker that can take it, and reports whether there was one. It reorders brokers.
func (t *trafficSearch) giveReplica(o offer, brokers []*broker, minYield float64) bool {
	sortByExcess(brokers, traffic, 1)
	i, tried := slices.Index(o.partition.now, o.from), 0
	for _, to := range brokers {
		if tried == maxReceivers || to.excess(traffic) > t.tolerated(to, traffic)/2 {
			break
		}
		if !o.partition.canMove(i, to) {
			continue
		}
		if tried++; t.try(leg{o.partition, o.from, to, true}, minYield) {
			return true
		}
	}
	return false
}

// replicasOf returns b's offers with the lists of replicas filled.
func (t *trafficSearch) replicasOf(b *broker) *brokerOffers {
	v := &t.offerLists[b.index]
	if v.busy != nil {
		return v
	}
	busy, quiet := make([]offer, 0, len(b.held)), make([]offer, 0, len(b.held))
	for _, i := range b.held {
		if p := &t.partitions[i]; p.movable {
			load, cost := float64(p.trafficAt(slices.Index(p.now, b))), t.copyCost(p)
			busy, quiet = append(busy, offer{p, b, -load / cost}), append(quiet, offer{p, b, load/max(t.perReplica[traffic], 1) + cost})
		}
	}
	n := min(len(busy), maxOffers)
	v.busy, v.quiet = sortOffers(busy)[:n], sortOffers(quiet)[:n]
	return v
}

// copyCost returns the cost of copying a replica of p, in replicas of average size. Moving an empty replica is not quite free.
func (s *state) copyCost(p *partition) float64 {
	return float64(p.size)/max(s.perReplica[stored], 1) + 0.1
}

// leaderships returns the partitions whose leadership could pass between two brokers, the quietest first.
func (t *trafficSearch) leaderships(from, to *broker) []offer {
	v := &t.offerLists[from.index]
	if v.led == nil {
		v.led = make([][]offer, len(t.brokers))
		for p, follower := range t.handovers(from, true) {
			v.led[follower.index] = append(v.led[follower.index], offer{p, from, float64(p.leaderTraffic())})
		}
		for _, offers := range v.led {
			sortOffers(offers)
		}
	}
	return v.led[to.index]
}
