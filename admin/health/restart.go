package health

import (
	"slices"

	"kvorum/internal/problem"
)

// lackingRedundancy lists the conditions of partitions that lack replicas, and of a node that still counts as in sync or as a voter, but could not
// take over from another node.
var lackingRedundancy = []problem.Kind{
	problem.Offline, problem.AwaitingReplicas, problem.LossUnaccepted, problem.UnderMinISR, problem.AtMinISR, problem.UnderReplicated,
	problem.DiskStalled, problem.BrokerUnreachable, problem.LogCorrupt, problem.MetadataLogCorrupt, problem.MetadataDiverged, problem.ControllersDiverged,
	problem.ControllerStorageLost, problem.ControllerRestored,
}

// RestartBlockers returns the findings that make it unsafe to restart another node, because the quorum or a partition lacks redundancy. Other findings, such
// as an unreachable bucket, must not stop a rolling restart, which may be their remedy.
//
// Unstable: RestartBlockers is exported only for kvorum's own packages.
func RestartBlockers(h *Report) []Finding {
	return slices.DeleteFunc(slices.Clone(h.Findings), func(f Finding) bool {
		return !f.degraded && !slices.Contains(lackingRedundancy, problem.Kind(f.Kind))
	})
}
