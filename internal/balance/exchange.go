package balance

import (
	"math"
	"slices"
)

// rateError is the relative error of a measured rate. An exchange must be an improvement even if its rates are off by this much, so noise cannot reverse it.
const rateError = 0.1

// maxReturns limits the ways to restore the counts that are tried for one offer.
const maxReturns = 48

// leg is a handover of leadership, or the move of a replica together with its role.
type leg struct {
	partition *partition
	from, to  *broker
	copies    bool
}

// traffic returns the traffic that the leg shifts, or false if the leg is not possible.
func (l leg) traffic() (float64, bool) {
	p := l.partition
	i := slices.Index(p.now, l.from)
	if l.copies {
		return float64(p.trafficAt(i)), i >= 0 && p.canMove(i, l.to) && !p.leavesLeaderRacks(i, l.to)
	}
	return float64(p.leaderTraffic()), i == 0 && p.on(l.to) && p.canLead(l.to)
}

// exchange is a leg that shifts traffic from a giver to a receiver, followed by the legs in the opposite direction that keep their replica and leader
// counts even: at most one replica, and one leadership that may pass through a third broker.
type exchange struct {
	legs              [4]leg // the first n
	n                 int
	replicas, leaders int     // the change of the receiver's counts
	relief, burden    float64 // the traffic that the giver loses and the receiver gains
	gross             float64 // the traffic of all legs
	cost              float64 // see state.copyCost
}

// with returns the exchange with one more leg, or false if that leg is not possible.
func (t *trafficSearch) with(e exchange, l leg) (exchange, bool) {
	load, ok := l.traffic()
	if !ok || slices.ContainsFunc(e.legs[:e.n], func(other leg) bool { return other.partition == l.partition }) {
		return e, false
	}
	e.legs[e.n] = l
	e.n++
	gain := func(b *broker) int { return int(oneIf(l.to == b) - oneIf(l.from == b)) }
	giver, receiver := gain(e.legs[0].from), gain(e.legs[0].to)
	e.relief, e.burden, e.gross = e.relief-float64(float64(giver)*load), e.burden+float64(float64(receiver)*load), e.gross+load
	if l.copies {
		e.replicas, e.cost = e.replicas+receiver, e.cost+t.copyCost(l.partition)
	}
	if l.partition.now[0] == l.from {
		e.leaders += receiver
	}
	return e, true
}

// try executes the leg with whatever must come back for it, and reports whether that was possible. minYield is the least traffic to shift per unit of
// copy cost.
func (t *trafficSearch) try(l leg, minYield float64) bool {
	if l.from.excess(traffic) <= l.to.excess(traffic) {
		return false
	}
	e, ok := t.with(exchange{}, l)
	if t.attempts = maxReturns; ok {
		e, ok = t.complete(e, minYield)
	}
	if !ok {
		return false
	}
	for _, l := range e.legs[:e.n] {
		t.undoLog = append(t.undoLog, *l.partition)
		if l.copies {
			t.move(l.partition, l.from, l.to, t.why)
		} else {
			t.lead(l.partition, l.to, t.why)
		}
	}
	return true
}

// shiftsEnough reports whether an exchange certainly shifts traffic, and enough of it to justify its copying. Traffic that takes both brokers past their
// shares does not count. An exchange is also too small if the giver would remain busy after doing the same with each of its replicas.
func (t *trafficSearch) shiftsEnough(e exchange, minYield float64) bool {
	giver, receiver := e.legs[0].from, e.legs[0].to
	shifted, needed := min(e.relief, e.burden), max(giver.excess(traffic), -receiver.excess(traffic))
	if shifted <= rateError*e.gross || shifted*float64(giver.load[replicas]) < giver.excess(traffic) {
		return false
	}
	return e.cost == 0 || shifted >= t.perReplica[traffic]/4 && min(shifted, needed) >= minYield*e.cost
}

