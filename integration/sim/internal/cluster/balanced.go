package cluster

import (
	"fmt"
	"slices"

	"kvorum/integration/sim/internal/moves"
	"kvorum/internal/kafka"
	"kvorum/protocol/balancer"
)

// This file checks the result of balancing after the faults have ended:
//
//	BalancerConverges  no replica is on a broker that has left, and racks, disk usage and replica counts meet their goals

// quietMs is how long a converged cluster must remain without moves.
const quietMs = 20 * balancerIntervalMs

// endFaults lets the remaining brokers join. It frees a filled disk if the replicas may have no other place.
func (g *balancing) endFaults() {
	for _, b := range g.w.Brokers {
		b.join()
	}
	if g.filled == nil || g.leaving == nil {
		return
	}
	// A decommission keeps each partition in all racks, so it needs the other broker of the rack.
	racks := g.w.Plan.Balancer.Racks
	if g.lost != nil || racks[g.filled.ID] != "" && racks[g.filled.ID] == racks[g.leaving.ID] {
		g.otherFiles[g.filled.ID], g.filled = 0, nil
	}
}

// BalancerSettled is a function to poll after the faults have ended. It lifts the operator's holds and reports whether the balancer has converged and
// then made no moves for a while. It requires Plan.Balancer.
func (w *World) BalancerSettled() bool {
	g := w.balancing
	placed := w.AllPlaced()
	if w.Step%256 != 0 {
		return false
	}
	if c := w.activeController(); c != nil && c.state.Balancer != nil {
		g.status = c.state.Balancer.Status(w.Now, balancer.DefaultPlanMoves)
	}
	if !g.liftHolds() || !w.AllUnfenced() || g.lossUndetected() || !w.operatorDone() || w.anyLagging() {
		return false
	}
	// The status can be ahead of the committed log, in which the last move must have ended too.
	if g.audit.MarkStable(); placed && g.status.State == balancer.StateBalanced {
		g.audit.MarkConverged(g.status.LastEvaluationMs)
	}
	return placed && g.audit.QuietMs() >= quietMs
}

// lossUndetected reports whether the lost broker's session has yet to expire. Until then, the balancer rightly sees no reason to move its replicas.
func (g *balancing) lossUndetected() bool {
	if g.lost == nil || !g.lost.outOfService {
		return false
	}
	registered := g.w.Latest().Broker(g.lost.ID)
	return registered != nil && !registered.Fenced
}

// liftHolds ends the pause and the maintenance, and reports whether the balancer is free to act.
func (g *balancing) liftHolds() (free bool) {
	free = g.w.EnableBalancer()
	if g.audit.Paused() {
		free = false
		g.alter(balancer.Resume, g.w.Brokers[0])
	}
	for _, b := range g.w.Brokers {
		if g.audit.InMaintenance(b.ID) {
			free = false
			g.alter(balancer.EndMaintenance, b)
		}
	}
	return free
}

// operatorDone reports whether the operator has no reassignment in progress and none left to request.
func (w *World) operatorDone() bool {
	return !slices.ContainsFunc(w.Partitions(), func(name kafka.TopicPartition) bool {
		p := PartitionIn(w.Latest(), name)
		return !w.balancing.audit.ByBalancer(name) && (p.Reassigning() || len(p.Replicas) != replicationFactor)
	})
}

// anyLagging reports whether a broker in service has a replica that is neither in sync nor being added.
func (w *World) anyLagging() bool {
	return slices.ContainsFunc(w.Partitions(), func(name kafka.TopicPartition) bool {
		p := PartitionIn(w.Latest(), name)
		return slices.ContainsFunc(w.Assigned(name), func(b *Broker) bool {
			return b.InService() && !slices.Contains(p.ISR, b.ID) && !slices.Contains(p.Adding, b.ID)
		})
	})
}

// CheckBalanced checks the placement and the configs of a cluster for which BalancerSettled has returned true.
func (w *World) CheckBalanced() {
	g := w.balancing
	g.audit.CheckNoLeaks()
	if problem := g.imbalance(); problem != "" {
		w.Failf("BalancerConverges", "the balancer has stopped, but %s; %s", problem, w.Describe())
	}
	w.Event("balancer converged")
}

// imbalance describes the first goal that the placement misses although moves could meet it, or returns "".
func (g *balancing) imbalance() string {
	w, plan := g.w, g.w.Plan.Balancer
	if b := g.leaving; b != nil && g.audit.Decommissioning(b.ID) && w.Latest().Broker(b.ID) != nil {
		return fmt.Sprintf("the decommission of broker %d is not complete", b.ID)
	}
	for _, b := range w.Brokers {
		if b.outOfService && moves.HoldsReplica(w.Latest(), b.ID) {
			return fmt.Sprintf("broker %d has left and still has replicas", b.ID)
		}
	}
	var counts []int
	racks := map[string]bool{}
	for _, id := range w.destinations() {
		counts, racks[plan.Racks[id]] = append(counts, len(w.Brokers[id].Replicas)), true
	}
	switch {
	case plan.Exclude || g.filled != nil && len(racks) > 1: // the goals may conflict
	case g.filled != nil:
		if used := g.usedBytes(g.filled); g.filled.InService() && len(counts) > replicationFactor && used > diskBytes*diskThreshold/100 {
			return fmt.Sprintf("the disk of broker %d is %d%% full", g.filled.ID, 100*used/diskBytes)
		}
	case len(racks) > 1:
		return g.rackImbalance(len(racks))
	case slices.Max(counts)-slices.Min(counts) > 1:
		return fmt.Sprintf("the brokers have %v replicas", counts)
	}
	return ""
}

// rackImbalance describes the first partition that is not in all racks, or returns "".
func (g *balancing) rackImbalance(racks int) string {
	for _, name := range g.w.Partitions() {
		used := map[string]bool{}
		for _, b := range g.w.Assigned(name) {
			used[*b.rack()] = true
		}
		if len(used) < racks {
			return fmt.Sprintf("%s is in only %d of %d racks", name, len(used), racks)
		}
	}
	return ""
}
