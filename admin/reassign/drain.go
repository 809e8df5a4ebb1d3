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
//
// Unstable: PlanDrain is exported only for kvorum's own packages.
func PlanDrain(ctx context.Context, c *conn.Cluster, broker int32, moving []Moving) (map[string]map[int32][]int32, error) {
	m, err := metadataAfterMoves(ctx, c)
	if err != nil {
		return nil, err
	}
	// A reassignment that has started since then shows its old and its new replicas too.
	started, err := Moves(ctx, c)
	if err != nil {
		return nil, err
	}
	model := clusterModel(ctx, c, m, nil, slices.Concat(moving, started))
	if err := addFencedBrokers(ctx, c, &model); err != nil {
		return nil, err
	}
	wanted, err := planDrain(model, broker)
	if err != nil {
		return nil, err
	}
	return wanted, checkDrained(m, broker, wanted, moving)
}

// planDrain returns the new replicas of the partitions that leave a broker.
func planDrain(model balance.Cluster, broker int32) (map[string]map[int32][]int32, error) {
	poolDirs(model.Brokers)
	if i := slices.IndexFunc(model.Brokers, func(b balance.Broker) bool { return b.ID == broker }); i >= 0 {
		model.Brokers[i].Draining = true
	} else {
		model.Brokers = append(model.Brokers, balance.Broker{ID: broker, State: balance.Down, Draining: true})
	}
	plan := balance.Plan(model, balance.Options{Goals: []balance.Goal{balance.Drain}, DiskThreshold: fullDisk})
	var obstacles []string
	for _, f := range plan.Violations {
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
	return wanted, nil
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
