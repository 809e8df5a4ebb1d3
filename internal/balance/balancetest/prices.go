package balancetest

import (
	"math"
	"slices"

	"kvorum/internal/balance"
)

// The conditions that pricedMinimum applies to each broker.
const (
	replicaCount = iota
	leaderCount
	networkTraffic
	conditions
)

// usage has a value for each condition.
type usage [conditions]float64

func (u usage) dot(v usage) float64 { return u[0]*v[0] + u[1]*v[1] + u[2]*v[2] }

// pricedMinimum applies the count and traffic conditions to all brokers together, by Lagrangian relaxation. Each broker charges a price, which may be
// negative, for each unit of load. Each partition then independently takes the replicas that minimize its copied bytes plus its charges. No permitted
// assignment pays more than the tolerance allows, so the total minus that allowance is a lower bound, whatever the prices are. A subgradient search
// raises the prices of overloaded brokers to make the bound tight. start is a known bound, and only scales the first steps.
func pricedMinimum(c balance.Cluster, a averages, end EndState, start float64) (bound float64) {
	const rounds, patience = 1500, 30
	const momentum = 0.7 // damps the zigzag of the search
	brokers := slices.DeleteFunc(slices.Clone(c.Brokers), leaves)
	// Loads are fractions of the average, so each condition permits 1 ± tolerance.
	average := usage{a.replicas, float64(len(c.Partitions)) / float64(len(brokers)), a.traffic}
	tolerance := usage{end.Replicas, end.Leaders, end.Traffic}
	prices, loads, direction := make([]usage, len(brokers)), make([]usage, len(brokers)), make([]usage, len(brokers))
	// Each step aims for a bound that is higher by ambition, which is halved whenever the search stalls.
	charges, ambition, stalled := make([]charge, len(brokers)), max(start, a.bytes/10), 0
	for range rounds {
		clear(loads)
		var total, norm float64
		for _, p := range c.Partitions {
			leader := usage{1 / average[replicaCount], 1 / average[leaderCount], asLeader(p) / average[networkTraffic]}
			follower := usage{1 / average[replicaCount], 0, asFollower(p) / average[networkTraffic]}
			for i, b := range brokers {
				charges[i] = charge{broker: i, leader: prices[i].dot(leader), follower: prices[i].dot(follower)}
				if !slices.Contains(p.Replicas, b.ID) {
					charges[i].leader, charges[i].follower = charges[i].leader+float64(p.Bytes), charges[i].follower+float64(p.Bytes)
				}
			}
			for i, chosen := range cheapestReplicas(charges, min(len(p.Replicas), len(brokers))) {
				load, price := follower, chosen.follower
				if i == 0 {
					load, price = leader, chosen.leader
				}
				total += price
				for k := range conditions {
					loads[chosen.broker][k] += load[k]
				}
			}
		}
		for i := range brokers {
			for k, t := range tolerance {
				if t == 0 {
					continue
				}
				permitted := 1 + math.Copysign(t, prices[i][k])
				if prices[i][k] == 0 {
					permitted = min(max(loads[i][k], 1-t), 1+t)
				}
				total -= prices[i][k] * permitted
				direction[i][k] = momentum*direction[i][k] + loads[i][k] - permitted
			}
			norm += direction[i].dot(direction[i])
		}
		if stalled++; total > bound {
			bound, stalled = total, 0
		} else if stalled == patience {
			ambition, stalled = ambition/2, 0
		}
		if norm < 1e-12 || ambition < bound/1000 {
			break
		}
		for i := range brokers {
			for k := range conditions {
				prices[i][k] += (bound + ambition - total) / norm * direction[i][k]
			}
		}
	}
	return bound
}

// charge is what a partition pays for a replica on a broker, in each role.
type charge struct {
	broker           int
	leader, follower float64
}

// cheapestReplicas returns the n replicas with the lowest total charge, the leader first. It reorders all.
func cheapestReplicas(all []charge, n int) []charge {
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
