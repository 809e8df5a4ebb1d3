package quorum

import (
	"fmt"
	"maps"
	"slices"

	"kvorum/internal/problem"
	"kvorum/metadatalog/losses"
	"kvorum/quorum/controller"
)

// OfflinePartitions explains what each partition without a leader is waiting for. Only the active controller reports
// them, because the metadata of the others may be out of date. Safe for concurrent use.
func (c *Controller) OfflinePartitions() []problem.Problem {
	state := c.State()
	if !state.Active {
		return nil
	}
	return controller.AwaitingReplicas(state.Image, &c.cfg.Core.Settings, state.SilentReplicas)
}

// RecordedLosses reports the losses that no operator has cleared. Only the active controller reports them. Safe for concurrent use.
func (c *Controller) RecordedLosses() []problem.Problem {
	state := c.State()
	if !state.Active {
		return nil
	}
	return losses.Problems(losses.All(state.Image))
}

// DemotedBrokers explains why brokers are demoted. Only the active controller reports them. Safe for concurrent use.
func (c *Controller) DemotedBrokers() (all []problem.Problem) {
	demoted := c.State().Demoted
	for _, id := range slices.Sorted(maps.Keys(demoted)) {
		all = append(all, problem.Problem{
			Kind:    problem.BrokerDemoted,
			Summary: fmt.Sprintf("broker %d is demoted: %s", id, demoted[id]),
			Impact:  "other replicas lead its partitions if they can, and those partitions may have fewer in-sync replicas",
			Remedy:  fmt.Sprintf("repair the disk or network of broker %d; the broker then recovers automatically", id),
			Brokers: []int32{int32(id)},
		})
	}
	return all
}

// DuplicateBrokers reports the broker IDs that two processes claim. Only the active controller reports them. Safe for concurrent use.
func (c *Controller) DuplicateBrokers() (all []problem.Problem) {
	rivals := c.State().Rivals
	for _, id := range slices.Sorted(maps.Keys(rivals)) {
		all = append(all, problem.Problem{
			Kind:    problem.DuplicateBroker,
			Summary: fmt.Sprintf("another process, on %s, is trying to register as broker %d, which is running", rivals[id], id),
			Impact:  "that process takes over as soon as the registered one stops; either may have an outdated copy of the partitions",
			Remedy:  "stop the process with the wrong node.id or the copied directory, and keep its files",
			Brokers: []int32{int32(id)},
		})
	}
	return all
}
