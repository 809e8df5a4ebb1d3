package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/health"
	"kvorum/cmd/kvorum/internal/connect"
)

// redundancyWait covers the restart of a pod, and is well below Helm's default timeout.
const redundancyWait = time.Minute

// awaitRedundancy returns an error unless any one node can be restarted. It guards the rollout that replaces pods without the preStop hook of this release.
func awaitRedundancy(ctx context.Context, cmd *cobra.Command, brokers *connect.BrokerFlags) error {
	ctx, cancel := withMaxWait(ctx, redundancyWait)
	defer cancel()
	err := retry(ctx, cmd, func() error {
		return brokers.WithCluster(cmd, func(_ context.Context, c *admin.Cluster) error {
			h, err := health.Check(ctx, c)
			if err != nil {
				return err
			}
			var problems []string
			for _, f := range health.RestartBlockers(h) {
				problems = append(problems, f.Of+": "+f.Problem)
			}
			if len(problems) > 0 {
				return errors.New(strings.Join(problems, "; "))
			}
			return nil
		})
	})
	if err != nil {
		return fmt.Errorf("the running pods would stop even if that causes an outage: %w. Repair the cluster, or set safeStop.enabled=false to upgrade anyway", err)
	}
	return nil
}
