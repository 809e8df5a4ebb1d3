package problem

import "fmt"

// The conditions that a health check observes itself, also in a cluster of Apache Kafka.
const (
	// NoActiveController is a quorum without a leader.
	NoActiveController Kind = "no-active-controller"
	// ControllerDown is a voter that is down or behind.
	ControllerDown Kind = "controller-down"
	// ControllerDiskLow is a dedicated controller that is low on disk space. The controller also reports it.
	ControllerDiskLow Kind = "controller-disk-low"
	// BrokerDown is a broker that is down, does not respond, or has replicas without being registered.
	BrokerDown Kind = "broker-down"
	// BrokerFenced is a running broker that is fenced.
	BrokerFenced Kind = "broker-fenced"
	// BrokerIsolated is a broker that cannot reach the active controller.
	BrokerIsolated Kind = "broker-isolated"
	// BrokerDiskLow is a log directory that is low on disk space. A kvorum broker also reports it.
	BrokerDiskLow Kind = "broker-disk-low"
	// BrokerEmpty is a broker without replicas in a cluster that has partitions.
	BrokerEmpty Kind = "broker-empty"
	// LogDirOffline is a log directory that has failed.
	LogDirOffline Kind = "log-dir-offline"
	// UnauthenticatedListener is a listener through which any client can bypass the authorizer.
	UnauthenticatedListener Kind = "unauthenticated-listener"
	// Offline is a partition without a leader, for which the controller gives no reason.
	Offline Kind = "offline"
	// UnderMinISR is a partition that rejects writes with acks=all.
	UnderMinISR Kind = "under-min-isr"
	// AtMinISR is a partition that rejects writes with acks=all after one more failure.
	AtMinISR Kind = "at-min-isr"
	// UnderReplicated is a partition whose ISR is smaller than its replication factor.
	UnderReplicated Kind = "under-replicated"
	// LowReplicationFactor is a topic with fewer replicas than the brokers allow.
	LowReplicationFactor Kind = "low-replication-factor"
	// LowMinISR is a topic with min.insync.replicas=1 and three or more replicas.
	LowMinISR Kind = "low-min-isr"
	// LeftoverThrottle is a replication throttle without a reassignment.
	LeftoverThrottle Kind = "leftover-throttle"
	// OffsetsTopicImpossible is a cluster with too few brokers to create __consumer_offsets.
	OffsetsTopicImpossible Kind = "offsets-topic-impossible"
	// RebalanceLoop is a group that rebalances repeatedly.
	RebalanceLoop Kind = "rebalance-loop"
	// LateTransactions is a partition with a transaction that should have ended long ago.
	LateTransactions Kind = "late-transactions"
	// UnknownTransactions is a transactional ID whose state is corrupt in all replicas.
	UnknownTransactions Kind = "unknown-transactions"
	// CheckUnknown is a check that a node has refused or failed to answer.
	CheckUnknown Kind = "check-unknown"
)

// The advisories about the balancer.
const (
	// BalancerPlan is a plan that a balancer in advise mode recommends.
	BalancerPlan Kind = "balancer-plan"
	// BalancerCannotFix is a goal that no move can reach.
	BalancerCannotFix Kind = "balancer-cannot-fix"
	// BalancerPaused is a balancer that an operator has paused.
	BalancerPaused Kind = "balancer-paused"
	// BalancerHealing is a broker that is down, and whose replicas the balancer will replace.
	BalancerHealing Kind = "balancer-healing"
	// MaintenanceMark is a broker in maintenance, for which the balancer waits.
	MaintenanceMark Kind = "maintenance-mark"
	// Decommission is a decommission in progress.
	Decommission Kind = "decommission"
)

// ControllerLowOnSpace returns the ControllerDiskLow problem. free describes the free space on the disk of dir.
func ControllerLowOnSpace(controller int32, free, dir string) Problem {
	return Problem{
		Kind: ControllerDiskLow, Brokers: []int32{controller},
		Summary: fmt.Sprintf("controller %d is low on disk space: %s for %s", controller, free, dir),
		Impact:  "the controller gives up leadership and falls behind, or will soon; metadata changes require a majority of controllers that can write",
		Remedy:  "free up disk space or enlarge the disk; the controller resumes automatically",
	}
}

// BrokerLowOnSpace returns the problem of a log directory that rejects writes. free describes the free space of its disk.
func BrokerLowOnSpace(broker int32, free, dir string) Problem {
	return Problem{
		Kind: BrokerDiskLow, Brokers: []int32{broker},
		Summary: fmt.Sprintf("broker %d is low on disk space: %s for log directory %s", broker, free, dir),
		Impact:  "the broker rejects produce requests, or will soon, and its follower replicas fall behind",
		Remedy: "enlarge the disk or free up space: delete topics, records or other files, shorten retention, or reassign replicas; until then, move leadership " +
			"to other brokers",
	}
}
