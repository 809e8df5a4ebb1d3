package connect

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/profiles"
)

// TargetFlags selects a destination cluster that differs from the source cluster.
type TargetFlags struct{ brokers, profile, commandConfig string }

// Add adds the flags to cmd.
func (t *TargetFlags) Add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&t.brokers, "to-brokers", "", "comma-separated brokers of the destination cluster, as HOST:PORT")
	cmd.Flags().StringVar(&t.profile, "to-profile", "", "profile of the destination cluster")
	cmd.Flags().StringVar(&t.commandConfig, "to-command-config", "", "client properties file for the destination cluster")
}

// WithClusters connects to the source and destination clusters and calls do. They are the same unless the flags select another destination. names holds
// the names of the original and the copy; the second is optional for another cluster.
func (t *TargetFlags) WithClusters(cmd *cobra.Command, flags *BrokerFlags, names []string, do func(ctx context.Context, from, to *admin.Cluster) error) error {
	elsewhere := *t != (TargetFlags{})
	if len(names) == 1 && !elsewhere {
		return exit.UsageError("specify a name for the copy, or a destination cluster with --to-brokers or --to-profile")
	}
	return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		if !elsewhere {
			return do(ctx, c, c)
		}
		access, err := t.access(cmd, flags)
		if err != nil {
			return err
		}
		target, err := admin.Connect(ctx, access)
		if err != nil {
			return err
		}
		defer target.Close()
		return do(ctx, c, target)
	})
}

// access returns the connection settings for the destination cluster. It never uses the source cluster's credentials.
func (t *TargetFlags) access(cmd *cobra.Command, flags *BrokerFlags) (admin.Access, error) {
	resolved, err := flags.Resolve(cmd)
	if err != nil {
		return admin.Access{}, err
	}
	brokers, file := t.brokers, t.commandConfig
	if t.profile != "" {
		p, err := profiles.Load(env.Of(cmd), t.profile)
		if err != nil {
			return admin.Access{}, err
		}
		brokers, file = cmp.Or(brokers, strings.Join(p.Brokers, ",")), cmp.Or(file, p.CommandConfig)
	}
	if brokers == "" {
		return admin.Access{}, exit.UsageError("specify the destination cluster with --to-brokers or --to-profile")
	}
	security, err := SecurityOptions{}.Settings(cmd, file)
	if err != nil {
		return admin.Access{}, fmt.Errorf("--to-command-config: %w", err)
	}
	return admin.Access{Brokers: strings.Split(brokers, ","), Timeout: resolved.timeout, Security: security}, nil
}
