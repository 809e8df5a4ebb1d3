package topic

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/declared"
	"kvorum/admin/reconcile"
	"kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

func configCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "View and change a topic's configs", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	cmd.AddCommand(configDescribeCommand(flags), configSetCommand(flags), configDeleteCommand(flags))
	return cmd
}

func configDescribeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe TOPIC [KEY]...", Short: "Show a topic's effective configs and the source of each value", Args: cobra.MinimumNArgs(1),
		Long: "Show the configs that apply to a topic, including inherited ones. The sources are:\n\n" +
			"  DYNAMIC_TOPIC_CONFIG           Set on the topic.\n" + configs.SourceHelp,
		Example: "  kvorum topic config describe orders\n  kvorum topic config describe orders retention.ms cleanup.policy -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if _, err := topics.Metadata(ctx, c, args[0]); err != nil {
					return err
				}
				all, err := topics.Configs(ctx, c, args[0])
				if err != nil {
					return err
				}
				selected, err := configs.Select(all, args[1:], config.ScopeTopic, "topic")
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

// lossHelp describes the config changes that ask for confirmation.
const lossHelp = "Lowering a retention limit, enabling a cleanup policy or disabling tiered storage permanently deletes\n" +
	"records. On a terminal, the command asks for confirmation first."

func configSetCommand(flags *connect.BrokerFlags) *cobra.Command {
	var a alteration
	return a.add(&cobra.Command{
		Use: "set TOPIC KEY=VALUE...", Short: "Set topic configs", Long: "Set topic configs.\n\n" + lossHelp, Args: cobra.MinimumNArgs(2),
		Example: "  kvorum topic config set orders retention.ms=86400000 --dry-run\n  kvorum topic config set orders retention.ms=86400000",
		RunE:    func(cmd *cobra.Command, args []string) error { return a.run(cmd, flags, args[0], args[1:], nil) },
	})
}

func configDeleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var a alteration
	return a.add(&cobra.Command{
		Use: "delete TOPIC KEY...", Short: "Delete topic configs, reverting to the brokers' defaults", Args: cobra.MinimumNArgs(2),
		Long:    "Delete topic configs, reverting to the brokers' defaults.\n\n" + lossHelp,
		Example: "  kvorum topic config delete orders retention.ms --dry-run\n  kvorum topic config delete orders retention.ms",
		RunE:    func(cmd *cobra.Command, args []string) error { return a.run(cmd, flags, args[0], nil, args[1:]) },
	})
}

func alterConfigCommand(flags *connect.BrokerFlags) *cobra.Command {
	var set, remove []string
	var a alteration
	cmd := &cobra.Command{
		Use: "alter-config TOPIC", Short: "Set or delete topic configs", Args: cobra.ExactArgs(1),
		Long: "Set and delete topic configs in one atomic change.\n\n" + lossHelp,
		Example: "  kvorum topic alter-config orders --set retention.ms=86400000 --delete segment.bytes --dry-run\n" +
			"  kvorum topic alter-config orders --set retention.ms=86400000 --delete segment.bytes",
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(set)+len(remove) == 0 {
				return exit.UsageError("nothing to change: use --set KEY=VALUE or --delete KEY")
			}
			return a.run(cmd, flags, names[0], set, remove)
		},
	}
	cmd.Flags().StringArrayVarP(&set, "set", "s", nil, "config to set, as KEY=VALUE (repeatable)")
	cmd.Flags().StringArrayVarP(&remove, "delete", "d", nil, "config to delete, which reverts it to its default (repeatable)")
	return a.add(cmd)
}

// alteration holds the flags that the commands that change topic configs share.
type alteration struct{ dryRun, ifExists bool }

func (a *alteration) add(cmd *cobra.Command) *cobra.Command {
	addIfExists(cmd, &a.ifExists)
	cli.AddDryRun(cmd, &a.dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

func (a *alteration) run(cmd *cobra.Command, flags *connect.BrokerFlags, name string, set, remove []string) error {
	values, err := cli.KeyValues(set)
	if err != nil {
		return err
	}
	return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		if names, err := skipMissing(ctx, cmd, c, []string{name}, a.ifExists); len(names) == 0 {
			return err
		}
		if err := configs.CheckDeletable(ctx, c, name, remove); err != nil {
			return err
		}
		alter := func(dryRun bool) error {
			return configs.SuggestName(topics.AlterConfigs(ctx, c, name, values, remove, dryRun), config.ScopeTopic, slices.Sorted(maps.Keys(values)))
		}
		discarded, disables := discardedByDisabling(ctx, c, name, values, remove)
		var losses []string
		if a.dryRun || cli.Prompts(cmd) {
			losses = retentionLosses(ctx, c, name, values, remove)
		}
		if disables || len(losses) > 0 || a.dryRun {
			if err := alter(true); err != nil {
				return err
			}
		}
		for _, offsets := range discarded {
			output.Fprintf(cmd.ErrOrStderr(), "warning: disabling tiered storage permanently deletes %s\n", offsets)
		}
		for _, loss := range losses {
			output.Fprintln(cmd.ErrOrStderr(), "warning:", loss)
		}
		switch {
		case disables:
			err = cli.ConfirmOnCluster(ctx, cmd, c, "Disable tiered storage and delete the remote segments of topic "+name)
		case len(losses) > 0:
			err = cli.ConfirmOnCluster(ctx, cmd, c, "Change these configs, which can permanently delete records of topic "+name+",")
		}
		if err != nil {
			return err
		}
		var changes []cluster.ConfigChange
		if a.dryRun {
			changes, err = topics.ConfigChanges(ctx, c, name, values, remove)
		} else {
			err = alter(false)
		}
		if err != nil {
			return err
		}
		warnOfUnusedLocalRetention(cmd.ErrOrStderr(), values, func() bool { return remainsTiered(ctx, c, name, remove) })
		return configs.ReportChanges(cmd, a.dryRun, name, changes)
	})
}

// retentionLosses explains how a change of the retention configs deletes records. It uses the plan of `kvorum apply`, so that both commands agree.
func retentionLosses(ctx context.Context, c *admin.Cluster, name string, values map[string]string, remove []string) []string {
	changed := map[string]*string{}
	for _, key := range declared.RetentionConfigs() {
		if value, set := values[key]; set {
			changed[key] = &value
		} else if slices.Contains(remove, key) {
			changed[key] = nil
		}
	}
	if len(changed) == 0 {
		return nil
	}
	plan, err := reconcile.Plan(ctx, c, &declared.Desired{Topics: []declared.Topic{{Name: name, Configs: changed}}}, false)
	switch {
	case err != nil:
		return []string{"the change may delete records, because the current retention configs could not be read: " + err.Error()}
	case len(plan.Topics) == 0:
		return nil
	}
	return plan.Topics[0].DataLoss
}
