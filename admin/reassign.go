package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/reassign"
)

// Balance holds the options for Cluster.PlanBalance. See [reassign.Balance].
type Balance = reassign.Balance

// Load is a broker's share of the partitions being balanced. See [reassign.Load].
type Load = reassign.Load

// BalancePlan is the replica assignment that PlanBalance proposes. See [reassign.BalancePlan].
type BalancePlan = reassign.BalancePlan

// PlanBalance proposes an even replica assignment that needs few reassignments, with the planner of the controller's balancer. It moves replicas from
// the most loaded brokers to the least loaded ones, and then balances the preferred leaders by reordering replicas. The plan increases the number of
// racks that a partition spans if possible, and reduces it only if a drained broker's rack has no other broker for the replica. Disk space limits the
// plan only with AllGoals. Otherwise, a warning names each broker whose disk the plan would fill beyond 90%.
//
// A topic with kvorum.balancer.exclude changes only to drain brokers and to apply Replicas. Preferred leaders follow kvorum.balancer.leader.racks. A
// partition without a leader also changes only to drain brokers and to apply Replicas, and its reassignment waits until it has a leader again.
//
// A broker whose log directories are all cordoned receives no replicas. It keeps the replicas that it has, unless the options drain it.
func (c *Cluster) PlanBalance(ctx context.Context, o Balance) (*BalancePlan, error) {
	return reassign.PlanBalance(ctx, c.conn, o)
}

// MissingBrokersError lists brokers that have replicas, are down, and are not in Balance.Without. See [reassign.MissingBrokersError].
type MissingBrokersError = reassign.MissingBrokersError

// TooFewBrokersError means that a partition's replication factor exceeds the number of available brokers. See [reassign.TooFewBrokersError].
type TooFewBrokersError = reassign.TooFewBrokersError

// Election is a planned leader election, with the partition's current leader and its preferred replica. See [reassign.Election].
type Election = reassign.Election

// PlanElect returns the partitions whose preferred replica is in sync but is not the leader. If unclean is set, it returns the partitions without a
// leader instead. An empty topics means all topics.
func (c *Cluster) PlanElect(ctx context.Context, topics []string, unclean bool) ([]Election, error) {
	return reassign.PlanElect(ctx, c.conn, topics, unclean)
}

// UncleanElection is an election for a partition without a leader. See [reassign.UncleanElection].
type UncleanElection = reassign.UncleanElection

// DescribeUnclean adds to a plan of unclean elections which replicas can be elected and which are given up.
func (c *Cluster) DescribeUnclean(ctx context.Context, plan []Election) ([]UncleanElection, error) {
	return reassign.DescribeUnclean(ctx, c.conn, plan)
}

// Elect runs the elections of a plan. An election that is no longer needed is not an error. If only some elections fail, the error is Failures, keyed
// by TOPIC-PARTITION.
func (c *Cluster) Elect(ctx context.Context, plan []Election, unclean bool) error {
	return reassign.Elect(ctx, c.conn, plan, unclean)
}

// Maintenance is a plan to move leadership off a broker before maintenance, or to give the broker its share of leadership back afterwards.
//
// The plan uses only standard controller features and stores no state of its own: elections follow the order of a partition's replicas. A broker that
// is last in every replica list leads no partition that has another live in-sync replica, even after a restart. No data is moved.
// See [reassign.Maintenance].
type Maintenance = reassign.Maintenance

// Maintenance inspects a broker and plans a new replica order. If start is set, the plan moves leadership off the broker. Otherwise it restores the
// broker's share of leadership.
func (c *Cluster) Maintenance(ctx context.Context, broker int32, start bool) (*Maintenance, error) {
	return reassign.PlanMaintenance(ctx, c.conn, broker, start)
}

// Reorder applies the replica order that a Maintenance planned, and calls done with the number of partitions reordered so far. It fails if any of the
// partitions is being reassigned, because reordering would replace that reassignment.
func (c *Cluster) Reorder(ctx context.Context, m *Maintenance, done func(int)) error {
	return c.moves.Reorder(ctx, m, done)
}

// ElectFor runs preferred leader elections for the partitions that broker leads although another in-sync replica is preferred. If back is set, it
// instead runs them for the partitions where broker is preferred and in sync but not the leader. It returns the number of elections attempted.
func (c *Cluster) ElectFor(ctx context.Context, broker int32, back bool) (held int, err error) {
	return reassign.ElectFor(ctx, c.conn, broker, back)
}

// Move is a partition reassignment from one replica list to another. The first replica is the preferred leader. See [reassign.Move].
type Move = reassign.Move

// PlanFile is the JSON file format of Apache Kafka's kafka-reassign-partitions. See [reassign.PlanFile].
type PlanFile = reassign.PlanFile

// PlanPartition is one partition in a PlanFile. Apache Kafka's tool writes LogDirs; only the value "any" is supported. See [reassign.PlanPartition].
type PlanPartition = reassign.PlanPartition

// ParsePlan parses a PlanFile and returns the target replicas by topic and partition.
func ParsePlan(text []byte) (map[string]map[int32][]int32, error) { return reassign.ParsePlan(text) }

