// Package rafttest is a test double for quorum/raft. It provides the replicated metadata log, with the guarantees that quorum/raft gives the
// controller loop, for several nodes in one process and entirely under the test's control.
//
// Machine applies the rules of the replicated state machine (quorum/raft/rules) in memory. Group is a quorum without goroutines, for simulators: the
// test decides which node leads, when, in which order and how often each proposal commits (if at all), how much each node has applied, and which
// outcome a proposer sees. Cluster adds real stores to a Group and gives each node a raft.Log, for tests of the whole controller.
package rafttest
