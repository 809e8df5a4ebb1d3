// Package rules implements the replicated state machine of the metadata log as a pure function. Given a state, the log end and a command, it returns
// the next state and the batches to append.
//
// Every replica must reach the same state from the same commands, regardless of the binary that it runs. State.Level versions the rules in effect,
// and testdata pins the outcomes of commands at level 1 permanently. Package quorum/raft applies the rules to a store, and the simulator applies them
// to an in-memory log.
//
//kvorum:pure
package rules
