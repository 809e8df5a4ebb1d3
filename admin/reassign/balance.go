package reassign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/config"
	"kvorum/internal/balance"
)

// Balance holds the options for PlanBalance.
type Balance struct {
	Topics []string // empty means all topics
	// Onto lists the brokers that receive the replicas; empty means all live brokers. Without lists brokers that must end up with no replicas. If Onto
	// is empty, a broker that has replicas, is down and is not in Without causes a MissingBrokersError: the broker may return, and copying its data
	// would be wasted.
	Onto, Without []int32
	// Replicas is the target replication factor; 0 keeps the current one.
	Replicas int
	// Bytes balances the bytes per broker instead of the replica count.
	Bytes bool
	// AllGoals plans as the controller's balancer does with its default configs: it respects disk space, relieves disks that are more than 80% full,
	// and tolerates counts within 10% of even. It does not balance network traffic, which Kafka's protocol does not report.
	AllGoals bool
}

// Load is a broker's share of the partitions being balanced.
type Load struct {
	Broker   int32
	Replicas int
	First    int // partitions for which the broker is the preferred leader
	Bytes    int64
}

// BalancePlan is the replica assignment that PlanBalance proposes.
type BalancePlan struct {
	Wanted map[string]map[int32][]int32 // input for PlanMoves
	// Before and After list the same brokers.
	Before, After []Load
	// Warnings describe what the plan leaves unbalanced or unchanged, and why.
	Warnings []string
}

