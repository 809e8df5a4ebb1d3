package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/reassign"
)

// Balance holds the options for Cluster.PlanBalance. See [reassign.Balance].
type Balance = reassign.Balance

// Load is a broker's share of the partitions being balanced. See [reassign.Load].
type Load = reassign.Load

// BalancePlan is the replica assignment that PlanBalance proposes. See [reassign.BalancePlan].
type BalancePlan = reassign.BalancePlan

// PlanBalance proposes an even replica assignment that needs few reassignments, with the planner of the controller's balancer. See [reassign.PlanBalance].
func (c *Cluster) PlanBalance(ctx context.Context, o Balance) (*BalancePlan, error) {
	return reassign.PlanBalance(ctx, c, o)
}

// MissingBrokersError lists brokers that have replicas, are down, and are not in Balance.Without. See [reassign.MissingBrokersError].
type MissingBrokersError = reassign.MissingBrokersError

// TooFewBrokersError means that a partition's replication factor exceeds the number of available brokers. See [reassign.TooFewBrokersError].
type TooFewBrokersError = reassign.TooFewBrokersError

// Election is a planned leader election, with the partition's current leader and its preferred replica. See [reassign.Election].
type Election = reassign.Election

// PlanElect returns the partitions whose preferred replica is in sync but is not the leader. See [reassign.PlanElect].
func (c *Cluster) PlanElect(ctx context.Context, topics []string, unclean bool) ([]Election, error) {
	return reassign.PlanElect(ctx, c, topics, unclean)
}

// UncleanElection is an election for a partition without a leader. See [reassign.UncleanElection].
type UncleanElection = reassign.UncleanElection

// DescribeUnclean adds to a plan of unclean elections which replicas can be elected and which are given up. See [reassign.DescribeUnclean].
func (c *Cluster) DescribeUnclean(ctx context.Context, plan []Election) ([]UncleanElection, error) {
	return reassign.DescribeUnclean(ctx, c, plan)
}

// Elect runs the elections of a plan. See [reassign.Elect].
func (c *Cluster) Elect(ctx context.Context, plan []Election, unclean bool) error {
	return reassign.Elect(ctx, c, plan, unclean)
}

// Maintenance is a plan to move leadership off a broker before maintenance, or to give the broker its share of leadership back afterwards. See
// [reassign.Maintenance].
type Maintenance = reassign.Maintenance

// Maintenance inspects a broker and plans a new replica order. See [reassign.PlanMaintenance].
func (c *Cluster) Maintenance(ctx context.Context, broker int32, start bool) (*Maintenance, error) {
	return reassign.PlanMaintenance(ctx, c, broker, start)
}

// Reorder applies the replica order that a Maintenance planned, and calls done with the number of partitions reordered so far. See [reassign.Reorder].
func (c *Cluster) Reorder(ctx context.Context, m *Maintenance, done func(int)) error {
	return reassign.Reorder(ctx, c, m, done)
}

// ElectFor runs preferred leader elections for the partitions that broker leads although another in-sync replica is preferred. See [reassign.ElectFor].
func (c *Cluster) ElectFor(ctx context.Context, broker int32, back bool) (held int, err error) {
	return reassign.ElectFor(ctx, c, broker, back)
}

// Move is a partition reassignment from one replica list to another. See [reassign.Move].
type Move = reassign.Move

// PlanFile is the JSON file format of Apache Kafka's kafka-reassign-partitions. See [reassign.PlanFile].
type PlanFile = reassign.PlanFile

// PlanPartition is one partition in a PlanFile. See [reassign.PlanPartition].
type PlanPartition = reassign.PlanPartition

// ParsePlan parses a PlanFile and returns the target replicas by topic and partition. See [reassign.ParsePlan].
func ParsePlan(text []byte) (map[string]map[int32][]int32, error) { return reassign.ParsePlan(text) }

