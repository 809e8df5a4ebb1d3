// Package sim is a deterministic cluster simulator. In one goroutine, it runs three brokers and three controllers (or a quorum that is reconfigured
// and lost), their network, disks and clocks, idempotent and transactional producers, and clients that commit offsets. A seed determines everything
// that happens, so the same seed reproduces the same run step by step.
//
// The simulator runs the production cores: quorum/core on a Raft log that the simulator orders (quorum/raft/rafttest), the leaders and followers of
// replica/core, the group, share and transaction coordinators, the metadata log replay, and storage.Log on an in-memory file system that can lose
// data that was not fsynced. The simulator supplies its own shells, which decide which node sends which request and when. An oracle (oracle.go)
// records everything that was ever committed and checks the invariants after each step. At the end of a run, all faults stop and the cluster must
// converge (heal.go).
//
// No other package imports this one. A failing run is shrunk by removing faults from its plan until every remaining fault is necessary (run.go).
package sim