// narrowsGap reports whether an exchange certainly brings the two brokers closer together. The margin covers errors in the rates of the exchanged
// partitions and of the partitions that stay. It is smaller if the exchange fixes both brokers, because nothing then prompts its reversal.
func (t *trafficSearch) narrowsGap(e exchange) bool {
	giver, receiver := e.legs[0].from, e.legs[0].to
	gives, gets := (giver.excess(traffic)-e.relief)/t.tolerated(giver, traffic), (receiver.excess(traffic)+e.burden)/t.tolerated(receiver, traffic)
	if overshoots := gives < -1 || gets > 1; overshoots && !t.mayOvershoot {
		return false
	}
	margin := t.Tolerance / 4 * float64(giver.load[traffic]+receiver.load[traffic])
	if t.uneven(giver, traffic) && t.uneven(receiver, traffic) && max(math.Abs(gives), math.Abs(gets)) <= 1 {
		margin /= 2
	}
	return max(e.relief, e.burden)+float64(rateError*e.gross)+margin < giver.excess(traffic)-receiver.excess(traffic)
}

// complete adds legs until the exchange keeps the counts even and narrows the gap between the two brokers.
func (t *trafficSearch) complete(e exchange, minYield float64) (exchange, bool) {
	if !t.shiftsEnough(e, minYield) {
		return e, false
	}
	giver, receiver := e.legs[0].from, e.legs[0].to
	keepsReplicas := t.keepsReplicasEven(giver, receiver, e.replicas)
	keepsLeaders := !t.pursues(LeaderCount) || t.keepsEven(giver, leaders, -e.leaders) && t.keepsEven(receiver, leaders, e.leaders)
	if keepsReplicas && keepsLeaders && t.narrowsGap(e) {
		return e, true
	}
	if keepsReplicas && e.leaders > 0 {
		if done, ok := t.completeWith(e, t.leaderships(receiver, giver), false, minYield); ok {
			return done, true
		}
		if !keepsLeaders && e.cost > 0 {
			if done, ok := t.completeThroughThird(e, minYield); ok {
				return done, true
			}
		}
	}
	if e.n == 1 && e.replicas > 0 {
		t.attempts = maxReturns
		return t.completeWith(e, t.replicasOf(receiver).quiet, true, minYield)
	}
	return e, false
}

// completeWith tries the receiver's offers as the next leg.
func (t *trafficSearch) completeWith(e exchange, offers []offer, copies bool, minYield float64) (exchange, bool) {
	for _, o := range offers {
		if t.attempts <= 0 {
			break
		}
		if longer, ok := t.with(e, leg{o.partition, o.from, e.legs[0].from, copies}); ok {
			if t.attempts--; !copies && !t.shiftsEnough(longer, minYield) {
				break // the remaining leaderships would bring back even more traffic
			}
			if longer, ok = t.complete(longer, minYield); ok {
				return longer, true
			}
		}
	}
	return e, false
}

// completeThroughThird returns a leadership to the giver through a third broker. Two brokers of one rack need this, because they share no partition.
func (t *trafficSearch) completeThroughThird(e exchange, minYield float64) (exchange, bool) {
	giver, receiver := e.legs[0].from, e.legs[0].to
	for _, third := range t.brokers {
		if t.attempts <= 0 {
			break
		}
		if third == giver {
			continue
		}
		longer, ok := t.withQuietest(e, receiver, third)
		if !ok {
			continue
		}
		t.attempts -= maxReturns / 8
		if longer, ok = t.withQuietest(longer, third, giver); !ok {
			continue
		}
		if !longer.improvesWith(third) {
			continue
		}
		if longer, ok = t.complete(longer, minYield); ok {
			return longer, true
		}
	}
	return e, false
}

// withQuietest adds the handover with the least traffic between two brokers.
func (t *trafficSearch) withQuietest(e exchange, from, to *broker) (exchange, bool) {
	for _, o := range t.leaderships(from, to) {
		if longer, ok := t.with(e, leg{o.partition, from, to, false}); ok {
			return longer, true
		}
	}
	return e, false
}

// improvesWith reports whether the exchange lowers the sum of the squared deviations although it also changes the traffic of a third broker.
func (e exchange) improvesWith(third *broker) bool {
	growth := func(b *broker, change float64) float64 { return float64(change * (2*b.excess(traffic) + change)) }
	return growth(e.legs[0].from, -e.relief)+growth(e.legs[0].to, e.burden)+growth(third, e.relief-e.burden) < 0
}
