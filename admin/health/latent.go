package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/reassign"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// OfGroups is the Finding.Of value for findings about group coordinators.
const OfGroups = "groups"

// checkLatentProblems finds two latent problems: replication throttles without a reassignment, and an offsets topic that cannot be created.
func (h *Report) checkLatentProblems(ctx context.Context, c *conn.Cluster, topics kadm.TopicDetails, lists reassign.ThrottleLists) error {
	throttled, err := staleThrottles(ctx, c, topics, h.Brokers, lists)
	if err != nil {
		return err
	}
	if len(throttled) > 0 {
		h.add(Finding{
			Of: OfPartitions, Problem: "throttled and not moving", Partitions: throttled,
			Meaning: "a replica that falls behind catches up only at the throttled rate, and may never catch up",
			Remedy:  "remove the replication throttle unless it is intentional",
			Advice:  []advice.Advice{{Step: advice.EndThrottle}},
			Kind:    string(problem.LeftoverThrottle),
		})
	}
	if _, exists := topics[kafka.OffsetsTopic]; exists || len(h.Brokers) == 0 {
		return nil
	}
	configs, err := cluster.BrokerConfigs(ctx, c, h.Brokers[0])
	if err != nil {
		return err
	}
	for _, f := range configs {
		wanted, _ := strconv.Atoi(f.Value)
		if have := len(h.Brokers) + len(h.Missing); f.Key == "offsets.topic.replication.factor" && wanted > have {
			h.add(Finding{
				Of: OfGroups, Problem: "no consumer group can begin", Partitions: []string{},
				Meaning: fmt.Sprintf("%s does not exist yet and cannot be created: its replication factor of %d exceeds the broker count of %d",
					kafka.OffsetsTopic, wanted, have),
				Remedy: "start more brokers, or lower offsets.topic.replication.factor on all brokers to the broker count",
				Kind:   string(problem.OffsetsTopicImpossible),
			})
		}
	}
	return nil
}

// staleThrottles returns the partitions whose replicas are listed individually as throttled, as a reassignment lists them, while the brokers
// have throttle rates and no reassignment is in progress.
func staleThrottles(ctx context.Context, c *conn.Cluster, topics kadm.TopicDetails, brokers []int32, lists reassign.ThrottleLists) ([]string, error) {
	var found []string
	for _, topic := range slices.Sorted(maps.Keys(lists)) {
		for _, id := range slices.Sorted(maps.Keys(topics[topic].Partitions)) {
			if lists[topic].Names(id) {
				found = append(found, topic+"-"+strconv.Itoa(int(id)))
			}
		}
	}
	if len(found) == 0 || !reassign.HasRates(ctx, c, brokers) {
		return nil, nil
	}
	for range 2 { // no reassignment is active for a moment between two steps of a plan
		if moving, err := reassign.Moves(ctx, c); err != nil || len(moving) > 0 {
			return nil, err
		}
		if !clock.Sleep(ctx, 500*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
	return found, nil
}
