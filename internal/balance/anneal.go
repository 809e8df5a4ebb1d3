package balance

import (
	"math"
	"math/rand/v2"
	"slices"
)

// Parameters of the search. Costs are in replicas of average size.
const (
	stepsPerCandidate = 100
	maxLegs           = 3     // per step
	startTemperature  = 0.5   // relative to the cost of a typical copy in the plan
	emptyCopyCost     = 0.01  // of moving a replica, in addition to its size
	leaderChangeCost  = 0.002 // much less than any copy, but not free
	countViolation    = 0.1   // one replica or leader beyond its limit, relative to traffic that is one tolerance beyond its limit
)

// annealing searches for a cheaper assignment of the candidates by simulated annealing. Each step applies a few random legs, and keeps them unless they
// raise the energy by more than the temperature allows. The energy is the cost of the plan plus a penalty for brokers outside their limits. Every leg
// obeys the same safety rules as the greedy search.
//
// For speed, the search changes partitions and brokers in place, without state.assign. It restores them before it changes the plan.
type annealing struct {
	*state
	scope
	limits [][measures]float64 // by broker index: the largest acceptable deviation from the even share
	picks  []*candidate        // each candidate, repeated in proportion to its traffic
	random *rand.PCG           // has a constant seed, so that plans are deterministic

	cost      float64 // of the current assignment, minus the cost of the plan before the search
	violation float64 // of the current assignment, summed over the brokers
	penalty   float64 // the cost of a unit of violation
	bestCost  float64 // infinite until an assignment has no violation
}

// anneal changes the plan to the cheapest assignment that it finds within the limits, and reports whether it found one. Counts must end within the
// tolerance, or no further from it than they are.
func (s *state) anneal(sc scope) bool {
	a := annealing{state: s, scope: sc, picks: picksOf(sc.candidates), random: rand.NewPCG(1, 1), bestCost: math.Inf(1)}
	saved := make([]broker, len(s.brokers))
	for i, b := range s.brokers {
		var limits [measures]float64
		for m := range measures {
			limits[m] = max(s.tolerated(b, m), math.Abs(b.excess(m)))
		}
		if b.leads {
			limits[traffic] = sc.trafficLimit(b)
		}
		saved[i], a.limits = *b, append(a.limits, limits)
	}
	for _, c := range a.candidates {
		c.now = slices.Clone(c.start)
	}
	steps := sc.effort * stepsPerCandidate * len(a.candidates)
	if len(sc.destinations) > 0 {
		a.search(steps, startTemperature)
	}
	a.search(steps/4, 0) // drops the changes that the best assignment does not need

	for i, b := range s.brokers {
		*b = saved[i]
	}
	for _, c := range a.candidates {
		if c.now = c.start; !slices.Equal(c.best, c.start) {
			if c.mayCopy {
				c.cause = nil // the greedy search's reason no longer applies
			}
			s.assign(c.partition, c.best, s.trafficCause)
		}
	}
	return !math.IsInf(a.bestCost, 1)
}

// picksOf returns the list from which steps choose. Busy partitions matter most, so they get half of the entries.
func picksOf(candidates []*candidate) (picks []*candidate) {
	total := 1.0
	for _, c := range candidates {
		total += float64(c.trafficAt(0))
	}
	for _, c := range candidates {
		for range 1 + int(float64(len(candidates))*float64(c.trafficAt(0))/total) {
			picks = append(picks, c)
		}
	}
	return picks
}

// search starts from the best assignment so far, and cools from the temperature to zero.
func (a *annealing) search(steps int, temperature float64) {
	typicalCost := a.restoreBest()
	a.penalty = typicalCost
	a.recordIfBest()
	for step := range steps {
		// The penalty adapts, so that the search keeps crossing the limits. The cheapest assignments are close to them.
		switch {
		case temperature == 0:
			a.penalty = 1000 * typicalCost
		case step%100 != 0:
		case a.violation > epsilon:
			a.penalty = min(a.penalty*1.05, 1000*typicalCost)
		default:
			a.penalty = max(a.penalty/1.05, typicalCost/100)
		}
		left := 1 - float64(step)/float64(steps)
		meanSlack := temperature * typicalCost * left * left * left
		if a.step(meanSlack * float64(a.intN(1000)) / 500) {
			a.recordIfBest()
		}
	}
}

// restoreBest makes the best assignment the current one, and returns the cost of a typical copy in it.
func (a *annealing) restoreBest() float64 {
	copies, sum := 1.0, 0.1 // as if there were one empty replica, so that the result is positive
	for _, c := range a.candidates {
		for i, b := range c.best {
			a.replace(c.partition, i, b)
		}
		if c.mayCopy && c.isCopied() {
			copies, sum = copies+1, sum+a.copyCost(c.partition)
		}
	}
	a.violation = 0
	for _, b := range a.brokers {
		a.violation += a.violationOf(b)
	}
	return sum / copies
}

