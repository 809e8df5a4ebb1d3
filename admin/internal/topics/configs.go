package topics

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/cluster"
	"kvorum/admin/internal/conn"
)

// topicsPerRequest limits the number of topics in one DescribeConfigs request.
const topicsPerRequest = 1000

// MinISRKey is the config for the minimum ISR size.
const MinISRKey = "min.insync.replicas"

// EachConfigValue calls do for each of the given topic configs that has a value. It requests only those configs, because a cluster may have many topics
// with dozens of configs each.
func EachConfigValue(ctx context.Context, c *conn.Cluster, topics []string, do func(topic, key, value string), keys ...string) error {
	return EachConfig(ctx, c, topics, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
		if value := conn.OrEmpty(config.Value); value != "" {
			do(topic, config.Name, value)
		}
	}, keys...)
}

// EachConfig is EachConfigValue for callers that need more than the value, such as its source.
func EachConfig(ctx context.Context, c *conn.Cluster, topics []string, do func(string, *kmsg.DescribeConfigsResponseResourceConfig), keys ...string) error {
	for some := range slices.Chunk(topics, topicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: keys,
			})
		}
		within, cancel := c.Within(ctx)
		resp, err := req.RequestWith(within, c.Client)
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

// ConfigValues returns the effective values of the given configs, by topic and config name. It omits the topics that do not exist or whose configs the
// principal may not describe.
func (t *Client) ConfigValues(ctx context.Context, topics []string, keys ...string) (map[string]map[string]string, error) {
	values := make(map[string]map[string]string, len(topics))
	err := EachConfig(ctx, t.Cluster, topics, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
		if values[topic] == nil {
			values[topic] = make(map[string]string, len(keys))
		}
		values[topic][config.Name] = conn.OrEmpty(config.Value)
	}, keys...)
	if err != nil {
		return nil, err
	}
	return values, nil
}

// ConfigChanges returns the changes that AlterConfigs would make to a topic.
func (t *Client) ConfigChanges(ctx context.Context, topic string, set map[string]string, remove []string) ([]cluster.ConfigChange, error) {
	ctx, cancel := t.Cluster.Within(ctx)
	defer cancel()
	all, err := t.Cluster.Admin.DescribeTopicConfigs(ctx, topic)
	return cluster.ChangesOf(all, err, kmsg.ConfigSourceDynamicTopicConfig, set, remove)
}
