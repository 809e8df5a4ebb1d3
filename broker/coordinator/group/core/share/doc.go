// Package share implements share groups (KIP-932) as a pure core. Package broker/coordinator/group/core holds one Group of this package for each share group.
//
// The members of a share group consume partitions cooperatively. Records are delivered to them individually (broker/share), so a partition may be
// assigned to many members. assignor.Simple computes the target assignment. No revocation is needed, so a member receives its target in its next
// heartbeat.
//
// The group's progress in a partition is not a committed offset. It is stored by the share coordinator (broker/coordinator/share/core), which must
// initialize the partition before any member consumes it. The group therefore persists which partitions are initializing, which are initialized, and which
// topics are being deleted (see progress). The shell executes these operations (Initialize, Deleting) and reports the results (Initialized, Failed,
// StateDeleted).
//
// The behavior matches ShareGroup and the share group part of GroupMetadataManager in Apache Kafka 4.4, with one difference. A new coordinator
// resumes unfinished operations immediately, instead of waiting for a heartbeat 30 seconds later.
//
//kvorum:pure
package share
