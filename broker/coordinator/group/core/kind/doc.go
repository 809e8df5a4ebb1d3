// Package kind defines the interface between the state of a __consumer_offsets partition and its consumer, share and streams groups, and contains the
// code that those group types share. Package broker/coordinator/group/core holds the partition state and all committed offsets, and implements the classic
// protocol. Each other group type is a separate package that implements Group and has an entry in broker/coordinator/group/core/grouptypes.go:
//
//	broker/coordinator/group/core → broker/coordinator/group/core/consumer → broker/coordinator/group/core/kind
//
// # Adding a group type
//
// Only Fold changes a group's persistent state. A decision writes a record with Turn.Write, which folds the record immediately, so live updates and
// log replay share the same code. All other state, such as pending requests and tasks, is lost when the coordinator fails over. A decision validates
// before it writes, so a rejected request writes no records.
//
//kvorum:pure
package kind