// ReassignmentOf returns the PlanFile that applies moves or, if back is set, reverts them. See [reassign.ReassignmentOf].
func ReassignmentOf(moves []Move, back bool) PlanFile { return reassign.ReassignmentOf(moves, back) }

// PlanMoves returns the reassignments that produce the wanted replicas. See [reassign.PlanMoves].
func (c *Cluster) PlanMoves(ctx context.Context, wanted map[string]map[int32][]int32) ([]Move, error) {
	return reassign.PlanMoves(ctx, c, wanted)
}

// Move starts the reassignments and returns without waiting for them. See [reassign.Start].
func (c *Cluster) Move(ctx context.Context, moves []Move, maxConcurrent int, bytesPerSecond int64) (later []Move, err error) {
	return reassign.Start(ctx, c, moves, maxConcurrent, bytesPerSecond)
}

// Begin starts the given reassignments. See [reassign.Begin].
func (c *Cluster) Begin(ctx context.Context, moves []Move) error {
	return reassign.Begin(ctx, c, moves)
}

// Continue starts the first n moves of later, which holds the moves of plan that have not started. See [reassign.Continue].
func (c *Cluster) Continue(ctx context.Context, plan, later []Move, n int) error {
	return reassign.Continue(ctx, c, plan, later, n)
}

// ErrOvertaken is wrapped by the error of a step whose plan is out of date. See [reassign.ErrOvertaken].
var ErrOvertaken = reassign.ErrOvertaken

// Moving is a reassignment in progress. See [reassign.Moving].
type Moving = reassign.Moving

// Moves returns the reassignments in progress, sorted by topic and partition. See [reassign.Moves].
func (c *Cluster) Moves(ctx context.Context) ([]Moving, error) { return reassign.Moves(ctx, c) }

// ListMoves is like Cluster.Moves for any franz-go client. See [reassign.ListMoves].
func ListMoves(ctx context.Context, client *kgo.Client) ([]Moving, error) {
	return reassign.ListMoves(ctx, client)
}

// MovesOf returns the reassignments of the given topics with their progress. See [reassign.MovesOf].
func (c *Cluster) MovesOf(ctx context.Context, topics []string) ([]Moving, error) {
	return reassign.MovesOf(ctx, c, topics)
}

// Measure sets the progress fields of each reassignment. See [reassign.Measure].
func (c *Cluster) Measure(ctx context.Context, moving []Moving) error {
	return reassign.Measure(ctx, c, moving)
}

// CancelMoves cancels reassignments, so the partitions keep their original replicas. See [reassign.CancelMoves].
func (c *Cluster) CancelMoves(ctx context.Context, moving []Moving) error {
	return reassign.CancelMoves(ctx, c, moving)
}

// Undone returns the finished moves that did not end as planned, because they were canceled or superseded. See [reassign.Undone].
func (c *Cluster) Undone(ctx context.Context, moves []Move) ([]Move, error) {
	return reassign.Undone(ctx, c, moves)
}

// Throttle limits the reassignment traffic that each broker sends and receives. See [reassign.Throttle].
func (c *Cluster) Throttle(ctx context.Context, moves []Move, bytesPerSecond int64) error {
	return reassign.Throttle(ctx, c, moves, bytesPerSecond)
}

// Throttled returns the topics that list throttled replicas, apart from the balancer's. See [reassign.Throttled].
func (c *Cluster) Throttled(ctx context.Context) ([]string, error) {
	return reassign.Throttled(ctx, c)
}

// Unthrottle removes the throttles that Throttle set for finished reassignments of the given topics; an empty topics means all topics. See
// [reassign.Unthrottle].
func (c *Cluster) Unthrottle(ctx context.Context, topics []string) error {
	return reassign.Unthrottle(ctx, c, topics)
}

// UnthrottleAll ends all replication throttling, even for reassignments in progress. See [reassign.UnthrottleAll].
func (c *Cluster) UnthrottleAll(ctx context.Context) error {
	return reassign.UnthrottleAll(ctx, c)
}
