package reconcile

import (
	"context"
	"maps"
	"slices"

	"kvorum/admin/cluster"
	"kvorum/admin/declared"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/config"
)

// retentionDefaults returns the values that the retention configs have for a topic without overrides. It first reads them from
// the given topics, which needs no permission on the cluster resource. If every topic overrides a config, it asks a broker. A value that
// the principal may not read is left out.
func retentionDefaults(ctx context.Context, c *conn.Cluster, existing map[string]declared.TopicState) (map[string]string, error) {
	if len(existing) == 0 {
		return nil, nil
	}
	keys, names := declared.RetentionConfigs(), slices.Sorted(maps.Keys(existing))
	overrides := func(topic, key string) bool {
		_, set := existing[topic].Configs[key]
		return set
	}
	var samples []string
	for _, key := range keys {
		if i := slices.IndexFunc(names, func(topic string) bool { return !overrides(topic, key) }); i >= 0 && !slices.Contains(samples, names[i]) {
			samples = append(samples, names[i])
		}
	}
	defaults := map[string]string{}
	err := rawconfigs.EachConfigValue(ctx, c, samples, func(topic, key, value string) {
		if slices.Contains(keys, key) && !overrides(topic, key) {
			defaults[key] = value
		}
	}, keys...)
	if err != nil || len(defaults) == len(keys) {
		return defaults, err
	}
	brokers, err := cluster.Registered(ctx, c)
	up := slices.IndexFunc(brokers, func(b cluster.BrokerInfo) bool { return b.State == cluster.BrokerUp })
	if err != nil || up < 0 {
		return defaults, err
	}
	broker := config.Layers{Static: rawconfigs.ConfigsOf(ctx, c, brokers[up].ID, brokers[up].Address())}
	for _, key := range keys {
		if _, known := defaults[key]; !known && len(broker.Static) > 0 && !broker.DefaultIsPlaceholder(key) {
			value, _ := broker.Topic(nil, key)
			defaults[key] = value.String()
		}
	}
	return defaults, nil
}
