package reassign

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

// The broker and topic configs that make up a replication throttle.
var (
	rateConfigs      = []string{"leader.replication.throttled.rate", "follower.replication.throttled.rate"}
	dirRateConfig    = "replica.alter.log.dirs.io.max.bytes.per.second"
	allRateConfigs   = append(slices.Clone(rateConfigs), dirRateConfig)
	throttledConfigs = []string{"leader.replication.throttled.replicas", "follower.replication.throttled.replicas"}
)

// setThrottles sets the requested throttles for reassignments between brokers, including those already in progress, and for moves between log
// directories.
func (t *reassignTool) setThrottles(ctx context.Context, plan *reassignment, moving []admin.Moving, now []placedPartition) error {
	if t.throttle < 0 && t.dirThrottle < 0 {
		return nil
	}
	output.Fprintln(t.Out, "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
	if t.throttle >= 0 {
		leaders, followers, brokers := throttled(plan, moving, now)
		for topic := range leaders {
			err := t.alter(t.Admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{
				{Op: kadm.SetConfig, Name: throttledConfigs[0], Value: kadm.StringPtr(throttleList(leaders[topic]))},
				{Op: kadm.SetConfig, Name: throttledConfigs[1], Value: kadm.StringPtr(throttleList(followers[topic]))},
			}, topic))
			if err != nil {
				return err
			}
		}
		if err := t.setRates(ctx, brokers, t.throttle, rateConfigs...); err != nil {
			return err
		}
		output.Fprintf(t.Out, "The inter-broker throttle limit was set to %d B/s\n", t.throttle)
	}
	if t.dirThrottle >= 0 {
		var brokers []int32
		for r := range plan.dirs {
			brokers = append(brokers, r.broker)
		}
		if err := t.setRates(ctx, brokers, t.dirThrottle, dirRateConfig); err != nil {
			return err
		}
		output.Fprintf(t.Out, "The replica-alter-dir throttle limit was set to %d B/s\n", t.dirThrottle)
	}
	return nil
}

// throttled returns the source and destination replicas of the planned and in-progress reassignments, as PARTITION:BROKER by topic, and all brokers
// involved.
func throttled(plan *reassignment, moving []admin.Moving, now []placedPartition) (leaders, followers map[string][]string, brokers []int32) {
	from, to := map[string]placedPartition{}, map[string]placedPartition{}
	for _, m := range moving {
		p := placedPartition{Topic: m.Topic, Partition: m.Partition, Replicas: m.Before()}
		from[p.name()] = p
		p.Replicas = m.Adding
		to[p.name()] = p
	}
	for _, p := range now {
		if _, ok := from[p.name()]; !ok {
			from[p.name()] = p
		}
	}
	for _, p := range plan.partitions {
		to[p.name()] = p
	}
	leaders, followers = map[string][]string{}, map[string][]string{}
	for name, source := range from {
		for _, b := range source.Replicas {
			leaders[source.Topic] = append(leaders[source.Topic], fmt.Sprintf("%d:%d", source.Partition, b))
			brokers = append(brokers, b)
		}
		for _, b := range to[name].Replicas {
			if !slices.Contains(source.Replicas, b) {
				followers[source.Topic] = append(followers[source.Topic], fmt.Sprintf("%d:%d", source.Partition, b))
				brokers = append(brokers, b)
			}
		}
	}
	return leaders, followers, brokers
}

// throttleList returns the config value that lists the throttled replicas. If the list is too long for a config value, it returns "*" for the whole
// topic. The Apache Kafka tool fails in that case.
func throttleList(replicas []string) string {
	const longest = 32767 // the controller's limit, in bytes
	if list := strings.Join(slices.Sorted(slices.Values(replicas)), ","); len(list) <= longest {
		return list
	}
	return "*"
}

func (t *reassignTool) setRates(ctx context.Context, brokers []int32, rate int64, names ...string) error {
	var changes []kadm.AlterConfig
	for _, name := range names {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: kadm.StringPtr(output.Decimal(rate))})
	}
	return t.alterBrokers(ctx, brokers, changes)
}

