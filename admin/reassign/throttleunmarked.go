package reassign

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
)

// The functions in this file write the same config values as Apache Kafka's tool, without the marks that throttlelists.go describes.

// ReplaceThrottles throttles moves as Apache Kafka's kafka-reassign-partitions does. Unlike Throttle, it overwrites the topics' lists of throttled
// replicas, so moves must include the reassignments in progress. The throttles last until ClearThrottles or that tool removes them.
//
// Unstable: ReplaceThrottles is exported only for kvorum's own packages.
func ReplaceThrottles(ctx context.Context, c *conn.Cluster, moves []Move, bytesPerSecond int64) error {
	lists, brokers := allSides(moves)
	for topic, list := range lists {
		changes := []kadm.AlterConfig{
			{Name: LeaderReplicas, Value: new(throttleList(list[LeaderReplicas]))},
			{Name: FollowerReplicas, Value: new(throttleList(list[FollowerReplicas]))},
		}
		if err := alterTopics(ctx, c, changes, topic); err != nil {
			return err
		}
	}
	rate := strconv.FormatInt(bytesPerSecond, 10)
	return alterLiveRates(ctx, c, func(b int32) bool { return brokers[b] }, map[string]*string{leaderRate: &rate, followerRate: &rate})
}

// throttleList returns the config value that lists replicas, or * if the list is too long. Apache Kafka's tool fails in that case.
func throttleList(replicas []listed) string {
	const longest = 32767 // the controller's limit, in bytes
	var entries []string
	for _, r := range replicas {
		entries = append(entries, r.String())
	}
	slices.Sort(entries)
	if list := strings.Join(entries, ","); len(list) <= longest {
		return list
	}
	return allReplicas
}

// ThrottleLogDirs limits the rate at which brokers move replicas between their log directories. It skips brokers that are not live.
//
// Unstable: ThrottleLogDirs is exported only for kvorum's own packages.
func ThrottleLogDirs(ctx context.Context, c *conn.Cluster, brokers []int32, bytesPerSecond int64) error {
	rate := strconv.FormatInt(bytesPerSecond, 10)
	return alterLiveRates(ctx, c, func(b int32) bool { return slices.Contains(brokers, b) }, map[string]*string{logDirRate: &rate})
}

// ClearThrottles removes all throttle rates from the live brokers, and the lists of throttled replicas from the given topics. Unlike Unthrottle, it
// removes them regardless of which tool or operator set them.
//
// Unstable: ClearThrottles is exported only for kvorum's own packages.
func ClearThrottles(ctx context.Context, c *conn.Cluster, topics []string) error {
	if err := alterLiveRates(ctx, c, everyBroker, noRates()); err != nil {
		return err
	}
	return alterTopics(ctx, c, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: LeaderReplicas}, {Op: kadm.DeleteConfig, Name: FollowerReplicas}}, topics...)
}

func noRates() map[string]*string {
	return map[string]*string{leaderRate: nil, followerRate: nil, logDirRate: nil}
}

// SaveThrottles reads the throttles of the given topics and of the live brokers, and returns a function that restores them. It skips the topics and
// brokers whose configs it cannot read, so it does not require the DESCRIBE_CONFIGS permission.
//
// Unstable: SaveThrottles is exported only for kvorum's own packages.
func SaveThrottles(ctx context.Context, c *conn.Cluster, names []string) (restore func(context.Context) error) {
	lists := map[string][]kadm.AlterConfig{}
	_ = rawconfigs.EachConfig(ctx, c, names, func(topic string, f *kmsg.DescribeConfigsResponseResourceConfig) {
		change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: f.Name}
		if f.Source == kmsg.ConfigSourceDynamicTopicConfig && f.Value != nil {
			change.Op, change.Value = kadm.SetConfig, f.Value
		}
		lists[topic] = append(lists[topic], change)
	}, LeaderReplicas, FollowerReplicas)
	m, _ := c.Metadata(ctx)
	saved := map[int32]map[string]*string{}
	within, cancel := context.WithTimeout(ctx, conn.ResponseTimeout)
	defer cancel()
	brokers, _ := c.Admin.DescribeBrokerConfigs(within, m.Brokers.NodeIDs()...) // ratesOf would omit the brokers that have no rates
	for _, b := range brokers {
		id, err := strconv.ParseInt(b.Name, 10, 32)
		if err != nil || b.Err != nil {
			continue
		}
		saved[int32(id)] = noRates()
		for _, f := range b.Configs {
			if _, isRate := saved[int32(id)][f.Key]; isRate && f.Source == kmsg.ConfigSourceDynamicBrokerConfig {
				saved[int32(id)][f.Key] = f.Value
			}
		}
	}
	return func(ctx context.Context) (err error) {
		for topic, changes := range lists {
			err = errors.Join(err, alterTopic(ctx, c, topic, changes))
		}
		return errors.Join(err, alterRates(ctx, c, maps.Clone(saved)))
	}
}
