package balancetest

import (
	"math"
	"slices"

	"kvorum/internal/balance"
)

// The conditions that a relaxation applies to each broker.
const (
	replicaCount = iota
	leaderCount
	networkTraffic
	conditions
)

// usage has a value for each condition.
type usage [conditions]float64

func (u usage) dot(v usage) float64 { return u[0]*v[0] + u[1]*v[1] + u[2]*v[2] }

// relaxation applies the count and traffic conditions to all brokers together, by Lagrangian relaxation. Each broker charges a price, which may be
// negative, for each unit of load. Each partition then independently takes the replicas that minimize its copied bytes plus its charges. No permitted
// assignment pays more than the tolerance allows, so the total minus that allowance is a lower bound, whatever the prices are.
//
// Loads are fractions of the average.
type relaxation struct {
	brokers     []balance.Broker // the ones that stay
	racks       [][]int          // indexes of brokers, of which a partition uses at most one per rack; each broker is a rack unless EndState.Racks is set
	average     usage
	least, most usage   // the permitted load of a broker; infinite for a condition that is not required
	step        float64 // the gain in bytes at which the first step of a search aims
}

func newRelaxation(c balance.Cluster, a averages, end EndState) relaxation {
	r := relaxation{brokers: slices.DeleteFunc(slices.Clone(c.Brokers), leaves), step: a.bytes / 10}
	r.average = usage{a.replicas, float64(len(c.Partitions)) / float64(len(r.brokers)), a.traffic}
	for k, tolerance := range (usage{end.Replicas, end.Leaders, end.Traffic}) {
		switch {
		case tolerance == 0:
			r.least[k], r.most[k] = math.Inf(-1), math.Inf(1)
		case k == networkTraffic:
			r.least[k], r.most[k] = 1-tolerance, 1+tolerance
		default:
			least, most := permittedCounts(r.average[k], tolerance)
			r.least[k], r.most[k] = least/r.average[k], most/r.average[k]
		}
	}
	for i, b := range r.brokers {
		if at := slices.IndexFunc(r.racks, func(rack []int) bool { return r.brokers[rack[0]].Rack == b.Rack }); at >= 0 && end.Racks {
			r.racks[at] = append(r.racks[at], i)
		} else {
			r.racks = append(r.racks, []int{i})
		}
	}
	return r
}

// loadsOf returns what the leader and a follower of p add to their brokers.
func (r relaxation) loadsOf(p balance.Partition) (leader, follower usage) {
	replica := 1 / r.average[replicaCount]
	return usage{replica, 1 / r.average[leaderCount], asLeader(p) / r.average[networkTraffic]}, usage{replica, 0, asFollower(p) / r.average[networkTraffic]}
}

// minimum returns a lower bound on the bytes of the partitions to copy if the brokers also have the fixed loads, and the prices that prove it. A
// subgradient search raises the prices of overloaded brokers to make the bound tight. It stops early if the bound reaches enough.
func (r relaxation) minimum(partitions []balance.Partition, fixed []usage, enough float64) (bound float64, proof []usage) {
	const rounds, patience = 1500, 30
	const momentum = 0.7 // damps the zigzag of the search
	proof = make([]usage, len(r.brokers))
	prices, loads, direction := slices.Clone(proof), slices.Clone(proof), slices.Clone(proof)
	// Each step aims for a bound that is higher by ambition, which is doubled whenever the search gains that much, and halved whenever it stalls.
	ambition, reached, stalled := r.step, 0.0, 0
	for range rounds {
		copy(loads, fixed)
		total, norm := r.place(partitions, prices, loads), 0.0
		for i, load := range loads {
			for k, price := range prices[i] {
				permitted := min(max(load[k], r.least[k]), r.most[k])
				if price > 0 {
					permitted = r.most[k]
				} else if price < 0 {
					permitted = r.least[k]
				}
				total += price * (load[k] - permitted)
				direction[i][k] = momentum*direction[i][k] + load[k] - permitted
			}
			norm += direction[i].dot(direction[i])
		}
		if stalled++; total > bound {
			bound, stalled = total, 0
			copy(proof, prices)
		}
		if bound > reached+ambition {
			ambition, reached = ambition*2, bound
		} else if stalled == patience {
			ambition, reached, stalled = ambition/2, bound, 0
		}
		if norm < 1e-12 || ambition < max(bound, r.step/10)/1000 || bound >= enough {
			break
		}
		for i := range prices {
			for k := range conditions {
				prices[i][k] += (bound + ambition - total) / norm * direction[i][k]
			}
		}
	}
	return bound, proof
}

// place gives each partition its cheapest replicas at the prices, adds them to loads, and returns the bytes that they copy.
func (r relaxation) place(partitions []balance.Partition, prices, loads []usage) (bytes float64) {
	charges := make([]rackCharge, len(r.racks))
	for _, p := range partitions {
		leader, follower := r.loadsOf(p)
		copied := func(broker int) float64 {
			if slices.Contains(p.Replicas, r.brokers[broker].ID) {
				return 0
			}
			return float64(p.Bytes)
		}
		for at, rack := range r.racks {
			c := rackCharge{leader: math.Inf(1), follower: math.Inf(1)}
			for _, i := range rack {
				size := copied(i)
				if price := size + prices[i].dot(leader); price < c.leader {
					c.leader, c.leaderBroker = price, i
				}
				if price := size + prices[i].dot(follower); price < c.follower {
					c.follower, c.followerBroker = price, i
				}
			}
			charges[at] = c
		}
		for i, chosen := range cheapestReplicas(charges, min(len(p.Replicas), len(charges))) {
			load, broker := follower, chosen.followerBroker
			if i == 0 {
				load, broker = leader, chosen.leaderBroker
			}
			bytes += copied(broker)
			for k := range conditions {
				loads[broker][k] += load[k]
			}
		}
	}
	return bytes
}

// rackCharge is the least that a partition pays for a replica in a rack, in each role.
type rackCharge struct {
	leader, follower             float64
	leaderBroker, followerBroker int
}

// cheapestReplicas returns the n replicas with the lowest total charge, the leader first. It reorders all.
func cheapestReplicas(all []rackCharge, n int) []rackCharge {
	for i := range n { // A partial selection sort is much faster here than slices.SortFunc.
		for j := i + 1; j < len(all); j++ {
			if all[j].follower < all[i].follower {
				all[i], all[j] = all[j], all[i]
			}
		}
	}
	// The leader is one of the n cheapest followers, or replaces the last of them.
	extra := func(i int) float64 { return all[i].leader - all[min(i, n-1)].follower }
	leader := 0
	for i := range all {
		if extra(i) < extra(leader) {
			leader = i
		}
	}
	at := min(leader, n-1)
	all[at], all[leader] = all[leader], all[at]
	all[0], all[at] = all[at], all[0]
	return all[:n]
}
