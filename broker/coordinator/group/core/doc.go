// Package core implements the group coordinator's logic as a pure core: decide(state, request, env) → (records, responses, timers), and state =
// fold(records).
//
// A State holds the groups of one partition of __consumer_offsets. Its events are requests, fired timers and topic deletions. Step immediately folds
// each decision into the State and returns Effects: the records to append as one batch, the responses to send once those records are committed, and
// the timers to set. A JoinGroup waits for its rebalance and a SyncGroup waits for the group leader. Their tokens stay in the State, and their
// responses appear in the Effects of a later Step. Package broker/coordinator/statelog runs a State through its Core. It appends the records, waits for the
// high watermark, sends the responses and runs the timers. This package uses no clock, lock or log.
//
// This package implements classic groups. Consumer, share and streams groups are in subpackages, which broker/coordinator/group/core/kind describes.
// grouptypes.go routes records, requests and timers to them, and convert.go converts between classic and consumer groups.
//
// The behavior matches GroupMetadataManager (the classic part), ClassicGroup and OffsetMetadataManager in Apache Kafka 4.3, including KIP-345 (static
// membership), KIP-394 (member ID required), KIP-211 (offset expiration) and KIP-814 (skip assignment). There is one difference: a group becomes
// Stable when its assignment record is appended, not when the record is committed. Clients cannot observe this, because every response waits until
// the state that it read is committed.
//
// Clone copies a State in constant time. The runtime uses it to keep the committed state for reads, and to keep the state before an append in case
// the append fails.
//
//kvorum:pure
package core
