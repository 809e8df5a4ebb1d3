package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicsPerRequest bounds one DescribeConfigs.
const topicsPerRequest = 1000

const minISRKey = "min.insync.replicas"

// topicConfigs gives do the values of some configs of topics, where they have one. It asks for
// these alone: a cluster may have many topics, and a topic has dozens of configs.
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
		answer, err := req.RequestWith(within, c.client)
		cancel()
		if err != nil {
			return fmt.Errorf("describe the configs of the topics: %w", err)
		}
		for _, r := range answer.Resources {
			for i := range r.Configs {
				do(r.ResourceName, &r.Configs[i])
			}
		}
	}
	return nil
}

// throttled reads the lists of those of the topics that have any.
func (c *Cluster) throttled(ctx context.Context, topics []string) (map[string]throttledReplicas, error) {
	lists := throttleLists{}
	return lists, c.topicConfigs(ctx, topics, lists.add, leaderReplicas, followerReplicas)
}

// throttleLists are the lists of throttled replicas of topics.
type throttleLists map[string]throttledReplicas

func (l throttleLists) add(topic, key, value string) {
	if l[topic] == nil {
		l[topic] = throttledReplicas{}
	}
	l[topic][key] = strings.Split(value, ",")
}

// checkedConfigs reads what Health goes by: min.insync.replicas, and the lists of throttled replicas.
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
