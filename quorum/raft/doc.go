// Package raft replicates the metadata log among the controllers. It is the only package that depends on dragonboat.
//
// It sits between the controller's event loop and the metadata store. The loop proposes conditional appends and leadership claims through Log. Raft
// orders the commands and persists them on a majority of controllers. machine.go applies each command to every controller's metadatalog store, which
// yields identical offsets, batch boundaries and epochs everywhere. Brokers then fetch from the store.
//
// The files, in the order in which startup uses them:
//
//   - config.go, identity.go: replica identity. A Raft replica is one formatted instance of one directory, never just a node ID.
//   - network.go, hello.go, frame.go: connections between controllers. Both ends are identified before any Raft message is read. route.go reconnects
//     after a peer restarts.
//   - bootstrap.go, membership.go: how the initial controllers agree on their identities before Raft starts, and how a wiped controller is rejected.
//   - host.go, hostname.go: running dragonboat, and the checks before it starts.
//   - members.go, replace.go, join.go, reconfig.go, reset.go: the membership and changes to it. addresses.go tracks the peers' addresses.
//   - campaign.go, handover.go, leaderloss.go: elections that skip the election timeout, at startup, on clean shutdown and after a leader crash.
//     ticker.go drives Raft's logical clock.
//   - restored.go, votegate.go, divergence.go: protection from a voter that was restored from an old copy.
//   - machine.go, stream.go: the replicated state machine, which applies quorum/raft/rules to the store.
//   - log.go, proposer.go, leadership.go: the interface to the controller's event loop.
package raft
