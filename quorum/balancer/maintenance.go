package balancer

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/record"
	api "kvorum/protocol/balancer"
)

// maintenanceGoal is the goal in the author record of a maintenance mark that the balancer removes.
const maintenanceGoal = "maintenance"

// maintenance lists the brokers in maintenance.
func (b *Balancer) maintenance() (all []api.Maintenance) {
	for _, e := range b.stored.maintenance.Entries {
		all = append(all, api.Maintenance{Broker: int32(e.Key), Inferred: e.Value.Inferred, Principal: e.Value.Principal, SinceMs: e.Value.SinceMs})
	}
	slices.SortFunc(all, func(a, b api.Maintenance) int { return cmp.Compare(a.Broker, b.Broker) })
	return all
}

// dropObsoleteMaintenance removes the marks of brokers that have been unregistered, which would otherwise hold all moves forever.
func (b *Balancer) dropObsoleteMaintenance() {
	for _, e := range b.stored.maintenance.Entries {
		if b.in.Image.Broker(e.Key) == nil && b.mayWrite() {
			b.write(maintenanceGoal, kmsg.IncrementalAlterConfigs, []record.Message{balancerstate.Maintenances.Delete(e.Key)})
		}
	}
}
