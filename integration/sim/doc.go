// Package sim is a deterministic cluster simulator. In one goroutine, it runs three brokers and three controllers (or a quorum that is reconfigured
// and lost), their network, disks and clocks, and their clients. A seed determines everything that happens, so the same seed reproduces the same run
// step by step.
//
// This package connects the cluster model (internal/cluster) to the workloads (internal/workload) and decides what happens in each step. At the end
// of a run, all faults stop and the cluster must converge (simulation.go). A failing run is shrunk by removing faults from its plan until every
// remaining fault is necessary (run.go). A plan can replace the cluster with one tiered or mirrored partition (internal/tiered, internal/mirrored).
// No other package imports this one. See docs/internals/simulator.md.
package sim
