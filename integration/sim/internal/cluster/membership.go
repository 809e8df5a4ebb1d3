package cluster

import (
	"slices"

	"kvorum/integration/sim/internal/moves"
	"kvorum/internal/kafka"
)

// In a run with the balancer, brokers join the cluster late, are lost for good, and are decommissioned. Such a broker is out of service: no fault
// restarts it, and the cluster must recover without it.

// repairSteps is how long a partition stays without a leader before the operator repairs the machine of a lost replica.
const repairSteps = 12_000

// InService reports whether the broker is expected to run once all faults have ended.
func (b *Broker) InService() bool { return !b.outOfService }

func (w *World) inService() []*Broker {
	return slices.DeleteFunc(slices.Clone(w.Brokers), func(b *Broker) bool { return b.outOfService })
}

// rack returns the broker's broker.rack, or nil if it has none.
func (b *Broker) rack() *string {
	if racks := b.w.Plan.Balancer.Racks; len(racks) > 0 && racks[b.ID] != "" {
		return &racks[b.ID]
	}
	return nil
}

// vacated reports whether the broker is out of service and no partition depends on it.
func (b *Broker) vacated() bool { return b.outOfService && !moves.HoldsReplica(b.w.Latest(), b.ID) }

// join starts a broker that has never run.
func (b *Broker) join() {
	if b.outOfService && b.Starts == 0 {
		b.w.Event("broker joined")
		b.outOfService = false
		b.start()
	}
}

// mayLeave reports whether enough brokers would remain, in the cluster and in the rack, if b left in addition to another broker, which can be nil.
func (b *Broker) mayLeave(other *Broker) bool {
	return b.InService() && (other == nil || other != b && (b.rack() == nil || *b.rack() != *other.rack()))
}

// loseBroker powers a broker off for good. A run loses at most one broker.
func (g *balancing) loseBroker(b *Broker) {
	if g.lost != nil || !b.mayLeave(g.leaving) || g.w.stop != nil {
		return
	}
	g.w.lose(b, func() {
		b.losePower()
		b.outOfService, g.lost, g.lostNeededAt = true, b, 0
		g.w.Tracef("broker %d is lost for good", b.ID)
		g.w.Event("broker lost for good")
	})
}

// repairLostBroker brings the lost broker back if one of its partitions stays without a leader. Other faults can make it the only safe leader, and the
// balancer must not choose data loss for the operator.
func (g *balancing) repairLostBroker() {
	w, b := g.w, g.lost
	needed := b != nil && slices.ContainsFunc(w.Partitions(), func(name kafka.TopicPartition) bool {
		p := PartitionIn(w.Latest(), name)
		return p.Leader == kafka.NoLeader && slices.Contains(p.Replicas, b.ID)
	})
	switch {
	case !needed:
		g.lostNeededAt = 0
	case g.lostNeededAt == 0:
		g.lostNeededAt = w.Step
	case w.Step > g.lostNeededAt+repairSteps && w.stop == nil:
		w.Event("lost broker repaired")
		b.outOfService, g.lost = false, nil
		b.start()
	}
}

// retireDecommissioned stops the broker that the balancer has unregistered. The process first runs on for a while, as it does until an operator stops it.
func (g *balancing) retireDecommissioned() {
	w, b := g.w, g.leaving
	// A full stop that has lost a broker waits until all others serve, so it must not hold up the retirement once it has started them.
	stopping := w.stop != nil && (!w.stop.down || w.HasScheduled())
	if b == nil || b.outOfService || !g.audit.Decommissioning(b.ID) || w.Latest().Broker(b.ID) != nil || stopping || g.rnd.IntN(8) > 0 {
		return
	}
	w.Tracef("the decommissioned broker %d is switched off", b.ID)
	if b.outOfService = true; b.Up {
		b.kill()
	}
}
