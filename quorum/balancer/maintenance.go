package balancer

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	api "kvorum/protocol/balancer"
)

// Earlier releases start maintenance by putting a broker last in all of its replica lists, and end it by putting the broker first in some of them. The
// balancer infers maintenance only if it has seen an operator reorder the lists. The order alone is not enough: it also results from manual assignments
// and from the first moves to a new broker.

// maintenanceGoal is the goal in the author record of a maintenance mark that the balancer writes or removes.
const maintenanceGoal = "maintenance"

// maintenance lists the brokers in maintenance.
func (b *Balancer) maintenance() (all []api.Maintenance) {
	for _, e := range b.stored.maintenance.Entries {
		all = append(all, api.Maintenance{Broker: int32(e.Key), Inferred: e.Value.Inferred, Principal: e.Value.Principal, SinceMs: e.Value.SinceMs})
	}
	for id, sinceMs := range b.operator.inferred {
		if _, stored := b.stored.maintenance.Get(id); !stored {
			all = append(all, api.Maintenance{Broker: int32(id), Inferred: true, SinceMs: sinceMs})
		}
	}
	slices.SortFunc(all, func(a, b api.Maintenance) int { return cmp.Compare(a.Broker, b.Broker) })
	return all
}

// noteReordering examines the changes of an operator's reassignment request, if they only reorder replicas. It notes the brokers that move from the end of
// a list to the front, and the broker that the request puts last or first in every list, if there is one.
func (b *Balancer) noteReordering(before *image.Image, changes []*record.PartitionChangeRecord) {
	first, last, promoted, longest := map[kafka.BrokerID]bool{}, map[kafka.BrokerID]bool{}, map[kafka.BrokerID]bool{}, 0
	for _, r := range changes {
		old, n := before.Partition(r.TopicID, r.PartitionID), len(r.Replicas)
		if n != len(old.Replicas) || old.Reassigning() || len(r.AddingReplicas)+len(r.RemovingReplicas) > 0 {
			return
		}
		if first[r.Replicas[0]], last[r.Replicas[n-1]] = true, true; r.Replicas[0] == old.Replicas[n-1] {
			promoted[r.Replicas[0]], longest = true, max(longest, n)
		}
	}
	// With two replicas, putting one broker last everywhere can also put another broker first everywhere.
	restores := len(first) == 1 && (len(last) > 1 || longest > 2)
	for id := range promoted {
		b.operator.movedFirst[id] = b.operator.movedFirst[id] || restores && before.Broker(id).Active()
	}
	if len(last) == 1 {
		maps.Copy(b.operator.movedLast, last)
	}
}

// putLast returns the brokers that are last in all of their replica lists. It omits a broker if one other broker is first in all of those lists, because
// that is how an operator chooses a leader.
func putLast(partitions []balance.Partition) map[kafka.BrokerID]bool {
	notLast, leader, found := map[int32]bool{}, map[int32]int32{}, map[kafka.BrokerID]bool{}
	for i := range partitions {
		replicas := partitions[i].Replicas
		if partitions[i].Target != nil {
			replicas = partitions[i].Target
		}
		if len(replicas) < 2 {
			continue
		}
		last := replicas[len(replicas)-1]
		for _, id := range replicas[:len(replicas)-1] {
			notLast[id] = true
		}
		if first, seen := leader[last]; !seen {
			leader[last] = replicas[0]
		} else if first != replicas[0] {
			found[kafka.BrokerID(last)] = true
		}
	}
	maps.DeleteFunc(found, func(id kafka.BrokerID, _ bool) bool { return notLast[int32(id)] })
	return found
}

// inferMaintenance checks the brokers that an operator has moved to the end of replica lists against a later evaluation.
func (b *Balancer) inferMaintenance(e *evaluation) {
	for id := range b.operator.movedLast {
		if _, marked := b.stored.maintenance.Get(id); e.putLast[id] && !marked && b.operator.inferred[id] == 0 {
			b.operator.inferred[id] = b.in.WallMs()
		}
	}
	clear(b.operator.movedLast)
}

// recordInferredMaintenance ends the maintenance that an operator has ended by reordering replicas, because an earlier release does not remove the mark. It
// also stores inferred maintenance while the balancer acts, so that it survives a controller failover.
func (b *Balancer) recordInferredMaintenance() {
	o := &b.operator
	if len(o.movedFirst)+len(o.inferred) == 0 || b.in.Migrating() || !b.mayWrite() {
		return
	}
	var records []record.Message
	for _, id := range slices.Sorted(maps.Keys(o.movedFirst)) {
		b.forgetInferredMaintenance(id)
		if m, marked := b.stored.maintenance.Get(id); m.Inferred || marked && o.movedFirst[id] {
			records = append(records, balancerstate.Maintenances.Delete(id))
		}
	}
	clear(o.movedFirst)
	if b.acts() {
		for _, id := range slices.Sorted(maps.Keys(o.inferred)) {
			if !balancerstate.Maintenances.Has(b.in.Image, id) {
				records = append(records, balancerstate.Maintenances.Put(id, balancerstate.Maintenance{SinceMs: o.inferred[id], Inferred: true}))
			}
		}
		clear(o.inferred)
	}
	if len(records) > 0 {
		b.write(maintenanceGoal, kmsg.IncrementalAlterConfigs, records)
	}
}

func (b *Balancer) forgetInferredMaintenance(id kafka.BrokerID) {
	delete(b.operator.inferred, id)
	delete(b.operator.movedLast, id)
	b.assessment.current, b.due = false, true
}

// dropObsoleteMaintenance removes the marks of brokers that have been unregistered, which would otherwise hold all moves forever.
func (b *Balancer) dropObsoleteMaintenance() {
	for id := range b.operator.inferred {
		if b.in.Image.Broker(id) == nil {
			b.forgetInferredMaintenance(id)
		}
	}
	for _, e := range b.stored.maintenance.Entries {
		if b.in.Image.Broker(e.Key) == nil && b.mayWrite() {
			b.write(maintenanceGoal, kmsg.IncrementalAlterConfigs, []record.Message{balancerstate.Maintenances.Delete(e.Key)})
		}
	}
}
