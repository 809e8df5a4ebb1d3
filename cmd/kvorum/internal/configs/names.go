// Package configs checks config names and prints configs and their changes, for the commands that manage topics, groups, brokers and quotas.
package configs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/failure"
	"kvorum/admin/topics"
	"kvorum/config"
)

// SuggestName adds a "did you mean" hint to an INVALID_CONFIG error for each unknown config name that resembles a known one.
func SuggestName(err error, scope config.Scope, keys []string) error {
	if !errors.Is(err, kerr.InvalidConfig) {
		return err
	}
	hint := ""
	for _, key := range keys {
		if _, ok := config.Lookup(scope, key); !ok {
			if meant, ok := config.Suggest(scope, key); ok {
				hint += ": did you mean " + meant + "?"
			}
		}
	}
	var failed failure.Failures
	switch {
	case hint == "":
		return err
	case errors.As(err, &failed):
		for name, err := range failed {
			if errors.Is(err, kerr.InvalidConfig) {
				failed[name] = fmt.Errorf("%w%s", err, hint)
			}
		}
		return failed
	}
	return fmt.Errorf("%w%s", err, hint)
}

// unknownConfigError returns the error for an unknown config.
func unknownConfigError(scope config.Scope, of, name, more string) error {
	hint := "see docs/reference/configuration.md"
	if meant, ok := config.Suggest(scope, name); ok {
		hint = "did you mean " + meant + "?"
	}
	return fmt.Errorf("%s is not a known %s config%s: %s", name, of, more, hint)
}

// CheckDeletable returns an error if a config to delete is neither known nor set on the topic.
func CheckDeletable(ctx context.Context, c *admin.Cluster, topic string, remove []string) error {
	unknown := slices.DeleteFunc(slices.Clone(remove), func(key string) bool { _, ok := config.Lookup(config.ScopeTopic, key); return ok })
	if len(unknown) == 0 {
		return nil
	}
	found, err := topics.Describe(ctx, c, []string{topic})
	if err != nil {
		return err
	}
	for _, key := range unknown {
		if _, ok := found[0].Configs[key]; !ok {
			return unknownConfigError(config.ScopeTopic, "topic", key, " and is not set on "+topic)
		}
	}
	return nil
}

// CheckBrokerNames returns an error if a config to set is unknown, or if a config to delete is neither known nor set. It checks with a broker, because
// brokers of a later release may know more configs than this command.
func CheckBrokerNames(ctx context.Context, c *admin.Cluster, broker int32, set, remove []string) error {
	unknown := func(keys []string) []string {
		return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { k, _ := config.Lookup(config.ScopeBroker, key); return k != nil })
	}
	set, remove = unknown(set), unknown(remove)
	if len(set)+len(remove) == 0 {
		return nil
	}
	here, err := cluster.BrokerConfigs(ctx, c, broker)
	if err != nil {
		return err
	}
	for _, key := range remove {
		if !slices.ContainsFunc(here, func(f cluster.BrokerConfig) bool { return f.Key == key }) {
			return unknownConfigError(config.ScopeBroker, "broker", key, " and is not set")
		}
	}
	if broker < 0 && len(set) > 0 {
		if here, err = anyConfigs(ctx, c); err != nil {
			return err
		}
	}
	for _, key := range set {
		known := func(f cluster.BrokerConfig) bool { return f.Key == key && !strings.HasPrefix(f.Source, "DYNAMIC_") }
		if !slices.ContainsFunc(here, known) {
			if _, plugin := config.PluginName(nil, key); plugin {
				return fmt.Errorf("%s cannot be updated dynamically; change it in server.properties and restart the broker", key)
			}
			return fmt.Errorf("%w (use --any-key to set it anyway)", unknownConfigError(config.ScopeBroker, "broker", key, " and would have no effect"))
		}
	}
	return nil
}

// WithStaticHint adds a hint to the error if a rejected broker config cannot be changed dynamically.
func WithStaticHint(err error, keys []string) error {
	for _, key := range keys {
		if k, changes := config.Lookup(config.ScopeBroker|config.ScopeCluster, key); k != nil && !changes && errors.Is(err, kerr.InvalidRequest) {
			return fmt.Errorf("%w: %s is a static config: set it in server.properties and restart the broker", err, key)
		}
	}
	return err
}

// anyConfigs returns the configs of any one broker that responds.
func anyConfigs(ctx context.Context, c *admin.Cluster) ([]cluster.BrokerConfig, error) {
	brokers, err := cluster.Brokers(ctx, c)
	if err != nil {
		return nil, err
	}
	for i := range brokers {
		if brokers[i].Answers() {
			return cluster.BrokerConfigs(ctx, c, brokers[i].ID)
		}
	}
	return nil, errors.New("cannot validate config names because no broker is responding: check `kvorum cluster brokers`")
}