// ReassignmentOf returns the PlanFile that applies moves or, if back is set, reverts them.
func ReassignmentOf(moves []Move, back bool) PlanFile { return reassign.ReassignmentOf(moves, back) }

// PlanMoves returns the reassignments that produce the wanted replicas. It omits partitions that already have them. For a partition that is being
// reassigned, From holds the original replicas, so that a rollback plan restores those.
func (c *Cluster) PlanMoves(ctx context.Context, wanted map[string]map[int32][]int32) ([]Move, error) {
	return reassign.PlanMoves(ctx, c.conn, wanted)
}

// Move starts the reassignments and returns without waiting for them. bytesPerSecond throttles the reassignment traffic that each broker sends and
// receives (see Throttle); 0 means no limit. If the reassignments are rejected, the throttle is removed.
//
// If maxConcurrent is positive, Move starts only that many reassignments and returns the rest. Pass those to Begin or Continue, which apply the same
// throttle.
func (c *Cluster) Move(ctx context.Context, moves []Move, maxConcurrent int, bytesPerSecond int64) (later []Move, err error) {
	return c.moves.Move(ctx, moves, maxConcurrent, bytesPerSecond)
}

// Begin starts the given reassignments. If a partition no longer matches its From and Replaces, Begin returns ErrOvertaken and does not start them. A
// Move with a nil From is not checked.
func (c *Cluster) Begin(ctx context.Context, moves []Move) error { return c.moves.Begin(ctx, moves) }

// Continue starts the first n moves of later, which holds the moves of plan that have not started. If another client has changed one of those
// partitions, or a partition whose move has already started, Continue starts nothing and returns an error that wraps ErrOvertaken. The error
// describes the planned and the actual state.
func (c *Cluster) Continue(ctx context.Context, plan, later []Move, n int) error {
	return c.moves.Continue(ctx, plan, later, n)
}

// ErrOvertaken is wrapped by the error of a step whose plan is out of date.
var ErrOvertaken = reassign.ErrOvertaken

// Moving is a reassignment in progress. See [reassign.Moving].
type Moving = reassign.Moving

// Moves returns the reassignments in progress, sorted by topic and partition.
func (c *Cluster) Moves(ctx context.Context) ([]Moving, error) { return reassign.Moves(ctx, c.conn) }

// ListMoves is like Cluster.Moves for any franz-go client. It does not use kadm's ListPartitionReassignments, which sends no request if no topic is
// given.
func ListMoves(ctx context.Context, client *kgo.Client) ([]Moving, error) {
	return reassign.ListMoves(ctx, client)
}

// MovesOf returns the reassignments of the given topics with their progress. An empty topics means all topics.
func (c *Cluster) MovesOf(ctx context.Context, topics []string) ([]Moving, error) {
	return c.moves.MovesOf(ctx, topics)
}

// Measure sets the progress fields of each reassignment.
func (c *Cluster) Measure(ctx context.Context, moving []Moving) error {
	return reassign.Measure(ctx, c.conn, moving)
}

// CancelMoves cancels reassignments, so the partitions keep their original replicas. If one of them has been superseded by another reassignment,
// CancelMoves returns ErrOvertaken and cancels nothing more, including the rest of the same request.
func (c *Cluster) CancelMoves(ctx context.Context, moving []Moving) error {
	return reassign.CancelMoves(ctx, c.conn, moving)
}

// Undone returns the finished moves that did not end as planned, because they were canceled or superseded. From holds the actual replicas. None of
// the moves may be in progress. Brokers learn of a completed reassignment after the controller, so Undone waits for them before it reports a difference.
func (c *Cluster) Undone(ctx context.Context, moves []Move) ([]Move, error) {
	return reassign.Undone(ctx, c.conn, moves)
}

// Throttle limits the reassignment traffic that each broker sends and receives. It throttles the old replicas of each partition as leaders and the
// new replicas as followers. If a topic has more replicas than its configs can list, all of its leaders are throttled. Replicas that are already
// throttled stay throttled and share the brokers' rates. A bytesPerSecond of 0 keeps the current rates. The throttle lasts until Unthrottle is
// called.
func (c *Cluster) Throttle(ctx context.Context, moves []Move, bytesPerSecond int64) error {
	return c.moves.Throttle(ctx, moves, bytesPerSecond)
}

// Throttled returns the topics that list throttled replicas, apart from the balancer's. It returns none unless some broker has a throttle rate.
func (c *Cluster) Throttled(ctx context.Context) ([]string, error) {
	return reassign.Throttled(ctx, c.conn)
}

// Unthrottle removes the throttles that Throttle set for finished reassignments of the given topics; an empty topics means all topics. It also
// removes the throttles that other tools set for reassignments that MovesOf has returned. Once no throttled reassignment remains, it removes the
// brokers' rates or restores their previous values.
func (c *Cluster) Unthrottle(ctx context.Context, topics []string) error {
	return c.moves.Unthrottle(ctx, topics)
}

// UnthrottleAll ends all replication throttling, even for reassignments in progress. It removes the brokers' rates and the list entries that Throttle
// added. Entries from other tools remain, but have no effect without rates. The throttles of the controller's balancer remain in effect.
func (c *Cluster) UnthrottleAll(ctx context.Context) error { return c.moves.UnthrottleAll(ctx) }
