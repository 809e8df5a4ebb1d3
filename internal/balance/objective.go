package balance

import "math"

// What the annealing weighs against each other. Costs are in replicas of average size.
const (
	emptyCopyCost    = 0.01  // of moving a replica, in addition to its size
	leaderChangeCost = 0.002 // relative to a typical copy in the plan
	// Taking a broker from the edge of the tolerance to the safe distance is worth this many leader changes.
	edgeLeaderChanges = 5
	// One broker near the edge is enough for noise to cause another plan. The price of giving up the margin is therefore charged once, and in full from this
	// total of score.edge.
	unsafeEdge = 0.5

	// If traffic stays uneven, each change must be worth its cost. excessCost is the cost of the average replica's traffic beyond the tolerance. A move
	// that helps two uneven brokers therefore pays if the replica has the average traffic per byte.
	excessCost       = 0.5
	unevenLeaderCost = 0.1 // of a leader change
)

// objective rates the current assignment of an annealing. It is updated incrementally.
type objective struct {
	replicaSize, replicaTraffic float64             // of the average replica
	limits                      [][measures]float64 // by broker index: the largest acceptable deviation from the even share
	tolerance                   float64             // the largest limit for traffic, in the unit of score.excess

	copying       float64 // the cost of the candidates' new replicas
	leaderChanges int64
	scores        []score // by broker index
	total         score

	leaderPrice float64
	marginPrice float64 // see unsafeEdge
	prices      score   // per unit of each field of total
}

// score is how far a broker is from its even shares.
type score struct {
	edge   float64 // the position of its traffic between the safe distance (0) and the tolerance (1)
	excess float64 // its traffic beyond the tolerance, in replicas with average traffic
	counts float64 // its replicas and leaders beyond their limits
}

// outcome ranks an assignment whose counts are within their limits.
type outcome struct {
	even bool // all brokers are within the traffic tolerance, which is worth any cost
	cost float64
}

func (o outcome) better(other outcome) bool {
	if o.even != other.even {
		return o.even
	}
	return o.cost < other.cost-epsilon
}

func newObjective(s *state) objective {
	o := objective{replicaSize: max(s.perReplica[stored], 1), replicaTraffic: max(s.perReplica[traffic], 1), scores: make([]score, len(s.brokers))}
	for _, b := range s.brokers {
		limits := [measures]float64{traffic: s.tolerated(b, traffic)}
		for _, m := range [...]measure{replicas, leaders} {
			limits[m] = max(s.tolerated(b, m), math.Abs(b.excess(m)))
		}
		o.limits, o.tolerance = append(o.limits, limits), max(o.tolerance, limits[traffic]/o.replicaTraffic)
	}
	return o
}

// addCost adds the i-th replica of p to the cost (sign 1), or subtracts it (sign -1).
func (o *objective) addCost(p *partition, i int, sign int64) {
	if p.isNew(p.now[i]) {
		o.copying += float64(float64(sign) * (float64(p.size)/o.replicaSize + emptyCopyCost))
	}
	if i == 0 && p.now[0] != p.was[0] {
		o.leaderChanges += sign
	}
}

// rescore must be called after the load of b has changed.
func (o *objective) rescore(b *broker) {
	var now score
	limits, old := &o.limits[b.index], o.scores[b.index]
	for m := replicas; m <= leaders; m++ {
		if beyond := math.Abs(b.excess(m)) - limits[m]; beyond > 0 {
			now.counts += math.Ceil(beyond)
		}
	}
	switch deviation, tolerated := math.Abs(b.excess(traffic)), limits[traffic]; {
	case !b.leads:
	case deviation > tolerated:
		now.edge, now.excess = 1, (deviation-tolerated)/o.replicaTraffic
	case deviation > safeDistance*tolerated:
		now.edge = (deviation/tolerated - safeDistance) / (1 - safeDistance)
	}
	o.scores[b.index] = now
	o.total = score{o.total.edge + now.edge - old.edge, o.total.excess + now.excess - old.excess, o.total.counts + now.counts - old.counts}
}

// cost returns the cost of the assignment without any penalty.
func (o *objective) cost() float64 {
	return o.copying + float64(o.leaderPrice*(float64(o.leaderChanges)+float64(edgeLeaderChanges*o.total.edge)))
}

// energy is what a search minimizes. It includes the search's current penalties.
func (o *objective) energy() float64 {
	return o.cost() + float64(o.prices.edge*o.total.edge) + float64(o.prices.excess*o.total.excess) + float64(o.prices.counts*o.total.counts)
}

func (o *objective) outcome() outcome {
	return outcome{even: o.total.excess < epsilon, cost: o.cost() + float64(o.marginPrice*min(o.total.edge/unsafeEdge, 1)) + float64(excessCost*o.total.excess)}
}