// PlanBalance proposes an even replica assignment that needs few reassignments, with the planner of the controller's balancer. It moves replicas from
// the most loaded brokers to the least loaded ones, and then balances the preferred leaders by reordering replicas. The plan spreads each partition
// as evenly over the racks as it can. PlanBalance fails if a drain would worsen the spread only because a broker is down or cordoned, unless the options
// exclude that broker too. Disk space limits the plan only with AllGoals. Otherwise, a warning names each broker whose disk the plan would fill beyond 90%.
//
// A topic with kvorum.balancer.exclude changes only to drain brokers and to apply Replicas. Preferred leaders follow kvorum.balancer.leader.racks. A
// partition without a leader also changes only to drain brokers and to apply Replicas, and its reassignment waits until it has a leader again.
//
// A broker receives no replicas if one of its log directories is offline, or if all are cordoned. It keeps its replicas, unless the options drain it.
func PlanBalance(ctx context.Context, cl connection.Cluster, o Balance) (*BalancePlan, error) {
	c := conn.Of(cl)
	if err := c.CheckTopics(ctx, o.Topics); err != nil {
		return nil, err
	}
	// The metadata must be read between two checks, because a reassignment can end or start at any time.
	if err := o.checkIdle(ctx, c); err != nil {
		return nil, err
	}
	m, err := metadataAfterMoves(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := o.checkIdle(ctx, c); err != nil {
		return nil, err
	}
	model := clusterModel(ctx, c, m, o.Topics, nil)
	if err := addFencedBrokers(ctx, c, &model); err != nil {
		return nil, err
	}
	if err := addTopicConfigs(ctx, c, model.Partitions); err != nil {
		return nil, err
	}
	return o.plan(model)
}

// checkIdle returns an error if a partition of the selected topics is being reassigned.
func (o Balance) checkIdle(ctx context.Context, c *conn.Cluster) error {
	moving, err := Moves(ctx, c)
	if err != nil {
		return err
	}
	return checkNotMoving(moving, func(topic string, _ int32) bool { return len(o.Topics) == 0 || slices.Contains(o.Topics, topic) })
}

// plan balances a cluster. The model may lack brokers that are down.
func (o Balance) plan(model balance.Cluster) (*BalancePlan, error) {
	if err := o.selectBrokers(&model); err != nil {
		return nil, err
	}
	if err := o.checkPartitions(model); err != nil {
		return nil, err
	}
	brokers := slices.Clone(model.Brokers)
	if !o.AllGoals {
		// The reported usage can be misleading, for example if brokers share a file system, so the operator decides.
		for i := range model.Brokers {
			model.Brokers[i].Dirs = nil
		}
	}
	result := balance.Plan(model, o.plannerOptions())
	plan := &BalancePlan{Wanted: map[string]map[int32][]int32{}}
	plan.Before, plan.After = loads(result, brokers)
	for _, f := range result.Violations {
		if f.Goal == balance.ReplicationFactor || f.Goal == balance.Drain {
			return nil, errors.New(f.Message)
		}
		plan.Warnings = append(plan.Warnings, f.Message)
	}
	for _, p := range model.Partitions {
		topicpart.Put(plan.Wanted, p.Topic, p.Index, p.Replicas)
	}
	for _, move := range result.Moves {
		topicpart.Put(plan.Wanted, move.Topic, move.Partition, move.To)
	}
	plan.Warnings = slices.Concat(plan.Warnings, partitionWarnings(model.Partitions, plan.Wanted), diskWarnings(brokers, result))
	return plan, nil
}

// partitionWarnings describes the excluded topics and the partitions that have no leader.
func partitionWarnings(all []balance.Partition, wanted map[string]map[int32][]int32) (warnings []string) {
	var skipped, waiting []string
	for _, p := range all {
		if p.Excluded {
			warnings = append(warnings, fmt.Sprintf("topic %s is not balanced because it sets %s", p.Topic, config.BalancerExclude))
		}
		switch {
		case p.Leader >= 0:
		case slices.Equal(wanted[p.Topic][p.Index], p.Replicas):
			skipped = append(skipped, topicpart.Name(p.Topic, p.Index))
		default:
			waiting = append(waiting, topicpart.Name(p.Topic, p.Index))
		}
	}
	warnings = slices.Compact(warnings)
	if len(skipped) > 0 {
		warnings = append(warnings, fmt.Sprintf("offline partitions are not balanced (%d, such as %s)", len(skipped), skipped[0]))
	}
	if len(waiting) > 0 {
		warnings = append(warnings, fmt.Sprintf("offline partitions (%d, such as %s) cannot complete their reassignment until a broker that has their data starts",
			len(waiting), waiting[0]))
	}
	return warnings
}

// diskWarnings names the brokers to which the plan adds data although their disks would then be fuller than fullDisk.
func diskWarnings(brokers []balance.Broker, result balance.Result) (warnings []string) {
	poolDirs(brokers)
	for i, after := range result.After {
		at := slices.IndexFunc(brokers, func(b balance.Broker) bool { return b.ID == after.Broker })
		added := after.Bytes - result.Before[i].Bytes
		if at < 0 || added <= 0 {
			continue
		}
		if d := brokers[at].Dirs[0]; d.Capacity > 0 && float64(d.Used+added) > fullDisk*float64(d.Capacity) {
			warnings = append(warnings, fmt.Sprintf("the plan would fill the disk of broker %d to %.0f%%: add disk space, or place the replicas on other brokers",
				after.Broker, 100*float64(d.Used+added)/float64(d.Capacity)))
		}
	}
	return warnings
}

func (o Balance) plannerOptions() balance.Options {
	options := balance.Options{ReplicationFactor: max(o.Replicas, 0), ExactCounts: !o.AllGoals, Force: true, Goals: []balance.Goal{
		balance.RackPlacement, balance.ReplicationFactor, balance.Drain, balance.ReplicaCount, balance.LeaderRacks, balance.LeaderCount,
	}}
	if o.Bytes {
		options.Goals = append(options.Goals, balance.ReplicaBytes)
	}
	if o.AllGoals {
		options.Goals = append(options.Goals, balance.DiskUsage)
	}
	return options
}

// selectBrokers marks the brokers that must end up without replicas: a live one as draining, and any other as lost.
func (o Balance) selectBrokers(model *balance.Cluster) error {
	var live, down []int32
	for _, b := range model.Brokers {
		if b.State == balance.Live {
			live = append(live, b.ID)
		} else {
			down = append(down, b.ID)
		}
	}
	targets, err := o.targetBrokers(model.Partitions, live, down)
	if err != nil {
		return err
	}
	excluded := func(id int32) bool {
		return slices.Contains(o.Without, id) || len(o.Onto) > 0 && !slices.Contains(o.Onto, id)
	}
	model.Brokers = slices.DeleteFunc(model.Brokers, func(b balance.Broker) bool { return b.State != balance.Live && excluded(b.ID) })
	for i, b := range model.Brokers {
		model.Brokers[i].Draining = excluded(b.ID)
	}
	known := slices.Concat(live, targets)
	for _, p := range model.Partitions {
		for _, id := range topicpart.Without(p.Replicas, known) {
			known, model.Brokers = append(known, id), append(model.Brokers, balance.Broker{ID: id, State: balance.Lost})
		}
	}
	return nil
}

// checkPartitions returns an error if cordoned brokers leave too few brokers for a partition, or if a size is needed and unknown.
func (o Balance) checkPartitions(model balance.Cluster) error {
	var cordoned []int32
	targets := 0
	for _, b := range model.Brokers {
		if b.State == balance.Live && !b.Draining {
			if targets++; b.Cordoned {
				cordoned = append(cordoned, b.ID)
			}
		}
	}
	for _, p := range model.Partitions {
		if closed := topicpart.Without(cordoned, p.Replicas); len(closed) > 0 && targets-len(closed) < cmp.Or(max(o.Replicas, 0), len(p.Replicas)) {
			return fmt.Errorf("too few brokers are available for %s-%d, because log directories of broker %s are cordoned or offline: "+
				"add a broker, delete the cordoned.log.dirs config, or repair the disk", p.Topic, p.Index, topicpart.IDList(closed))
		}
		if o.Bytes && p.Bytes < 0 {
			return fmt.Errorf("the size of %s-%d is unknown because none of its brokers (%s) reported it: start those brokers, or balance by replica count",
				p.Topic, p.Index, topicpart.IDList(p.Replicas))
		}
	}
	return nil
}

// loads omits the empty brokers that are down, which are in the model only because of their racks.
func loads(result balance.Result, brokers []balance.Broker) (before, after []Load) {
	convert := func(l balance.Load) Load {
		return Load{Broker: l.Broker, Replicas: l.Replicas, First: l.Leaders, Bytes: l.Bytes}
	}
	for i, l := range result.Before {
		if l.Replicas == 0 && slices.ContainsFunc(brokers, func(b balance.Broker) bool { return b.ID == l.Broker && b.State == balance.Down }) {
			continue
		}
		before, after = append(before, convert(l)), append(after, convert(result.After[i]))
	}
	return before, after
}

// targetBrokers returns the sorted IDs of the brokers that receive the replicas.
func (o Balance) targetBrokers(all []balance.Partition, live, down []int32) ([]int32, error) {
	brokers := slices.Clone(o.Onto)
	if len(brokers) == 0 {
		missing := []int32{}
		for _, p := range all {
			missing = append(missing, topicpart.Without(topicpart.Without(p.Replicas, live), o.Without)...)
		}
		slices.Sort(missing)
		if missing = slices.Compact(missing); len(missing) > 0 {
			return nil, &MissingBrokersError{missing}
		}
		brokers = live
	}
	unknown := func(b int32) bool {
		return !slices.Contains(live, b) && !slices.ContainsFunc(all, func(p balance.Partition) bool { return slices.Contains(p.Replicas, b) })
	}
	if i := slices.IndexFunc(o.Without, func(b int32) bool { return unknown(b) && !slices.Contains(down, b) }); i >= 0 {
		return nil, advice.Errorf(advice.ListBrokers, "cannot drain broker %d: it is not a live broker and has no replicas", o.Without[i])
	}
	brokers = topicpart.Without(brokers, o.Without)
	if i := slices.IndexFunc(brokers, unknown); i >= 0 {
		return nil, advice.Errorf(advice.ListBrokers, "cannot place replicas on broker %d: it is not a live broker", brokers[i])
	}
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	if len(brokers) == 0 && len(all) > 0 {
		return nil, errors.New("no broker would remain to host the replicas: start another broker first")
	}
	for _, p := range all {
		if n := max(o.Replicas, 0); n > len(brokers) || n == 0 && len(p.Replicas) > len(brokers) {
			return nil, &TooFewBrokersError{p.Topic, p.Index, cmp.Or(n, len(p.Replicas)), len(brokers)}
		}
	}
	return brokers, nil
}

// MissingBrokersError lists brokers that have replicas, are down, and are not in Balance.Without.
type MissingBrokersError struct{ Brokers []int32 }

func (e *MissingBrokersError) Error() string {
	return fmt.Sprintf("broker %s has replicas and is down: start it or, if it is permanently lost, reassign its replicas to other brokers",
		topicpart.IDList(e.Brokers))
}

// TooFewBrokersError means that a partition's replication factor exceeds the number of available brokers.
type TooFewBrokersError struct {
	Topic     string
	Partition int32
	// Replicas is the required replication factor, and Brokers is the number of available brokers.
	Replicas, Brokers int
}

func (e *TooFewBrokersError) Error() string {
	return fmt.Sprintf("%s-%d needs %d replicas, but only %d brokers are available: use more brokers or lower the replication factor",
		e.Topic, e.Partition, e.Replicas, e.Brokers)
}
