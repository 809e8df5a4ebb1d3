package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
)

// Configs returns all effective configs of a group, including inherited ones, sorted by name. Configs that are set on the group have the Source
// DYNAMIC_GROUP_CONFIG. The group does not need to exist.
func Configs(ctx context.Context, c connection.Cluster, group string) ([]cluster.BrokerConfig, error) {
	described, err := describeConfigs(ctx, conn.Of(c), group)
	if err != nil {
		return nil, err
	}
	configs := []cluster.BrokerConfig{}
	for _, f := range described {
		config := cluster.ConfigFrom(f)
		if f.Source == kmsg.ConfigSourceGroupConfig {
			config.Source = "DYNAMIC_GROUP_CONFIG" // Apache Kafka's name, which franz-go shortens.
		}
		configs = append(configs, config)
	}
	slices.SortFunc(configs, func(a, b cluster.BrokerConfig) int { return strings.Compare(a.Key, b.Key) })
	return configs, nil
}

// ConfigChanges returns the changes that AlterConfigs would make.
func ConfigChanges(ctx context.Context, c connection.Cluster, group string, set map[string]string, remove []string) ([]cluster.ConfigChange, error) {
	described, err := describeConfigs(ctx, conn.Of(c), group)
	if err != nil {
		return nil, err
	}
	return cluster.ChangesOf(kadm.ResourceConfigs{{Name: group, Configs: described}}, nil, kmsg.ConfigSourceGroupConfig, set, remove)
}

// AlterConfigs sets and removes configs of a group. If dryRun is set, it only validates the change.
func AlterConfigs(ctx context.Context, c connection.Cluster, group string, set map[string]string, remove []string, dryRun bool) error {
	if err := cluster.AlterConfigs(ctx, c, kmsg.ConfigResourceTypeGroupConfig, group, set, remove, dryRun); err != nil {
		return fmt.Errorf("alter the configs of group %s: %w", group, err)
	}
	return nil
}

// describeConfigs sends DescribeConfigs itself, because kadm does not support group resources.
func describeConfigs(ctx context.Context, c *conn.Cluster, group string) (configs []kadm.Config, _ error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}
	resp, err := req.RequestWith(ctx, c.Client)
	switch {
	case err != nil:
	case len(resp.Resources) == 0:
		err = errNotInResponse
	default:
		err = brokererror.WithMessage(kerr.ErrorForCode(resp.Resources[0].ErrorCode), conn.OrEmpty(resp.Resources[0].ErrorMessage))
	}
	if err != nil {
		return nil, fmt.Errorf("describe the configs of group %s: %w", group, err)
	}
	for _, f := range resp.Resources[0].Configs {
		config := kadm.Config{Key: f.Name, Value: f.Value, Sensitive: f.IsSensitive, Source: f.Source}
		for _, s := range f.ConfigSynonyms {
			config.Synonyms = append(config.Synonyms, kadm.ConfigSynonym{Key: s.Name, Value: s.Value, Source: s.Source})
		}
		configs = append(configs, config)
	}
	return configs, nil
}
