// Package membership defines which replicas form the controller quorum: the identity of a replica, the membership file that each controller persists,
// and the agreement by which the initial controllers learn each other's identities before Raft starts.
//
// It depends on neither dragonboat nor the network. Package transport carries its Exchange messages, and package raft commits membership changes.
package membership
