// Package raft is the controllers' agreement: the one place that knows
// dragonboat.
//
// It stands between the quorum's loop and the metadata store. The loop proposes
// through Log: conditional appends, and claims of leadership. Raft orders the
// commands on a majority of disks; machine.go applies each one to the
// metadatalog store of every controller, which gives equal offsets, batch
// boundaries and epochs everywhere; the store then serves the brokers.
//
// The parts, in the order in which a start uses them:
//
//   - config.go, identity.go: who this replica is. A raft replica is one
//     formatting of one directory, never "node 3".
//   - network.go, hello.go, frame.go: connections between controllers, with both
//     ends known before a byte of raft is read; route.go: how dragonboat's messages
//     find them after a restart of the other end.
//   - bootstrap.go, membership.go: how the first controllers agree on who they
//     are before raft runs, and how a wiped one is kept out.
//   - host.go, hostname.go: dragonboat itself, and what is checked before it runs;
//     members.go, replace.go: who belongs to the quorum while it does; join.go,
//     change.go, anew.go: how it changes; addresses.go: where the others are;
//     lone.go: who leads without an election timeout; handover.go: how a leader leaves it;
//     pulse.go: what raft's clock goes by; orphan.go: why it need not wait for a leader that is dead.
//   - restored.go, votegate.go, divergence.go: protection from a voter that was restored from an old copy.
//   - machine.go, stream.go: the replicated state machine on the store, by the rules of
//     quorum/raft/rules.
//   - log.go, proposer.go, leadership.go: what the quorum's loop sees.
package raft
