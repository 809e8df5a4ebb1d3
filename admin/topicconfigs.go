package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicsPerRequest limits the number of topics in one DescribeConfigs request.
const topicsPerRequest = 1000

const minISRKey = "min.insync.replicas"

// topicConfigs calls do for each of the given topic configs that has a value. It requests only those configs, because a cluster may have many topics
// with dozens of configs each.
func (c *Cluster) topicConfigs(ctx context.Context, topics []string, do func(topic, key, value string), keys ...string) error {
	return c.eachTopicConfig(ctx, topics, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
		if value := text(config.Value); value != "" {
			do(topic, config.Name, value)
		}
	}, keys...)
}

// eachTopicConfig is topicConfigs for callers that need more than the value, such as its source.
func (c *Cluster) eachTopicConfig(ctx context.Context, topics []string, do func(string, *kmsg.DescribeConfigsResponseResourceConfig), keys ...string) error {
	for some := range slices.Chunk(topics, topicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: keys,
			})
		}
		within, cancel := c.within(ctx)
		resp, err := req.RequestWith(within, c.client)
		cancel()
		if err != nil {
			return fmt.Errorf("describe topic configs: %w", err)
		}
		for _, r := range resp.Resources {
			for i := range r.Configs {
				do(r.ResourceName, &r.Configs[i])
			}
		}
	}
	return nil
}

// throttled returns the throttle lists of the given topics, omitting topics without any.
func (c *Cluster) throttled(ctx context.Context, topics []string) (map[string]throttledReplicas, error) {
	lists := throttleLists{}
	return lists, c.topicConfigs(ctx, topics, lists.add, leaderReplicas, followerReplicas)
}

// throttleLists holds the lists of throttled replicas by topic.
type throttleLists map[string]throttledReplicas

func (l throttleLists) add(topic, key, value string) {
	if l[topic] == nil {
		l[topic] = throttledReplicas{}
	}
	l[topic][key] = strings.Split(value, ",")
}

// checkedConfigs reads the configs that Health needs: min.insync.replicas and the lists of throttled replicas.
func (c *Cluster) checkedConfigs(ctx context.Context, topics []string) (minISR map[string]int, throttled throttleLists, err error) {
	minISR, throttled = map[string]int{}, throttleLists{}
	err = c.topicConfigs(ctx, topics, func(topic, key, value string) {
		if key != minISRKey {
			throttled.add(topic, key, value)
			return
		}
		minISR[topic], _ = strconv.Atoi(strings.TrimSpace(value))
	}, minISRKey, leaderReplicas, followerReplicas)
	return minISR, throttled, err
}
