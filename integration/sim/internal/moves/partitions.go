package moves

import (
	"fmt"
	"slices"
	"strconv"

	"kvorum/internal/balance/balancetest"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// change is the effect of one record on a partition.
type change struct {
	name    kafka.TopicPartition
	was, is *image.Partition
}

func (c change) String() string {
	text := func(p *image.Partition) string {
		return fmt.Sprintf("replicas %v (adding %v, removing %v, ISR %v, ELR %v)", p.Replicas, p.Adding, p.Removing, p.ISR, p.ELR)
	}
	return fmt.Sprintf("%s from %s to %s", c.name, text(c.was), text(c.is))
}

// Target returns the replicas that a partition has once its reassignment completes.
func Target(p *image.Partition) []kafka.BrokerID { return without(p.Replicas, p.Removing) }

func without(ids, omit []kafka.BrokerID) []kafka.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id kafka.BrokerID) bool { return slices.Contains(omit, id) })
}

func overlap(a, b []kafka.BrokerID) bool { return len(without(a, b)) < len(a) }

// HoldsReplica reports whether an image assigns a replica to a broker.
func HoldsReplica(im *image.Image, id kafka.BrokerID) bool {
	for t := range im.Topics() {
		for _, p := range t.Partitions() {
			if slices.Contains(p.Replicas, id) {
				return true
			}
		}
	}
	return false
}

// ByBalancer reports whether the balancer is reassigning a partition.
func (a *Audit) ByBalancer(name kafka.TopicPartition) bool { return a.owners[name] == balancer }

// Moving returns the number of the balancer's reassignments in progress.
func (a *Audit) Moving() (n int) {
	for _, o := range a.owners {
		if o == balancer {
			n++
		}
	}
	return n
}

// checkPartition classifies and checks a partition change. A reassignment keeps its target until it completes, so a new target is always a decision.
func (a *Audit) checkPartition(c change, byOperator bool) {
	if slices.Equal(c.was.Replicas, c.is.Replicas) && slices.Equal(c.was.Removing, c.is.Removing) && slices.Equal(c.was.Adding, c.is.Adding) {
		return
	}
	a.changedAt = a.Now
	before := a.owners[c.name]
	switch {
	case byOperator:
		a.Tracef("operator: %v", c)
		if a.owners[c.name] = operator; before == balancer {
			a.Event("move taken over by the operator")
		}
		if a.stableMoves != nil { // a request arrived late
			a.stableMoves, a.converged = nil, false
		}
	case slices.Equal(Target(c.was), Target(c.is)):
		if a.Tracef("completed: %v", c); before == balancer {
			a.Event("move completed")
			a.Event("replica of " + c.name.Topic + " moved")
			a.checkRemoval(c)
		}
	case before == operator:
		a.Failf("OperatorReassignmentsStay", "the balancer changed %v during the operator's reassignment", c)
	default:
		a.Tracef("balancer: %v", c)
		a.owners[c.name], a.startedMs[c.name] = balancer, a.image.At().TimestampMs
		a.checkDecision(c)
	}
	if !c.is.Reassigning() {
		delete(a.owners, c.name)
	}
}

// checkDecision checks a new target that the balancer has chosen.
func (a *Audit) checkDecision(c change) {
	original := without(c.was.Replicas, c.was.Adding)
	a.checkRemoval(c)
	if len(Target(c.is)) != len(original) {
		a.Failf("MovesKeepReplicationFactor", "the balancer changed %v", c)
	}
	added := without(c.is.Replicas, c.was.Replicas)
	if c.was.Reassigning() && len(added) == 0 {
		a.Event("move canceled")
		return
	}
	if len(added) == 0 {
		a.Event("leader move started")
	} else {
		a.Event("move started")
	}
	a.checkPermitted(c, without(original, Target(c.is)))
	a.checkDestinations(c, added)
	a.checkRacks(c, original)
	a.checkProgress(c)
}

// checkRacks compares a move with every placement that keeps the replicas on the brokers that stay. It skips a partition with an offline replica,
// because the replacement of a lost replica does not wait for a better rack.
func (a *Audit) checkRacks(c change, original []kafka.BrokerID) {
	if slices.ContainsFunc(original, func(id kafka.BrokerID) bool { return a.isOffline(c.was, id) }) {
		return
	}
	var fixed, candidates []kafka.BrokerID
	for b := range a.image.Brokers() {
		switch hosts := slices.Contains(original, b.ID); {
		case hosts && (!a.decommissioning[b.ID] || slices.Contains(Target(c.is), b.ID)):
			fixed = append(fixed, b.ID)
		case !hosts && !b.Fenced && !a.decommissioning[b.ID]:
			candidates = append(candidates, b.ID)
		}
	}
	rackOf := func(id kafka.BrokerID) string { return a.plan.Racks[id] }
	least := balancetest.LeastLargestShare(fixed, candidates, len(original)-len(fixed), rackOf)
	if got := balancetest.LargestShare(Target(c.is), rackOf); got > max(least, balancetest.LargestShare(original, rackOf)) {
		a.Failf("MovesKeepRackSpread", "the balancer changed %v, which puts %d replicas into one of the racks %q", c, got, a.plan.Racks)
	}
}

