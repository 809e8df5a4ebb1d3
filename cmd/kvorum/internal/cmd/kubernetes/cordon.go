package kubernetes

import (
	"context"
	"fmt"
	"strings"

	"kvorum/admin"
	"kvorum/admin/cluster"
)

// cordonConfig keeps new replicas off a broker (KIP-1066). A drain sets it to the paths of the log directories. Operators use "*" for the same effect, so
// the value tells the two apart, and an operator's cordon is never removed.
const cordonConfig = "cordoned.log.dirs"

// cordonState returns a broker's value of cordonConfig, and the value that a drain sets.
func cordonState(ctx context.Context, c *admin.Cluster, broker int32) (current, draining string, err error) {
	configs, err := cluster.BrokerConfigs(ctx, c, broker)
	if err != nil {
		return "", "", err
	}
	for _, config := range configs {
		if config.Key == cordonConfig {
			current = config.Value
		}
	}
	dirs, err := cluster.LogDirs(ctx, c, []int32{broker})
	if err != nil {
		return "", "", err
	}
	var paths []string
	for _, d := range dirs {
		if d.Dir == "" {
			return "", "", fmt.Errorf("broker %d did not report its log directories: %s", broker, d.Error)
		}
		paths = append(paths, d.Dir)
	}
	return current, strings.Join(paths, ","), nil
}

// cordon cordons a broker for a drain, and reports whether that was a change.
func cordon(ctx context.Context, c *admin.Cluster, broker int32) (bool, error) {
	current, draining, err := cordonState(ctx, c, broker)
	if err != nil || current == "*" || current == draining {
		return false, err
	}
	return true, cluster.AlterBrokerConfigs(ctx, c, broker, map[string]string{cordonConfig: draining}, nil, false)
}

// uncordon removes the cordon of a drain, and reports whether the broker had one.
func uncordon(ctx context.Context, c *admin.Cluster, broker int32, dryRun bool) (bool, error) {
	current, draining, err := cordonState(ctx, c, broker)
	if err != nil || current != draining {
		return false, err
	}
	return true, cluster.AlterBrokerConfigs(ctx, c, broker, nil, []string{cordonConfig}, dryRun)
}
