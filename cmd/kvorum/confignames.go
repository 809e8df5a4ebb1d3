package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/config"
)

// suggestKey adds to the refusal of configs which key was likely meant by one of them.
func suggestKey(err error, scope config.Scope, keys []string) error {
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
	var failed admin.Failures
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

// noKey is the error of a name that is no key of topics, or of brokers.
func noKey(scope config.Scope, of, name, more string) error {
	hint := "docs/reference/configuration.md lists all"
	if meant, ok := config.Suggest(scope, name); ok {
		hint = "did you mean " + meant + "?"
	}
	return fmt.Errorf("%s is no key of %s%s: %s", name, of, more, hint)
}

// setOnTopic is an error if a key that is to be removed is neither set nor known.
func setOnTopic(ctx context.Context, t *admin.Topics, topic string, remove []string) error {
	unknown := slices.DeleteFunc(slices.Clone(remove), func(key string) bool { _, ok := config.Lookup(config.ScopeTopic, key); return ok })
	if len(unknown) == 0 {
		return nil
	}
	found, err := t.Describe(ctx, []string{topic})
	if err != nil {
		return err
	}
	for _, key := range unknown {
		if _, ok := found[0].Configs[key]; !ok {
			return noKey(config.ScopeTopic, "topics", key, ", and is not set on "+topic)
		}
	}
	return nil
}

// knownToBrokers is an error if a key that is to be set is known to nobody, or one that
// is to be removed is not set either. Newer brokers than this command may know more keys,
// so that one is asked.
func knownToBrokers(ctx context.Context, c *admin.Cluster, broker int32, set, remove []string) error {
	unknown := func(keys []string) []string {
		return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { k, _ := config.Lookup(config.ScopeBroker, key); return k != nil })
	}
	set, remove = unknown(set), unknown(remove)
	if len(set)+len(remove) == 0 {
		return nil
	}
	here, err := c.BrokerConfigs(ctx, broker)
	if err != nil {
		return err
	}
	for _, key := range remove {
		if !slices.ContainsFunc(here, func(f admin.BrokerConfig) bool { return f.Key == key }) {
			return noKey(config.ScopeBroker, "brokers", key, ", and is not set")
		}
	}
	if broker < 0 && len(set) > 0 {
		if here, err = anyConfigs(ctx, c); err != nil {
			return err
		}
	}
	for _, key := range set {
		known := func(f admin.BrokerConfig) bool { return f.Key == key && !strings.HasPrefix(f.Source, "DYNAMIC_") }
		if !slices.ContainsFunc(here, known) {
			return fmt.Errorf("%w (--any-key sets it all the same)", noKey(config.ScopeBroker, "brokers", key, " and would have no effect"))
		}
	}
	return nil
}

// fixedKeys adds to the refusal of configs of brokers where those are set that do not
// change while a broker runs.
func fixedKeys(err error, keys []string) error {
	for _, key := range keys {
		if k, changes := config.Lookup(config.ScopeBroker|config.ScopeCluster, key); k != nil && !changes && errors.Is(err, kerr.InvalidRequest) {
			return fmt.Errorf("%w: %s is set in server.properties, and takes effect when the broker starts", err, key)
		}
	}
	return err
}

// anyConfigs are the configs of one broker that answers.
func anyConfigs(ctx context.Context, c *admin.Cluster) ([]admin.BrokerConfig, error) {
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	for i := range brokers {
		if brokers[i].Answers() {
			return c.BrokerConfigs(ctx, brokers[i].ID)
		}
	}
	return nil, errors.New("no broker answers that could say which keys it knows: `kvorum cluster brokers` shows them")
}