// alterBrokers changes the configs of the given brokers that are live. A dead broker cannot be updated, and must not prevent moving replicas off it;
// the Apache Kafka tool waits a minute for it and then fails. If a broker has only just died, alterBrokers retries until the controller fences it.
func (t *reassignTool) alterBrokers(ctx context.Context, brokers []int32, changes []kadm.AlterConfig) error {
	for deadline := time.Now().Add(fencingTimeout); ; {
		live, err := t.Admin.ListBrokers(ctx)
		if err != nil {
			return executionFailed(java.Exception(err, nil))
		}
		ids := slices.DeleteFunc(live.NodeIDs(), func(b int32) bool { return !slices.Contains(brokers, b) })
		if len(ids) == 0 {
			return nil // an empty list would change the default for all brokers
		}
		responses, err := t.Admin.AlterBrokerConfigs(ctx, changes, ids...)
		if err == nil || time.Now().After(deadline) || !clock.Sleep(ctx, dirMoveRetryInterval) {
			return t.alter(responses, err)
		}
	}
}

// fencingTimeout is longer than the broker session timeout, after which the controller fences a dead broker.
const fencingTimeout = 20 * time.Second

// alter returns the first error of a config change.
func (t *reassignTool) alter(responses kadm.AlterConfigsResponses, err error) error {
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	for _, a := range responses {
		if a.Err != nil {
			return executionFailed(java.Exception(a.Err, &a.ErrMessage))
		}
	}
	return nil
}

// clearThrottles removes the throttle rates from all brokers and the throttled replica lists from the plan's topics, and prints what it removes.
func (t *reassignTool) clearThrottles(ctx context.Context, plan *reassignment) error {
	live, err := t.Admin.ListBrokers(ctx)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	brokers := append(live.NodeIDs(), plan.brokers()...)
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	topics := plan.topics()
	output.Fprintf(t.Out, "Clearing broker-level throttles on broker%s %s\n", plural(len(brokers)), java.JoinIDs(brokers))
	output.Fprintf(t.Out, "Clearing topic-level throttles on topic%s %s\n", plural(len(topics)), strings.Join(topics, ","))
	if err := t.alterBrokers(ctx, live.NodeIDs(), removals(allRateConfigs)); err != nil {
		return err
	}
	if len(plan.topics()) == 0 {
		return nil
	}
	return t.alter(t.Admin.AlterTopicConfigs(ctx, removals(throttledConfigs), plan.topics()...))
}

func removals(names []string) []kadm.AlterConfig {
	var changes []kadm.AlterConfig
	for _, name := range names {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	return changes
}

// savedThrottles holds the throttles from before the tool set its own, as the config changes that restore them.
type savedThrottles struct {
	topics  map[string][]kadm.AlterConfig
	brokers map[int32][]kadm.AlterConfig
}

// saveThrottles reads the configs that setThrottles may overwrite. A config that cannot be read is not restored, which is no worse than the
// Apache Kafka tool.
func (t *reassignTool) saveThrottles(ctx context.Context, plan *reassignment) savedThrottles {
	s := savedThrottles{map[string][]kadm.AlterConfig{}, map[int32][]kadm.AlterConfig{}}
	if t.throttle < 0 && t.dirThrottle < 0 {
		return s
	}
	if topics, err := t.Admin.DescribeTopicConfigs(ctx, plan.topics()...); err == nil {
		for _, r := range topics {
			if r.Err == nil {
				s.topics[r.Name] = restoring(r, kmsg.ConfigSourceDynamicTopicConfig, throttledConfigs)
			}
		}
	}
	live, err := t.Admin.ListBrokers(ctx)
	if err != nil {
		return s
	}
	if brokers, err := t.Admin.DescribeBrokerConfigs(ctx, live.NodeIDs()...); err == nil {
		for _, r := range brokers {
			if id, err := strconv.ParseInt(r.Name, 10, 32); err == nil && r.Err == nil {
				s.brokers[int32(id)] = restoring(r, kmsg.ConfigSourceDynamicBrokerConfig, allRateConfigs)
			}
		}
	}
	return s
}

// restoring returns the changes that restore the named configs of a resource to their current values.
func restoring(r kadm.ResourceConfig, own kmsg.ConfigSource, names []string) []kadm.AlterConfig {
	changes := removals(names)
	for i := range changes {
		for _, c := range r.Configs {
			if c.Key == changes[i].Name && c.Source == own && c.Value != nil {
				changes[i].Op, changes[i].Value = kadm.SetConfig, c.Value
			}
		}
	}
	return changes
}

// restoreThrottles restores the throttles on a best-effort basis. It ignores errors because the caller already has a more useful one.
func (t *reassignTool) restoreThrottles(ctx context.Context, s savedThrottles) {
	for topic, changes := range s.topics {
		_, _ = t.Admin.AlterTopicConfigs(ctx, changes, topic)
	}
	for broker, changes := range s.brokers {
		_, _ = t.Admin.AlterBrokerConfigs(ctx, changes, broker)
	}
}
