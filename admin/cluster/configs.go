package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
)

// BrokerConfig is a config of one broker, or a cluster-wide default.
type BrokerConfig struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	// Source is where the value was set: DYNAMIC_BROKER_CONFIG for this broker, DYNAMIC_DEFAULT_BROKER_CONFIG for all brokers, STATIC_BROKER_CONFIG for
	// server.properties, or DEFAULT_CONFIG.
	Source string `json:"source"`
	// Default is the default value, if it is known and differs from Value.
	Default   string `json:"default,omitempty"`
	Sensitive bool   `json:"sensitive,omitempty"`
}

// BrokerConfigs returns the configs of a broker, or the cluster-wide defaults if broker is negative.
func BrokerConfigs(ctx context.Context, cl connection.Cluster, broker int32) ([]BrokerConfig, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	all, err := c.Admin.DescribeBrokerConfigs(ctx, oneBroker(broker)...)
	if err != nil {
		return nil, fmt.Errorf("describe the configs of %s: %w", nameOf(broker), orNoBroker(ctx, c, broker, err))
	}
	configs := []BrokerConfig{}
	for _, resource := range all {
		if resource.Err != nil {
			return nil, fmt.Errorf("describe the configs of %s: %w", nameOf(broker), brokererror.WithMessage(resource.Err, resource.ErrMessage))
		}
		for _, f := range resource.Configs {
			configs = append(configs, ConfigFrom(f))
		}
	}
	slices.SortFunc(configs, func(a, b BrokerConfig) int { return strings.Compare(a.Key, b.Key) })
	return configs, nil
}

// ConfigFrom converts a config from a DescribeConfigs response.
//
// Unstable: ConfigFrom is exported only for kvorum's own packages.
func ConfigFrom(f kadm.Config) BrokerConfig {
	b := BrokerConfig{Key: f.Key, Value: f.MaybeValue(), Source: f.Source.String(), Sensitive: f.Sensitive}
	for _, s := range f.Synonyms {
		if s.Key == f.Key && s.Source == kmsg.ConfigSourceDefaultConfig && s.Value != nil && *s.Value != b.Value {
			b.Default = *s.Value
		}
	}
	return b
}

// AlterBrokerConfigs sets and removes configs of a broker, or cluster-wide defaults if broker is negative. If dryRun is set, it only validates the
// change.
func AlterBrokerConfigs(ctx context.Context, cl connection.Cluster, broker int32, set map[string]string, remove []string, dryRun bool) error {
	c := conn.Of(cl)
	name := ""
	if broker >= 0 {
		name = strconv.Itoa(int(broker))
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	err := AlterConfigs(ctx, c, kmsg.ConfigResourceTypeBroker, name, set, remove, dryRun)
	if err == nil {
		return nil
	}
	if !errors.As(err, new(*kerr.Error)) {
		err = orNoBroker(ctx, c, broker, err)
	}
	return fmt.Errorf("alter the configs of %s: %w", nameOf(broker), err)
}

// AlterConfigs sets and removes configs of any resource, such as a group or a client metrics subscription. A broker's name is its ID, or "" for the
// cluster-wide defaults. If dryRun is set, AlterConfigs only validates the change.
func AlterConfigs(
	ctx context.Context, cl connection.Cluster, kind kmsg.ConfigResourceType, name string, set map[string]string, remove []string, dryRun bool,
) error {
	c := conn.Of(cl)
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: new(set[key])})
	}
	for _, key := range remove {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly, req.Resources = dryRun, append(req.Resources, resource)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil || len(resp.Resources) == 0 {
		return err
	}
	return brokererror.WithMessage(kerr.ErrorForCode(resp.Resources[0].ErrorCode), conn.OrEmpty(resp.Resources[0].ErrorMessage))
}

func oneBroker(id int32) []int32 {
	if id < 0 {
		return nil
	}
	return []int32{id}
}
