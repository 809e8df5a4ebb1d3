// Package core is the share coordinator's state machine. It tracks the progress of share groups in the partitions that they consume, and does
// no I/O.
//
// The leader of a topic partition manages the delivery of its records to share groups. It persists the results in __share_group_state, where the next
// leader reads them. The state consists of the start offset, before which nothing remains to be delivered, and state batches, which are ranges of
// later records with the same delivery state and delivery count.
//
//	leader → WriteShareGroupState → State → ShareUpdate, ShareUpdate, ShareSnapshot, ...
//
// A write produces a ShareUpdate record that contains only the changes. After a number of updates, a ShareSnapshot record stores the complete state,
// which makes the earlier records redundant so that they can be deleted (Prune). Cold share-partitions get a new snapshot periodically, because their
// old snapshots would otherwise block pruning.
//
// Two epochs provide fencing. The leader epoch is raised only by a Read. The state epoch is raised by the group coordinator whenever it reinitializes
// the share-partition (Initialize).
//
// One State corresponds to one partition of __share_group_state and is run by broker/coordinator/statelog. Its behavior and record formats match
// ShareCoordinatorShard in Apache Kafka 4.4.
//
//kvorum:pure
package core
