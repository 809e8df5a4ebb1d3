package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// The replication throttle configs, as Apache Kafka's tool sets and removes them. Topic configs list the throttled replicas, as comma-separated
// PARTITION:BROKER entries or * for all. Broker configs hold the rates that those replicas share.
const (
	LeaderReplicas   = "leader.replication.throttled.replicas"
	FollowerReplicas = "follower.replication.throttled.replicas"
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	logDirRate       = "replica.alter.log.dirs.io.max.bytes.per.second"
	allReplicas      = "*"
)

// Throttle limits the reassignment traffic that each broker sends and receives. It throttles the old replicas of each partition as leaders and the
// new replicas as followers. If a topic has more replicas than its configs can list, all of its leaders are throttled. Replicas that are already
// throttled stay throttled and share the brokers' rates. A bytesPerSecond of 0 keeps the current rates. The throttle lasts until Unthrottle is
// called.
func Throttle(ctx context.Context, cl connection.Cluster, moves []Move, bytesPerSecond int64) error {
	c := throttlerOf(cl)
	added, brokers := sides(moves)
	topics := slices.Sorted(maps.Keys(added))
	lists, err := readThrottleLists(ctx, c.Cluster, topics)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		changes, fits := lists[topic].name(added[topic])
		if !fits {
			if changes, err = compactLists(ctx, c.Cluster, topic, lists[topic], added[topic]); err != nil {
				return err
			}
		}
		if err := alterTopic(ctx, c.Cluster, topic, changes); err != nil {
			return err
		}
	}
	if bytesPerSecond == 0 {
		return nil
	}
	return c.limit(ctx, brokers, bytesPerSecond)
}

// compactLists removes finished reassignments from a topic's throttle lists and returns the changes that add the new replicas.
func compactLists(ctx context.Context, c *conn.Cluster, topic string, lists throttledReplicas, more map[string][]listed) ([]kadm.AlterConfig, error) {
	moving, err := Moves(ctx, c)
	if err != nil {
		return nil, err
	}
	ended := lists.release(byTopic(moving)[topic], nil)
	if err := alterTopic(ctx, c, topic, ended); err != nil {
		return nil, err
	}
	lists = lists.with(ended)
	changes, fits := lists.name(more)
	if !fits {
		if changes, err = lists.widen(more); err != nil {
			return nil, fmt.Errorf("throttle the reassignments of topic %s: %w", topic, err)
		}
	}
	return changes, nil
}

// byTopic returns the set of partitions being reassigned, by topic.
func byTopic(moving []Moving) map[string]map[int32]bool {
	found := map[string]map[int32]bool{}
	for _, m := range moving {
		topicpart.Put(found, m.Topic, m.Partition, true)
	}
	return found
}

// sides is like allSides, but omits the moves that copy no data.
func sides(moves []Move) (lists map[string]map[string][]listed, brokers map[int32]bool) {
	return allSides(slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return len(m.New()) == 0 }))
}

// allSides returns the sending and receiving replicas of moves, by topic and config name, and their brokers.
func allSides(moves []Move) (lists map[string]map[string][]listed, brokers map[int32]bool) {
	lists, brokers = map[string]map[string][]listed{}, map[int32]bool{}
	for _, m := range moves {
		if lists[m.Topic] == nil {
			lists[m.Topic] = map[string][]listed{}
		}
		for key, replicas := range map[string][]int32{LeaderReplicas: m.From, FollowerReplicas: m.New()} {
			for _, r := range replicas {
				lists[m.Topic][key] = append(lists[m.Topic][key], listed{partition: m.Partition, broker: strconv.Itoa(int(r))})
				brokers[r] = true
			}
		}
	}
	return lists, brokers
}

// Throttled returns the topics that list throttled replicas, apart from the balancer's. It returns none unless some broker has a throttle rate.
func Throttled(ctx context.Context, cl connection.Cluster) ([]string, error) {
	c := conn.Of(cl)
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	lists, err := readThrottleLists(ctx, c, m.Topics.Names())
	maps.DeleteFunc(lists, func(_ string, r throttledReplicas) bool { return r.onlyBalancer() })
	if err != nil || len(lists) == 0 || !HasRates(ctx, c, m.Brokers.NodeIDs()) {
		return nil, err
	}
	return slices.Sorted(maps.Keys(lists)), nil
}

// listing returns the throttle lists of all topics that have any, whether or not a rate is in effect.
func listing(ctx context.Context, c *conn.Cluster) (map[string]throttledReplicas, error) {
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	return readThrottleLists(ctx, c, m.Topics.Names())
}

// Unthrottle removes the throttles that Throttle set for finished reassignments of the given topics; an empty topics means all topics. It also
// removes the throttles that other tools set for reassignments that MovesOf has returned. Once no throttled reassignment remains, it removes the
// brokers' rates or restores their previous values.
func Unthrottle(ctx context.Context, cl connection.Cluster, topics []string) error {
	c := throttlerOf(cl)
	if len(topics) == 0 {
		lists, err := listing(ctx, c.Cluster)
		if err != nil {
			return err
		}
		topics = slices.Sorted(maps.Keys(lists))
	}
	moving, err := Moves(ctx, c.Cluster)
	if err != nil {
		return err
	}
	under := byTopic(moving)
	affected := slices.AppendSeq(slices.Clone(topics), maps.Keys(under))
	slices.Sort(affected)
	lists, err := readThrottleLists(ctx, c.Cluster, slices.Compact(affected))
	if err != nil {
		return err
	}
	foreign := c.rates.others()
	for _, topic := range topics {
		if err := alterTopic(ctx, c.Cluster, topic, lists[topic].release(under[topic], foreign[topic])); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(moving, func(m Moving) bool { return lists[m.Topic].has(m.Partition) }) {
		return nil
	}
	return c.restoreRates(ctx)
}

// UnthrottleAll ends all replication throttling, even for reassignments in progress. It removes the brokers' rates and the list entries that Throttle
// added. Entries from other tools remain, but have no effect without rates. The throttles of the controller's balancer remain in effect.
func UnthrottleAll(ctx context.Context, cl connection.Cluster) error {
	c := throttlerOf(cl)
	lists, err := listing(ctx, c.Cluster)
	if err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(lists)) {
		if err := alterTopic(ctx, c.Cluster, topic, lists[topic].release(nil, nil)); err != nil {
			return err
		}
	}
	return c.dropRates(ctx)
}

// alterTopic changes the configs of a topic. It ignores a topic that has been deleted.
func alterTopic(ctx context.Context, c *conn.Cluster, topic string, changes []kadm.AlterConfig) error {
	if err := alterTopics(ctx, c, changes, topic); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	return nil
}

// alterTopics applies the same config changes to all topics, and returns the first error.
func alterTopics(ctx context.Context, c *conn.Cluster, changes []kadm.AlterConfig, topics ...string) error {
	if len(changes) == 0 || len(topics) == 0 {
		return nil
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := c.Admin.AlterTopicConfigs(ctx, changes, topics...)
	if err != nil {
		return fmt.Errorf("alter the configs of topic %s: %w", strings.Join(topics, ", "), err)
	}
	for _, a := range responses {
		if a.Err != nil {
			return fmt.Errorf("alter the configs of topic %s: %w", a.Name, brokererror.WithMessage(a.Err, a.ErrMessage))
		}
	}
	return nil
}