// isOffline reports whether a replica's broker is down or lacks the replica's log directory.
func (a *Audit) isOffline(part *image.Partition, id kafka.BrokerID) bool {
	b := a.image.Broker(id)
	return b == nil || b.Fenced || !b.HasDirectory(part.Directory(id))
}

// checkRemoval checks the replicas that remain after a move or its cancellation has removed some.
func (a *Audit) checkRemoval(c change) {
	removed := without(c.was.Replicas, c.is.Replicas)
	if overlap(removed, c.was.ISR) && !overlap(c.is.ISR, c.was.ISR) ||
		len(c.was.ISR) == 0 && overlap(removed, c.was.ELR) && !overlap(c.is.Replicas, c.was.ELR) {
		a.Failf("LastInSyncReplicaStays", "the balancer changed %v", c)
	}
	minISR := 1
	if value, ok := a.topicConfig(c.name, "min.insync.replicas"); ok {
		minISR, _ = strconv.Atoi(value)
	}
	if overlap(removed, c.was.ISR) && len(c.is.ISR) < min(minISR, len(c.was.ISR)) {
		a.Failf("MovesKeepMinISR", "the balancer changed %v with min.insync.replicas=%d", c, minISR)
	}
}

func (a *Audit) topicConfig(name kafka.TopicPartition, key string) (string, bool) {
	return a.image.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: name.Topic}, key)
}

// InAutoMode reports whether kvorum.balancer.mode is auto.
func (a *Audit) InAutoMode() bool {
	mode, _ := a.image.ConfigValue(image.Resource{Type: image.ResourceBroker}, "kvorum.balancer.mode")
	return mode == "auto"
}

// checkPermitted checks that the operator allows a move off the given brokers to start.
func (a *Audit) checkPermitted(c change, sources []kafka.BrokerID) {
	drains := slices.ContainsFunc(sources, func(id kafka.BrokerID) bool { return a.decommissioning[id] })
	heals := slices.ContainsFunc(sources, func(id kafka.BrokerID) bool { return a.isOffline(c.was, id) })
	if heals {
		a.Event("move off a lost broker")
	}
	maintenance := false
	for id, marked := range a.maintenance {
		maintenance = maintenance || marked && !a.decommissioning[id] // a mark must not block the broker's own decommission
	}
	if a.paused || maintenance || !a.InAutoMode() && !drains {
		a.Failf("NoMoveWhilePaused", "the balancer changed %v; paused %t, maintenance %v, auto mode %t", c, a.paused, a.maintenance, a.InAutoMode())
	}
	if excluded, _ := a.topicConfig(c.name, "kvorum.balancer.exclude"); excluded == "true" && !drains && !heals {
		a.Failf("ExcludedTopicsStay", "the balancer changed %v", c)
	}
}

// NoteNoReports records that a controller has received the load of no broker. The balancer then uses only replica counts, and cannot avoid a full disk.
func (a *Audit) NoteNoReports() { a.noReportsAt = a.Now }

// checkDestinations checks the brokers that receive replicas, and the number of concurrent moves.
func (a *Audit) checkDestinations(c change, added []kafka.BrokerID) {
	urgent := slices.Contains([]string{"rack-placement", "replication-factor", "drain", "disk-usage"}, a.author.ClientID)
	decidedAt := a.image.At().TimestampMs // The decision of an isolated controller can be committed much later.
	for _, id := range added {
		if b := a.image.Broker(id); b == nil || !b.Active() || a.decommissioning[id] {
			a.Failf("MovesTargetActiveBrokers", "the balancer changed %v, but broker %d is not active or is being decommissioned", c, id)
		}
		if a.plan.LastDiskFull && int(id) == len(a.plan.Racks)-1 && decidedAt > a.noReportsAt+coolDownMs {
			a.Failf("NoMoveToFullDisk", "the balancer changed %v, but the disk of broker %d is above the threshold", c, id)
		}
		copying, receiving := 0, 0
		for name, o := range a.owners {
			if part := a.image.TopicByName(name.Topic).Partition(name.Partition); o == balancer && !(urgent && a.mayBeStalled(name, part)) {
				if copying++; slices.Contains(part.Adding, id) {
					receiving++
				}
			}
		}
		if receiving > a.plan.MaxMovesPerBroker || copying > a.plan.MaxMoves {
			a.Failf("MovesWithinLimits", "the balancer changed %v, so it runs %d moves (limit %d), of which broker %d receives %d (limit %d)",
				c, copying, a.plan.MaxMoves, id, receiving, a.plan.MaxMovesPerBroker)
		}
	}
}

// minStallMs is the shortest time after which the balancer takes a move without progress for stalled.
const minStallMs = 15_000

// mayBeStalled reports whether a move copies nothing, or is old enough for the balancer to have seen that it makes no progress.
func (a *Audit) mayBeStalled(name kafka.TopicPartition, part *image.Partition) bool {
	return part.Leader == kafka.NoLeader || len(without(part.Adding, part.ISR)) == 0 || a.image.At().TimestampMs >= a.startedMs[name]+minStallMs
}
