package group

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

func configCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "config", Short: "View and change a group's configs", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "View and change the configs of consumer, share and streams groups. A group can be configured before\n" +
			"it exists. Apache Kafka supports group configs since version 4.0.",
	}
	cmd.AddCommand(configDescribeCommand(flags), configSetCommand(flags), configDeleteCommand(flags))
	return cmd
}

func configDescribeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe GROUP [KEY]...", Short: "Show a group's effective configs and the source of each value", Args: cobra.MinimumNArgs(1),
		Long: "Show the configs that apply to a group, including inherited ones. The sources are:\n\n" +
			"  DYNAMIC_GROUP_CONFIG           Set on the group.\n" + configs.SourceHelp,
		Example: "  kvorum group config describe billing\n  kvorum group config describe workers share.auto.offset.reset -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				selected, err := selectConfigs(ctx, c, args[0], args[1:])
				if err != nil {
					return err
				}
				return configs.PrintEffective(cmd, &out, selected)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func selectConfigs(ctx context.Context, c *admin.Cluster, group string, keys []string) ([]cluster.BrokerConfig, error) {
	all, err := groups.Configs(ctx, c, group)
	if err != nil {
		return nil, err
	}
	return configs.Select(all, keys, config.ScopeGroup, "group")
}

func configSetCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "set GROUP KEY=VALUE...", Short: "Set group configs", Args: cobra.MinimumNArgs(2),
		Example: "  kvorum group config set billing consumer.session.timeout.ms=60000 --dry-run\n" +
			"  kvorum group config set workers share.auto.offset.reset=earliest",
		RunE: func(cmd *cobra.Command, args []string) error {
			values, err := cli.KeyValues(args[1:])
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				return alterConfigs(ctx, cmd, c, args[0], values, nil, dryRun)
			})
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func configDeleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete GROUP KEY...", Short: "Delete group configs, reverting to the brokers' defaults", Args: cobra.MinimumNArgs(2),
		Example: "  kvorum group config delete billing consumer.session.timeout.ms --dry-run\n  kvorum group config delete billing consumer.session.timeout.ms",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if _, err := selectConfigs(ctx, c, args[0], args[1:]); err != nil { // Brokers accept the deletion of a misspelled config.
					return err
				}
				return alterConfigs(ctx, cmd, c, args[0], nil, args[1:], dryRun)
			})
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func alterConfigs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, group string, set map[string]string, remove []string, dryRun bool) (err error) {
	if err := groups.AlterConfigs(ctx, c, group, set, remove, dryRun); err != nil {
		return configs.SuggestName(err, config.ScopeGroup, slices.Sorted(maps.Keys(set)))
	}
	var changes []cluster.ConfigChange
	if dryRun {
		if changes, err = groups.ConfigChanges(ctx, c, group, set, remove); err != nil {
			return err
		}
	}
	return configs.ReportChanges(cmd, dryRun, group, changes)
}
