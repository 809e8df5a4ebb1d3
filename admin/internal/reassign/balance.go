package reassign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/internal/advice"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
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
}

// PlanBalance proposes an even replica assignment that needs few reassignments. It moves one replica at a time from the most loaded broker to the
// least loaded one until the balance stops improving. It then balances the preferred leaders in the same way by reordering replicas. The plan never
// reduces the number of racks that a partition spans, and increases it if possible.
//
// A broker whose log directories are all cordoned receives no replicas. It keeps the replicas that it has, unless the options drain it.
func PlanBalance(ctx context.Context, c *conn.Cluster, o Balance) (*BalancePlan, error) {
	m, all, err := toBalance(ctx, c, o)
	if err != nil {
		return nil, err
	}
	brokers, err := o.targetBrokers(all, m.Brokers.NodeIDs())
	if err != nil {
		return nil, err
	}
	cordoned := cordonedBrokers(ctx, c, brokers)
	for _, p := range all {
		if excluded := topicpart.Without(cordoned, p.replicas); len(brokers)-len(excluded) < cmp.Or(max(o.Replicas, 0), len(p.replicas)) {
			return nil, fmt.Errorf("too few brokers are available for %s-%d: %w", p.topic, p.partition, cordonedError(excluded))
		}
	}
	racks := map[int32]string{}
	for _, b := range m.Brokers {
		if b.Rack != nil {
			racks[b.NodeID] = *b.Rack
		}
	}
	plan := &BalancePlan{Wanted: map[string]map[int32][]int32{}, Before: loads(all, m.Brokers.NodeIDs())}
	f := &balancer{brokers: brokers, cordoned: cordoned, racks: racks, weight: unitWeight}
	if o.Bytes {
		if f.slack, err = sortBySize(all, len(brokers)); err != nil {
			return nil, err
		}
		f.weight = (*assignment).weight
	}
	f.spread(all, o.Replicas)
	balanceLeaders(all)
	for _, p := range all {
		topicpart.Put(plan.Wanted, p.topic, p.partition, p.replicas)
	}
	var same []int32
	for _, l := range plan.Before {
		same = append(same, l.Broker)
	}
	plan.After = loads(all, same)
	return plan, nil
}

// toBalance returns the partitions to balance. It fails if any of them is being reassigned.
func toBalance(ctx context.Context, c *conn.Cluster, o Balance) (m kadm.Metadata, all []*assignment, err error) {
	if err := c.CheckTopics(ctx, o.Topics); err != nil {
		return m, nil, err
	}
	if m, err = c.Metadata(ctx); err != nil {
		return m, nil, err
	}
	moving, err := Moves(ctx, c)
	if err != nil {
		return m, nil, err
	}
	var set kadm.TopicsSet
	for _, t := range m.Topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if len(o.Topics) == 0 || slices.Contains(o.Topics, t.Topic) {
				all = append(all, &assignment{topic: t.Topic, partition: p.Partition, replicas: slices.Clone(p.Replicas), isr: p.ISR, bytes: -1})
				set.Add(t.Topic, p.Partition)
			}
		}
	}
	if err := checkNotMoving(moving, set.Lookup); err != nil {
		return m, nil, err
	}
	sizes := sizes(ctx, c, set)
	for _, p := range all {
		for _, size := range sizes[topicpart.Key{Topic: p.topic, Partition: p.partition}] {
			p.bytes = max(p.bytes, size)
		}
	}
	return m, all, nil
}

// loads returns the load of each broker. The named brokers are included even if they have no replicas.
func loads(all []*assignment, named []int32) []Load {
	found := map[int32]*Load{}
	of := func(b int32) *Load {
		if found[b] == nil {
			found[b] = &Load{Broker: b}
		}
		return found[b]
	}
	for _, b := range named {
		of(b)
	}
	for _, p := range all {
		of(p.replicas[0]).First++
		for _, r := range p.replicas {
			of(r).Replicas++
			of(r).Bytes += max(p.bytes, 0)
		}
	}
	var out []Load
	for _, b := range slices.Sorted(maps.Keys(found)) {
		out = append(out, *found[b])
	}
	return out
}

// targetBrokers returns the sorted IDs of the brokers that receive the replicas.
func (o Balance) targetBrokers(all []*assignment, live []int32) ([]int32, error) {
	brokers := slices.Clone(o.Onto)
	if len(brokers) == 0 {
		missing := []int32{}
		for _, p := range all {
			missing = append(missing, topicpart.Without(topicpart.Without(p.replicas, live), o.Without)...)
		}
		slices.Sort(missing)
		if missing = slices.Compact(missing); len(missing) > 0 {
			return nil, &MissingBrokersError{missing}
		}
		brokers = live
	}
	for _, b := range o.Without {
		if !slices.Contains(live, b) && !slices.ContainsFunc(all, func(p *assignment) bool { return slices.Contains(p.replicas, b) }) {
			return nil, advice.Errorf(advice.ListBrokers, "cannot drain broker %d: it is not a live broker and has no replicas", b)
		}
	}
	brokers = topicpart.Without(brokers, o.Without)
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	if len(brokers) == 0 && len(all) > 0 {
		return nil, errors.New("no broker would remain to host the replicas: start another broker first")
	}
	for _, p := range all {
		if n := max(o.Replicas, 0); n > len(brokers) || n == 0 && len(p.replicas) > len(brokers) {
			return nil, &TooFewBrokersError{p.topic, p.partition, cmp.Or(n, len(p.replicas)), len(brokers)}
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
