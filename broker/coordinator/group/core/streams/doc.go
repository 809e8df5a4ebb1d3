// Package streams implements streams groups (KIP-1071) as a pure core. Package broker/coordinator/group/core holds one Group of this package for each
// streams group.
//
// Members send their application's topology. It consists of subtopologies, each with its source, repartition and changelog topics. A Layout
// configures the topology against the cluster's topics. It determines the number of tasks, which is one per input partition of each subtopology, and
// the internal topics that the broker must create.
//
// Each task is active on one member. If the group is configured with standby replicas, standby tasks on other processes keep copies of the task's
// state, and one of them takes over when the member fails.
//
// Three epochs describe a group's progress. The group epoch is bumped whenever an input of the task assignment changes. Sticky then computes the
// target assignment, whose assignment epoch is that group epoch. Each member reconciles with the target independently, through its heartbeats. It
// revokes the tasks that are no longer in its target, which advances its member epoch to the assignment epoch, and it receives its new tasks once
// their previous owners have released them.
//
// The behavior matches StreamsGroup, CurrentAssignmentBuilder, InternalTopicManager and the streams group part of GroupMetadataManager in Apache
// Kafka 4.4. As in that release, no assignor assigns warm-up tasks yet. Members that already have warm-up tasks keep them, and those tasks may be
// promoted to active.
//
//kvorum:pure
package streams
