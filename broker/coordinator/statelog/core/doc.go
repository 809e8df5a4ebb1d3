// Package core runs a coordinator state machine on the log of one partition, independently of what the records mean. It folds the records into a
// State, passes events to the State, appends the resulting records as one batch, and responds once everything that a response depends on is
// committed. If an append fails, it restores the previous State and fails the requests. Reads see only committed state.
//
//	Turn(env, requests) → appends to the Log, responses to the callers → Wait
//
// The package is deterministic. It has no goroutines, locks or clock, and the log is its only external dependency. Both broker/coordinator/statelog and the
// simulator drive it by calling Turn.
//
//kvorum:pure
package core
