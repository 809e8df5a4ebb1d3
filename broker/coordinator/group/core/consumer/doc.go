// Package consumer implements consumer groups (KIP-848) as a pure core. Package broker/coordinator/group/core holds one Group of this package for each
// consumer group.
//
// Three epochs describe a group's progress. The group epoch is bumped whenever the members, their subscriptions or the subscribed topics change. A
// server-side assignor then computes the target assignment, whose assignment epoch is that group epoch. Each member reconciles with the target
// independently, through its heartbeats. It revokes the partitions that are no longer in its target, which advances its member epoch to the
// assignment epoch, and it receives its new partitions once their previous owners have released them.
//
// A group may also have classic protocol members while its clients migrate between the protocols. For those members, JoinGroup acts as a heartbeat
// and SyncGroup fetches the assignment. Package broker/coordinator/group/core converts between the two group types with WriteUpgraded and Downgrade.
//
// The behavior matches ConsumerGroup, CurrentAssignmentBuilder and the consumer group part of GroupMetadataManager in Apache Kafka 4.3.
//
//kvorum:pure
package consumer
