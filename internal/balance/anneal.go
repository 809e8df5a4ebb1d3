package balance

import (
	"math/rand/v2"
	"slices"
)

// The effort of the annealing. Searches are short, because most plans are easy to improve or cannot be improved. An assignment at the edge of the
// tolerance needs many leader changes to fit together, so a search that arrives at one makes the next search longer.
const (
	maxSearches       = 8
	maxFailures       = 2   // consecutive searches without a clear gain
	stages            = 100 // per search; the temperature and the penalties change between stages
	candidatesPerStep = 6   // sets the steps per stage of the first search
	stepGrowth        = 4
	maxSteps          = 512 // per stage
	maxLegs           = 3   // per step
	pruningSteps      = 40  // per changed candidate
)

// The schedule of one search, relative to the cost of a typical copy in the plan.
const (
	// The temperature is multiplied by cooling in each stage, and ends at 0.002.
	startTemperature, cooling = 0.1, 0.961635
	// This penalty is for traffic that is one tolerance beyond its limit. It reaches 10,000 if traffic stays uneven in all stages.
	startTrafficPenalty, trafficPenaltyGrowth = 0.3, 1.109758
	// This penalty is for one replica or leader beyond its limit.
	startCountPenalty, countPenaltyGrowth = 0.02, 1.2
	// A search fails unless it saves this much, or makes traffic even.
	clearGain = 0.25
)

// annealing searches for a better assignment of the candidates by simulated annealing. Each step applies a few random legs, and keeps them unless they
// raise the energy by more than the temperature allows. The energy is the cost of the assignment plus penalties for uneven traffic and counts. Every leg
// obeys the same safety rules as the greedy search.
//
// For speed, the search changes partitions and brokers in place, without state.assign. It restores them before it changes the plan.
type annealing struct {
	*state
	objective
	candidates []*candidate
	picks      []*candidate // the list from which steps choose
	random     *rand.PCG    // has a constant seed, so that plans are deterministic
	best       outcome
	// typicalCost is the average cost of the copies in the best assignment, weighted by their traffic.
	typicalCost float64
}

// anneal changes the plan to the best assignment of the candidates that it finds. Counts end within the tolerance, or no further from it than they are.
func (s *state) anneal(candidates []*candidate) {
	a := annealing{state: s, objective: newObjective(s), candidates: candidates, picks: picksOf(candidates), random: rand.NewPCG(1, 1)}
	saved := make([]broker, len(s.brokers))
	for i, b := range s.brokers {
		saved[i] = *b
	}
	for _, c := range candidates {
		c.now = slices.Clone(c.start)
		for i := range c.now {
			a.addCost(c.partition, i, 1)
		}
	}
	a.restoreBest()
	steps := 1 + len(candidates)/candidatesPerStep
	for n, failures := 0, 0; n < maxSearches && failures < maxFailures; n++ {
		if !a.search(steps) {
			failures++
			continue
		}
		failures = 0
		if a.total.edge >= unsafeEdge {
			steps = min(steps*stepGrowth, maxSteps)
		}
	}
	a.prune()

	for i, b := range s.brokers {
		*b = saved[i]
	}
	for _, c := range candidates {
		c.now = c.start
		if !slices.Equal(c.best, c.start) {
			if c.mayCopy {
				c.cause = nil // the greedy search's reason no longer applies
			}
			s.assign(c.partition, c.best, s.trafficCause)
		}
	}
}

// picksOf repeats each candidate in proportion to its traffic. Busy partitions matter most, so they get half of the entries.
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

// search starts and ends at the best assignment, and reports whether it finds a clearly better one. At first, uneven traffic costs so little that the
// search takes most copies back. The penalty then rises, so the copies that achieve the most return first.
func (a *annealing) search(steps int) bool {
	typicalCost := a.typicalCost
	target := outcome{a.best.even, a.best.cost - float64(clearGain*typicalCost)}
	a.prices.excess, a.prices.counts = startTrafficPenalty*typicalCost/a.tolerance, startCountPenalty*typicalCost
	a.prices.edge = a.marginPrice / float64(len(a.brokers)) // charging it in full at the first broker would keep the search from trying the edge
	temperature := startTemperature * typicalCost
	for range stages {
		for range steps {
			a.step(temperature * float64(a.intN(1000)) / 500) // the slack is uniform, and its mean is the temperature
		}
		temperature *= cooling
		a.prices.excess = adapt(a.prices.excess, a.total.excess, trafficPenaltyGrowth)
		a.prices.counts = adapt(a.prices.counts, a.total.counts, countPenaltyGrowth)
	}
	improved := a.best.better(target)
	a.restoreBest()
	return improved
}

