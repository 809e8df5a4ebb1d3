package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/record"
)

// This file has the partition changes of the balancer (package quorum/balancer). The balancer decides whether a change is wanted. These functions
// guarantee that it is safe: they elect only in-sync replicas, and leave as many replicas in the ISR as the replication factor allows. The partition
// must exist.

// BeginMove starts the reassignment of a partition that is not being reassigned to target, which has as many replicas as the partition. The old replicas
// remain until all of target is in the ISR.
func BeginMove(in Input, key PartitionKey, target []kafka.BrokerID) []record.Message {
	pass, ref, c := beginChange(in, key)
	c.reassignTo(target)
	if planted.Is(planted.DropLastInSyncReplica) && len(c.adding) > 0 {
		if c.isr = without(c.isr, c.removing); len(c.isr) == 0 {
			c.isr = target[:1:1]
		}
		c.replicas, c.removing, c.adding = target, nil, nil
	}
	pass.apply(ref, c)
	return pass.records
}

// Settlement is the result of SettleMove.
type Settlement int8

const (
	// Settled means that the records end the reassignment.
	Settled Settlement = iota
	// SettlementUnsafe means that the partition has no leader, or that the change would remove an in-sync replica although too few remain.
	SettlementUnsafe
	// SettlementUnconfirmed means that the change only awaits a heartbeat of a remaining in-sync replica (see isrConfirmed).
	SettlementUnconfirmed
)

// SettleMove ends a reassignment with the given subset of the partition's replicas. Heartbeats from before sinceMs do not confirm it.
func SettleMove(in Input, key PartitionKey, replicas []kafka.BrokerID, sinceMs int64) ([]record.Message, Settlement) {
	pass, ref, c := beginChange(in, key)
	c.isr = without(c.old.ISR, without(c.old.Replicas, replicas))
	c.replicas, c.removing, c.adding = replicas, nil, nil
	switch {
	case leaderless(c.old) || len(c.isr) < min(len(c.old.ISR), len(replicas)) || !slices.ContainsFunc(replicas, c.validLeader):
		return nil, SettlementUnsafe
	case !c.isrConfirmed(in.Sessions, sinceMs):
		return nil, SettlementUnconfirmed
	}
	pass.apply(ref, c)
	return pass.records, Settled
}

// Reorder changes the order of the replicas of a partition that is not being reassigned. If elect is set, the first replica also becomes the leader,
// provided that it is in the ISR and free of faults. It returns no records if nothing changes.
func Reorder(in Input, key PartitionKey, replicas []kafka.BrokerID, elect bool) []record.Message {
	pass, ref, c := beginChange(in, key)
	if leaderless(c.old) {
		return nil
	}
	c.replicas = replicas
	if elect && !pass.impaired(c.old, replicas[0]) {
		c.election = electPreferred
	}
	pass.apply(ref, c)
	return pass.records
}

func beginChange(in Input, key PartitionKey) (*partitionPass, partitionRef, *partitionChange) {
	pass := newPartitionPass(in)
	pass.singleVisit = true
	ref := partitionRef{in.Image.Topic(key.Topic), key.Partition}
	c := pass.change(ref, ref.topic.Partition(ref.id))
	c.cleanOnly = true
	return pass, ref, c
}
