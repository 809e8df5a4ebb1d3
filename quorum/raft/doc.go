// Package raft replicates the metadata log among the controllers. It is the adapter for dragonboat, which no package outside this directory uses.
//
// It sits between the controller's event loop and the metadata store. The loop proposes conditional appends and leadership claims through Log. Raft
// orders the commands and persists them on a majority of controllers. machine.go applies each command to every controller's metadatalog store, which
// yields identical offsets, batch boundaries and epochs everywhere. Brokers then fetch from the store.
//
// Three internal packages support it:
//
//   - membership: replica identity, the membership file, and how the initial controllers agree on the first membership.
//   - transport: connections between controllers.
//   - unstable: everything that depends on dragonboat's implementation instead of its public API.
//
// The files of this package:
//
//   - config.go, host.go, handler.go: running dragonboat, the checks before it starts, and the filters on its traffic.
//   - members.go, replace.go, join.go, reconfig.go: committing membership changes through Raft.
//   - directory.go, stopped.go: the directory of a controller that is not running.
//   - disk.go, storagewatch.go: a full disk and deleted files.
//   - campaign.go, handover.go, leaderloss.go: elections that skip the election timeout, at startup, on clean shutdown and after a leader crash.
//     ticker.go drives Raft's logical clock.
//   - liveness.go: keepalives, which prevent elections while a disk is slow or a process is briefly paused.
//   - restored.go, votegate.go, divergence.go: protection from a voter that was restored from an old copy.
//   - machine.go, stream.go: the replicated state machine, which applies quorum/raft/rules to the store.
//   - log.go, proposer.go, leadership.go: the interface to the controller's event loop.
package raft
