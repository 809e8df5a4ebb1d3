package restore

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/config"
	"kvorum/metadatalog/image"
)

// ownConfigs lists the config resource types that are not restored as part of another resource, with the source that a broker reports for an
// explicitly set value.
var ownConfigs = map[image.ResourceType]struct {
	name   string
	source kmsg.ConfigSource
	scope  config.Scope
}{
	image.ResourceGroup:         {"group", kmsg.ConfigSourceGroupConfig, config.ScopeGroup},
	image.ResourceClientMetrics: {"client-metrics", kmsg.ConfigSourceClientMetricsConfig, config.ScopeClientMetrics},
}

// otherConfigs restores group configs and client metrics subscriptions.
func (r *restoration) otherConfigs(ctx context.Context) error {
	for c := range r.from.Configs() {
		kind, ok := ownConfigs[c.Resource.Type]
		if !ok {
			continue
		}
		current, err := setConfigs(ctx, r.cluster, c.Resource, kind.source)
		if err != nil {
			return fmt.Errorf("describe the configs of %s %s: %w", kind.name, c.Resource.Name, err)
		}
		for _, key := range c.Keys() {
			value, _ := c.Get(key)
			now, set := current[key]
			r.note(Configs, kind.name+" "+c.Resource.Name+" "+key, set, sameIf(config.SameValue(kind.scope, key, now, value)), func() error {
				return cluster.AlterConfigs(ctx, r.cluster, kmsg.ConfigResourceType(c.Resource.Type), c.Resource.Name, map[string]string{key: value}, nil, r.dryRun)
			})
		}
	}
	return nil
}

// setConfigs returns the configs that are explicitly set for a resource.
func setConfigs(ctx context.Context, c *conn.Cluster, of image.Resource, source kmsg.ConfigSource) (map[string]string, error) {
	req, one := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	one.ResourceType, one.ResourceName = kmsg.ConfigResourceType(of.Type), of.Name
	req.Resources = append(req.Resources, one)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return nil, brokererror.WithMessage(err, conn.OrEmpty(r.ErrorMessage))
		}
		for _, f := range r.Configs {
			if f.Source == source && f.Value != nil {
				values[f.Name] = *f.Value
			}
		}
	}
	return values, nil
}
