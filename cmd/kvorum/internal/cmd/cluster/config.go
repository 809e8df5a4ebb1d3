package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

// anyBroker is the broker ID that selects the cluster-wide default instead of one broker.
const anyBroker = -1

func configCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "View and change dynamic broker configs", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	cmd.AddCommand(configDescribeCommand(flags), configSetCommand(flags), configDeleteCommand(flags), configEditCommand(flags))
	return cmd
}

func addBroker(cmd *cobra.Command, broker *int32) {
	cmd.Flags().Int32Var(broker, "broker", anyBroker, "broker ID (default: the cluster-wide config for all brokers)")
}

func configDescribeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var broker int32
	var all bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe [KEY]...", Short: "Show broker configs with their source and default value",
		Long: "Show the dynamic configs that are set for all brokers or, with --broker, the configs of one broker.\n\n" +
			"A KEY is shown even if it has its default value. If it is not set for all brokers, the command shows\n" +
			"the value of the first broker. It warns if a broker has another value than the one shown.",
		Example: "  kvorum cluster config describe\n  kvorum cluster config describe num.partitions\n" +
			"  kvorum cluster config describe --broker 1\n  kvorum cluster config describe --broker 1 --all -o json",
		RunE: func(cmd *cobra.Command, keys []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				described, err := describeConfigs(ctx, cmd, c, broker, keys)
				if err != nil {
					return err
				}
				shown := []cluster.BrokerConfig{}
				rows := [][]string{{"KEY", "VALUE", "SOURCE", "DEFAULT"}}
				for _, f := range described {
					if !all && len(keys) == 0 && f.Source == "DEFAULT_CONFIG" {
						continue
					}
					shown = append(shown, f)
					rows = append(rows, []string{f.Key, configs.DisplayValue(f), f.Source, output.OrDash(f.Default)})
				}
				return out.Print(cmd, shown, rows)
			})
		},
	}
	addBroker(cmd, &broker)
	cmd.Flags().BoolVar(&all, "all", false, "include configs that have their default value")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func configSetCommand(flags *connect.BrokerFlags) *cobra.Command {
	var broker int32
	var dryRun, anyKey bool
	cmd := &cobra.Command{
		Use: "set KEY=VALUE...", Short: "Set dynamic configs for one broker or the whole cluster", Args: cobra.MinimumNArgs(1),
		Long: "Set dynamic configs for one broker or the whole cluster. The values are stored in the cluster\n" +
			"metadata and take effect immediately, without a restart.\n\n" +
			"A config that no broker recognizes would have no effect, so it is rejected unless you use --any-key.\n\n" + retentionHelp,
		Example: "  kvorum cluster config set log.retention.ms=86400000 --dry-run\n  kvorum cluster config set log.cleaner.threads=2 --broker 1",
		RunE: func(cmd *cobra.Command, items []string) error {
			values, err := cli.KeyValues(items)
			if err != nil {
				return err
			}
			return alterBrokers(cmd, flags, broker, values, nil, dryRun, anyKey)
		},
	}
	addBroker(cmd, &broker)
	cmd.Flags().BoolVar(&anyKey, "any-key", false, "allow configs that no broker recognizes, such as plugin configs")
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

func configDeleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var broker int32
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete KEY...", Short: "Delete dynamic configs, reverting to the values in server.properties", Args: cobra.MinimumNArgs(1),
		Long:    "Delete dynamic configs, reverting to the values in server.properties.\n\n" + retentionHelp,
		Example: "  kvorum cluster config delete log.retention.ms\n  kvorum cluster config delete log.cleaner.threads --broker 1 --dry-run",
		RunE: func(cmd *cobra.Command, keys []string) error {
			return alterBrokers(cmd, flags, broker, nil, keys, dryRun, false)
		},
	}
	addBroker(cmd, &broker)
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

func alterBrokers(cmd *cobra.Command, flags *connect.BrokerFlags, broker int32, set map[string]string, remove []string, dryRun, anyKey bool) error {
	a := alteration{broker: broker, set: set, remove: remove, anyKey: anyKey}
	return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		if err := a.confirm(ctx, cmd, c); err != nil {
			return err
		}
		var changes []cluster.ConfigChange
		var err error
		if dryRun {
			changes, err = a.check(ctx, c)
		} else if err = a.checkNames(ctx, c); err == nil {
			err = a.do(ctx, c, false)
		}
		if err != nil {
			return err
		}
		return configs.ReportChanges(cmd, dryRun, brokerName(broker), changes)
	})
}

func brokerName(broker int32) string {
	if broker < 0 {
		return "all brokers"
	}
	return fmt.Sprintf("broker %d", broker)
}

// alteration is a change to the configs of one broker, or to the cluster-wide defaults.
type alteration struct {
	broker int32
	set    map[string]string
	remove []string
	anyKey bool // allow configs that no broker recognizes
}

func (a *alteration) checkNames(ctx context.Context, c *admin.Cluster) error {
	if a.anyKey {
		return nil
	}
	return configs.CheckBrokerNames(ctx, c, a.broker, slices.Sorted(maps.Keys(a.set)), a.remove)
}

// check validates the alteration and returns the changes that do would make.
func (a *alteration) check(ctx context.Context, c *admin.Cluster) ([]cluster.ConfigChange, error) {
	if err := a.checkNames(ctx, c); err != nil {
		return nil, err
	}
	if err := a.do(ctx, c, true); err != nil {
		return nil, err
	}
	return cluster.BrokerConfigChanges(ctx, c, a.broker, a.set, a.remove)
}

// retentionDefaults are the dynamic broker configs that determine when the records of a topic without overrides are deleted.
var retentionDefaults = []string{
	"log.retention.ms", "log.retention.bytes", "log.cleanup.policy", "log.cleaner.min.compaction.lag.ms", "log.cleaner.delete.retention.ms",
}

const retentionHelp = "A change of the default retention or cleanup policy can permanently delete records of every topic that\n" +
	"does not override it. On a terminal, the command asks for confirmation first."

// confirm asks for confirmation on a terminal if the alteration changes one of retentionDefaults. It does not compare the old and new limits, because
// each broker can have its own.
func (a *alteration) confirm(ctx context.Context, cmd *cobra.Command, c *admin.Cluster) error {
	keys := slices.AppendSeq(slices.Clone(a.remove), maps.Keys(a.set))
	if !cli.Prompts(cmd) || !slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(retentionDefaults, key) }) {
		return nil
	}
	changes, err := a.check(ctx, c)
	if err != nil {
		return err
	}
	return cli.ConfirmPlan(ctx, cmd, c, configs.ChangeTable(changes),
		"Change the default retention of "+brokerName(a.broker)+", which can permanently delete records,")
}

func (a *alteration) do(ctx context.Context, c *admin.Cluster, dryRun bool) error {
	return configs.WithStaticHint(cluster.AlterBrokerConfigs(ctx, c, a.broker, a.set, a.remove, dryRun), slices.Sorted(maps.Keys(a.set)))
}
