// Package voters defines the rules for changing the controller quorum at runtime.
//
// Quorum membership is stored in two places. The Raft membership determines whose votes count. The voter set in the metadata log (KRaftVoters) is how
// brokers and tools find the controllers. The voter set is authoritative, and the Raft membership follows it.
//
// A request to add or remove a controller produces a new voter set if MayAdd or MayRemove allows it. Once that set is committed, the active
// controller executes the steps that Next returns until the Raft membership matches. No other state is needed: after a failover, the new active
// controller derives the remaining work from the difference between the two.
//
// Package quorum/core evaluates these rules, and package quorum/raft executes the steps.
//
//kvorum:pure
package voters