// recordIfBest remembers the current assignment if it is within the limits and cheaper than all earlier ones.
func (a *annealing) recordIfBest() {
	if a.violation > epsilon || a.cost > a.bestCost-epsilon {
		return
	}
	a.bestCost = a.cost
	for _, c := range a.candidates {
		if !slices.Equal(c.best, c.now) {
			c.best = slices.Clone(c.now)
		}
	}
}

// step applies a chain of legs until the energy is less than slack above its previous value. If that does not happen, it takes the legs back and returns
// false. Each leg starts where the last one ended, and half of them return to the first broker, which makes the chain a swap.
func (a *annealing) step(slack float64) bool {
	ceiling := a.energy() + slack
	legs := make([]leg, 0, maxLegs)
	var from, to *broker
	for len(legs) < maxLegs {
		l, ok := a.randomLeg(from, to)
		if !ok {
			break
		}
		if a.apply(l.partition, l.from, l.to); a.energy() < ceiling {
			return true
		}
		legs = append(legs, l)
		if from, to = l.to, nil; from != legs[0].from && a.intN(2) == 0 {
			to = legs[0].from
		}
	}
	for _, l := range slices.Backward(legs) {
		a.apply(l.partition, l.to, l.from)
	}
	return false
}

// randomLeg returns a permitted leg between two brokers, or false if a few tries find none. If a broker is nil, it is chosen at random too.
func (a *annealing) randomLeg(from, to *broker) (leg, bool) {
	for range 16 {
		c := a.picks[a.intN(len(a.picks))]
		l := leg{partition: c.partition, from: from, to: to}
		if from == nil {
			l.from = c.now[a.intN(len(c.now))]
		} else if !c.on(from) {
			continue
		}
		if to == nil {
			choices := [...][]*broker{a.destinations, c.was, c.now}[a.intN(3)] // move the replica, take its move back, or hand over the leadership
			if len(choices) == 0 {
				continue
			}
			l.to = choices[a.intN(len(choices))]
		}
		if l.copies = !c.on(l.to); l.from == l.to || l.copies && !a.mayCopy(c, l.to) {
			continue
		}
		if _, ok := l.traffic(); ok {
			return l, true
		}
	}
	return leg{}, false
}

// intN returns a random number from 0 to n-1.
func (a *annealing) intN(n int) int { return int(a.random.Uint64() >> 32 * uint64(n) >> 32) }

// apply gives the role that from has in p to the broker to. If to already has a replica, the two trade places.
func (a *annealing) apply(p *partition, from, to *broker) {
	before := a.violationOf(from) + a.violationOf(to)
	i, j := slices.Index(p.now, from), slices.Index(p.now, to)
	if a.replace(p, i, to); j >= 0 {
		a.replace(p, j, from)
	}
	a.violation += a.violationOf(from) + a.violationOf(to) - before
}

// replace puts the i-th replica of p on b.
func (a *annealing) replace(p *partition, i int, b *broker) {
	a.book(p, i, -1)
	p.now[i] = b
	a.book(p, i, 1)
}

// book adds the i-th replica of p to the cost and to its broker's load and disk (sign 1), or subtracts it (sign -1).
func (a *annealing) book(p *partition, i int, sign int64) {
	b := p.now[i]
	b.load[replicas] += sign
	b.load[traffic] += sign * p.trafficAt(i)
	if p.isNew(b) {
		b.disk.arriving += sign * p.size
		a.cost += float64(sign) * (float64(p.size)/max(a.perReplica[stored], 1) + emptyCopyCost)
	} else {
		b.disk.departing -= sign * p.size
	}
	if i == 0 {
		b.load[leaders] += sign
		if b != p.was[0] {
			a.cost += float64(sign) * leaderChangeCost
		}
	}
}

func (a *annealing) energy() float64 { return a.cost + a.penalty*a.violation }

// violationOf returns how far b is outside its limits.
func (a *annealing) violationOf(b *broker) (sum float64) {
	limits := &a.limits[b.index]
	for _, m := range [...]measure{replicas, leaders} {
		if beyond := math.Abs(b.excess(m)) - limits[m]; beyond > 0 {
			sum += countViolation * math.Ceil(beyond)
		}
	}
	if beyond := math.Abs(b.excess(traffic)) - limits[traffic]; beyond > 0 {
		sum += beyond / a.tolerated(b, traffic)
	}
	return sum
}
