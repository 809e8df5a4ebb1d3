package quorum

import (
	"kvorum/internal/problem"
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
