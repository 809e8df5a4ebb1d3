package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// Election is a planned leader election, with the partition's current leader and its preferred replica.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Leader    int32  `json:"leader"` // -1 if there is no leader
	Preferred int32  `json:"preferred"`
}

// PlanElect returns the partitions whose preferred replica is in sync but is not the leader. If unclean is set, it returns the partitions without a
// leader instead. An empty topics means all topics.
func PlanElect(ctx context.Context, cl connection.Cluster, topics []string, unclean bool) ([]Election, error) {
	c := conn.Of(cl)
	if err := c.CheckTopics(ctx, topics); err != nil {
		return nil, err
	}
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	plan := []Election{}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		if len(topics) > 0 && !slices.Contains(topics, p.Topic) || len(p.Replicas) == 0 {
			return
		}
		preferred := p.Replicas[0]
		if unclean && p.Leader < 0 || !unclean && p.Leader != preferred && slices.Contains(p.ISR, preferred) {
			plan = append(plan, Election{p.Topic, p.Partition, p.Leader, preferred})
		}
	})
	slices.SortFunc(plan, func(a, b Election) int {
		if n := strings.Compare(a.Topic, b.Topic); n != 0 {
			return n
		}
		return int(a.Partition - b.Partition)
	})
	return plan, nil
}

// UncleanElection is an election for a partition without a leader.
type UncleanElection struct {
	Election
	// Candidates are the reachable replicas. The controller elects one of them, and fails if there are none.
	Candidates []int32 `json:"candidates"`
	// Unreachable are the other replicas. Acknowledged records that only they hold are lost.
	Unreachable []int32 `json:"unreachable"`
}

// DescribeUnclean adds to a plan of unclean elections which replicas can be elected and which are given up.
func DescribeUnclean(ctx context.Context, c connection.Cluster, plan []Election) ([]UncleanElection, error) {
	m, err := conn.Of(c).Metadata(ctx)
	if err != nil {
		return nil, err
	}
	described, live := make([]UncleanElection, len(plan)), m.Brokers.NodeIDs()
	for i, e := range plan {
		p := m.Topics[e.Topic].Partitions[e.Partition]
		candidates := topicpart.ReachableReplicas(p, live)
		described[i] = UncleanElection{Election: e, Candidates: candidates, Unreachable: topicpart.Without(p.Replicas, candidates)}
	}
	return described, nil
}

// Elect runs the elections of a plan. An election that is no longer needed is not an error. If only some elections fail, the error is [failure.Failures],
// keyed by TOPIC-PARTITION.
func Elect(ctx context.Context, cl connection.Cluster, plan []Election, unclean bool) error {
	failed := failure.Failures{}
	for batch := range slices.Chunk(plan, maxElectionsPerRequest) {
		if err := electBatch(ctx, conn.Of(cl), batch, unclean, failed); err != nil {
			return err
		}
	}
	return failed.Err()
}

// maxElectionsPerRequest stays below the controllers' limit of records per request, and lets the brokers report their logs in time.
const maxElectionsPerRequest = 1000

// electBatch sends one request, and adds the elections that fail to failed.
func electBatch(ctx context.Context, c *conn.Cluster, plan []Election, unclean bool, failed failure.Failures) error {
	how := kadm.ElectPreferredReplica
	if unclean {
		how = kadm.ElectLiveReplica
	}
	var set kadm.TopicsSet
	for _, e := range plan {
		set.Add(e.Topic, e.Partition)
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := c.Admin.ElectLeaders(ctx, how, set)
	if err != nil {
		return fmt.Errorf("elect leaders: %w", err)
	}
	for topic, partitions := range responses {
		for id, r := range partitions {
			if r.Err != nil && !errors.Is(r.Err, kerr.ElectionNotNeeded) {
				name := topicpart.Name(topic, id)
				failed[name] = fmt.Errorf("elect a leader for %s: %w", name, brokererror.WithMessage(r.Err, r.ErrMessage))
			}
		}
	}
	return nil
}
