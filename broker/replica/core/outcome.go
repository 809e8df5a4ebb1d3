package core

import "kvorum/protocol/errcode"

// Outcome is the result of a proposal, as far as the AlterPartition response shows.
type Outcome uint8

const (
	// Accepted means that the controller has committed the change or will commit it. The image will show it.
	Accepted Outcome = iota
	// Rejected means that the change was not applied and never will be.
	Rejected
	// Superseded means that the leader's state is outdated. Whether an earlier copy of the request was applied remains unknown until the image advances.
	Superseded
	// Failed means that the request may be retried.
	Failed
)

// OutcomeOf maps a partition's error code in an AlterPartition response to an outcome (Partition.handleAlterPartitionError in Apache Kafka). An
// unknown code is retriable.
func OutcomeOf(code errcode.Code) Outcome {
	switch code {
	case errcode.None:
		return Accepted
	case errcode.OperationNotAttempted, errcode.IneligibleReplica:
		return Rejected
	case errcode.UnknownTopicOrPartition, errcode.UnknownTopicID, errcode.FencedLeaderEpoch, errcode.InvalidUpdateVersion,
		errcode.InvalidRequest, errcode.NewLeaderElected:
		return Superseded
	default:
		return Failed
	}
}

// Withdrawn reports whether the proposal has ended although no image will show it, because it was rejected or changed nothing. If the proposal was
// made durable, the shell must durably remove it before it delivers this event to the leader. From then on, the leader no longer waits for the
// proposed followers. A restarted leader that found the proposal would propose them again, although they may lack records that were committed in
// between.
func (a AlterPartitionResult) Withdrawn() bool {
	return a.Outcome == Rejected || a.Outcome == Accepted && a.PartitionEpoch <= a.Proposal.PartitionEpoch
}