// adapt raises a penalty while its limit is violated, and lowers it otherwise. The search therefore keeps crossing the limits, and the cheapest
// assignments are close to them.
func adapt(penalty, violation, factor float64) float64 {
	if violation > epsilon {
		return penalty * factor
	}
	return penalty / factor
}

// prune takes back the changes of the best assignment that are not worth their cost.
func (a *annealing) prune() {
	const prohibitive = 1e6
	a.prices = score{excess: prohibitive, counts: prohibitive}
	if a.total.edge < unsafeEdge {
		a.prices.edge = a.marginPrice / unsafeEdge
	}
	if !a.best.even {
		a.prices.excess, a.leaderPrice = excessCost, unevenLeaderCost
		a.best = a.outcome()
	}
	a.picks = slices.DeleteFunc(slices.Clone(a.candidates), func(c *candidate) bool { return slices.Equal(c.now, c.was) })
	for range pruningSteps * len(a.picks) {
		a.step(0)
	}
}

// restoreBest makes the best assignment the current one, and sets the prices that depend on it.
func (a *annealing) restoreBest() {
	weight, sum := 1.0, 0.1 // as if there were an idle, empty replica, so that the result is positive
	for _, c := range a.candidates {
		for i, b := range c.best {
			a.replace(c.partition, i, b)
		}
		if load := float64(c.trafficAt(0)); c.mayCopy && c.isCopied() {
			weight, sum = weight+load, sum+float64(load*a.copyCost(c.partition))
		}
	}
	for _, b := range a.brokers {
		a.rescore(b)
	}
	a.typicalCost = sum / weight
	a.leaderPrice = leaderChangeCost * a.typicalCost
	a.marginPrice = extraCopies * a.copying
	a.best = a.outcome()
}

// recordIfBest remembers the current assignment if its counts are within their limits and it is better than all earlier ones.
func (a *annealing) recordIfBest() {
	now := a.outcome()
	if a.total.counts > 0 || !now.better(a.best) {
		return
	}
	a.best = now
	for _, c := range a.candidates {
		if !slices.Equal(c.best, c.now) {
			c.best = slices.Clone(c.now)
		}
	}
}

// step applies a chain of legs until the energy is less than slack above its previous value. If that does not happen, it takes the legs back. Each leg
// starts where the last one ended, and half of them return to the first broker, which makes the chain a swap.
func (a *annealing) step(slack float64) {
	ceiling := a.energy() + slack
	legs := make([]leg, 0, maxLegs)
	var from, to *broker
	for len(legs) < maxLegs {
		l, ok := a.randomLeg(from, to)
		if !ok {
			break
		}
		a.apply(l.partition, l.from, l.to)
		a.rescore(l.from)
		a.rescore(l.to)
		if a.energy() < ceiling {
			a.recordIfBest()
			return
		}
		legs = append(legs, l)
		if from, to = l.to, nil; from != legs[0].from && a.intN(2) == 0 {
			to = legs[0].from
		}
	}
	for _, l := range slices.Backward(legs) {
		a.apply(l.partition, l.to, l.from)
		a.rescore(l.to)
	}
	if len(legs) > 0 {
		a.rescore(legs[0].from)
	}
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
			choices := [...][]*broker{a.brokers, c.was, c.now}[a.intN(3)] // move the replica, take its move back, or hand over the leadership
			l.to = choices[a.intN(len(choices))]
		}
		if l.copies = !c.on(l.to); l.from == l.to || l.copies && !c.mayCopy {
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
	i, j := slices.Index(p.now, from), slices.Index(p.now, to)
	a.replace(p, i, to)
	if j >= 0 {
		a.replace(p, j, from)
	}
}

// replace puts the i-th replica of p on b.
func (a *annealing) replace(p *partition, i int, b *broker) {
	a.addReplica(p, i, -1)
	p.now[i] = b
	a.addReplica(p, i, 1)
}

// addReplica adds the i-th replica of p to the cost and to its broker's load and disk (sign 1), or subtracts it (sign -1).
func (a *annealing) addReplica(p *partition, i int, sign int64) {
	b := p.now[i]
	b.load[replicas] += sign
	b.load[traffic] += sign * p.trafficAt(i)
	if i == 0 {
		b.load[leaders] += sign
	}
	if p.isNew(b) {
		b.disk.arriving += sign * p.size
	} else {
		b.disk.departing -= sign * p.size
	}
	a.addCost(p, i, sign)
}
