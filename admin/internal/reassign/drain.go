package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/balance"
)

// PlanDrain returns the input for PlanMoves that moves all replicas off a broker, which may be down. Unlike PlanBalance, it moves no other replica, and
// it skips the partitions in moving instead of failing. It returns an error if any other replica cannot leave the broker.
func PlanDrain(ctx context.Context, c *conn.Cluster, broker int32, moving []Moving) (map[string]map[int32][]int32, error) {
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	plan := balance.Plan(drainModel(m, broker, cordonedBrokers(ctx, c, m.Brokers.NodeIDs()), moving), balance.Options{Goals: []balance.Goal{balance.Drain}})
	var obstacles []string
	for _, f := range plan.Findings {
		if f.Goal == balance.Drain {
			obstacles = append(obstacles, f.Message)
		}
	}
	if len(obstacles) > 0 {
		return nil, errors.New(strings.Join(obstacles, "; "))
	}
	wanted := map[string]map[int32][]int32{}
	for _, move := range plan.Moves {
		topicpart.Put(wanted, move.Topic, move.Partition, move.To)
	}
	return wanted, checkDrained(m, broker, wanted, moving)
}

// drainModel describes a cluster to the planner, without sizes and rates. The replicas are then spread by their count.
func drainModel(m kadm.Metadata, draining int32, cordoned []int32, moving []Moving) (model balance.Cluster) {
	if !slices.Contains(m.Brokers.NodeIDs(), draining) {
		model.Brokers = append(model.Brokers, balance.Broker{ID: draining, State: balance.Down, Draining: true})
	}
	for _, b := range m.Brokers {
		model.Brokers = append(model.Brokers, balance.Broker{
			ID: b.NodeID, Rack: conn.OrEmpty(b.Rack), Draining: b.NodeID == draining, Cordoned: slices.Contains(cordoned, b.NodeID),
		})
	}
	targets := map[topicpart.Key][]int32{}
	for _, one := range moving {
		targets[topicpart.Key{Topic: one.Topic, Partition: one.Partition}] = one.Move().To
	}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		target, frozen := targets[topicpart.Key{Topic: p.Topic, Partition: p.Partition}]
		model.Partitions = append(model.Partitions, balance.Partition{
			Topic: p.Topic, Index: p.Partition, Replicas: p.Replicas, ISR: p.ISR, Leader: p.Leader, Frozen: frozen, Target: target,
			Bytes: balance.Unknown, ProduceRate: balance.Unknown, FetchRate: balance.Unknown,
		})
	})
	return model
}

// checkDrained returns an error if a plan leaves a replica on the broker. Callers unregister a broker whose plan is empty, so this must not depend on
// the planner's findings.
func checkDrained(m kadm.Metadata, broker int32, wanted map[string]map[int32][]int32, moving []Moving) error {
	under := byTopic(moving)
	for _, t := range m.Topics.Sorted() {
		if t.Err != nil {
			return fmt.Errorf("fetch the metadata of topic %s: %w", t.Topic, t.Err)
		}
		for _, p := range t.Partitions.Sorted() {
			replicas, planned := wanted[p.Topic][p.Partition]
			if !planned {
				replicas = p.Replicas
			}
			if slices.Contains(replicas, broker) && !under[p.Topic][p.Partition] {
				return fmt.Errorf("the replica of %s cannot be moved: check that the partition has a leader and that another broker is available",
					topicpart.Name(p.Topic, p.Partition))
			}
		}
	}
	return nil
}
