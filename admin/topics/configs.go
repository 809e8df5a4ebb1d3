package topics

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
)

// ConfigValues returns the effective values of the given configs, or of all configs if there are no keys, by topic and config name. It sends one request
// per 1,000 topics, and omits the topics that do not exist or whose configs the principal may not describe.
func ConfigValues(ctx context.Context, c connection.Cluster, topics []string, keys ...string) (map[string]map[string]string, error) {
	values := make(map[string]map[string]string, len(topics))
	err := rawconfigs.EachConfig(ctx, conn.Of(c), topics, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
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
func ConfigChanges(ctx context.Context, cl connection.Cluster, topic string, set map[string]string, remove []string) ([]cluster.ConfigChange, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	all, err := c.Admin.DescribeTopicConfigs(ctx, topic)
	return cluster.ChangesOf(all, err, kmsg.ConfigSourceDynamicTopicConfig, set, remove)
}
