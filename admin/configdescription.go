package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
)

// ConfigDescription is a config with its type, its documentation and all of its sources. See [cluster.ConfigDescription].
type ConfigDescription = cluster.ConfigDescription

// ConfigSynonym is the value that one source specifies for a config. See [cluster.ConfigSynonym].
type ConfigSynonym = cluster.ConfigSynonym

// DescribeConfigs returns all configs of a resource, such as a topic or a broker, sorted by name. See [cluster.DescribeConfigs].
func (c *Cluster) DescribeConfigs(ctx context.Context, kind kmsg.ConfigResourceType, name string) ([]ConfigDescription, error) {
	return cluster.DescribeConfigs(ctx, c, kind, name)
}
