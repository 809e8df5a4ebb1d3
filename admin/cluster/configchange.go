package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/config"
)

// ConfigChange holds the value of a config before and after a change. Old or New is nil if the config is unset and has no default, as with
// cluster-wide broker configs. Both are "(hidden)" for a sensitive config.
type ConfigChange struct {
	Key string  `json:"key"`
	Old *string `json:"old"`
	New *string `json:"new"`
}

// BrokerConfigChanges returns the changes that AlterBrokerConfigs would make.
func BrokerConfigChanges(ctx context.Context, cl connection.Cluster, broker int32, set map[string]string, remove []string) ([]ConfigChange, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	source := kmsg.ConfigSourceDynamicBrokerConfig
	if broker < 0 {
		source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	all, err := c.Admin.DescribeBrokerConfigs(ctx, oneBroker(broker)...)
	return ChangesOf(all, err, source, set, remove)
}

// ChangesOf compares the current configs of one resource with the configs to set and remove.
//
// Unstable: ChangesOf is exported only for kvorum's own packages.
func ChangesOf(all kadm.ResourceConfigs, err error, source kmsg.ConfigSource, set map[string]string, remove []string) ([]ConfigChange, error) {
	if err == nil && len(all) == 1 {
		err = brokererror.WithMessage(all[0].Err, all[0].ErrMessage)
	}
	if err != nil {
		return nil, fmt.Errorf("describe configs: %w", err)
	}
	there := map[string]kadm.Config{}
	for _, resource := range all {
		for _, config := range resource.Configs {
			there[config.Key] = config
		}
	}
	changes := []ConfigChange{}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		value := set[key]
		changes = append(changes, configChanged(there[key], key, &value))
	}
	for _, key := range remove {
		changes = append(changes, configChanged(there[key], key, configWithout(there[key], source)))
	}
	return changes, nil
}

func configChanged(from kadm.Config, key string, to *string) ConfigChange {
	if from.Sensitive || config.IsSecret(key) { // Brokers do not describe a listener config that is not set.
		hidden := "(hidden)"
		return ConfigChange{Key: key, Old: &hidden, New: &hidden}
	}
	return ConfigChange{Key: key, Old: from.Value, New: to}
}

// configWithout returns the effective value after the value from source is removed. That is the value from the next source, which may use another
// config name and unit.
func configWithout(config kadm.Config, source kmsg.ConfigSource) *string {
	if config.Source != source {
		return config.Value
	}
	for _, s := range config.Synonyms {
		if s.Source == source || s.Value == nil {
			continue
		}
		value := *s.Value
		if s.Key != config.Key {
			value = s.Key + "=" + value
		}
		return &value
	}
	return nil
}
