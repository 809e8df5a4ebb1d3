// Package topic implements `kvorum topic`, which manages topics, and produces and consumes records.
package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

// Command returns the `kvorum topic` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{Use: "topic", Short: "Manage topics, and produce and consume records",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	flags.Add(cmd)
	cmd.AddCommand(createCommand(&flags), listCommand(&flags), describeCommand(&flags), deleteCommand(&flags), addPartitionsCommand(&flags),
		alterConfigCommand(&flags),
		trimCommand(&flags), analyzeCommand(&flags), cloneCommand(&flags),
		produceCommand(&flags), consumeCommand(&flags), deletedCommand(&flags), restoreCommand(&flags), purgeCommand(&flags))
	return cmd
}

func createCommand(flags *connect.BrokerFlags) *cobra.Command {
	var partitions, replicas int
	var values []string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "create TOPIC...",
		Short: "Create topics",
		Example: "  kvorum topic create orders\n" +
			"  kvorum topic create orders payments --partitions 12 --replicas 3 -c retention.ms=86400000\n" +
			"  kvorum topic create orders --partitions 12 --dry-run",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			values, err := cli.KeyValues(values)
			if err != nil {
				return err
			}
			warnOfUnusedLocalRetention(cmd.ErrOrStderr(), values, func() bool { return false })
			var topics []admin.NewTopic
			for _, name := range names {
				topics = append(topics, admin.NewTopic{Name: name, Partitions: partitions, ReplicationFactor: replicas, Configs: values})
			}
			return flags.WithTopics(cmd, func(ctx context.Context, t *admin.Topics) error {
				err := t.Create(ctx, topics, dryRun)
				return output.ReportEach(cmd, dryRun, "create", "created", names, configs.SuggestName(err, config.ScopeTopic, slices.Sorted(maps.Keys(values))))
			})
		},
	}
	cmd.Flags().IntVarP(&partitions, "partitions", "p", -1, "number of partitions; -1 uses the cluster's default")
	cmd.Flags().IntVarP(&replicas, "replicas", "r", -1, "replication factor; -1 uses the cluster's default")
	cmd.Flags().StringArrayVarP(&values, "topic-config", "c", nil, "topic config, as KEY=VALUE (repeatable)")
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var internal, regex bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [TOPIC]...", Short: "List topics", Long: "List all topics, or the given topics.\n\n" + patternHelp + "\nUse --internal to include them.",
		Example: "  kvorum topic list\n  kvorum topic list 'orders-*'\n  kvorum topic list --regex 'orders-[0-9]+'\n  kvorum topic list --internal -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			names, err := admin.ParseTopicNames(args, regex)
			if err != nil {
				return exit.UsageError(err.Error())
			}
			return flags.WithTopics(cmd, func(ctx context.Context, t *admin.Topics) error {
				topics, err := t.List(ctx, internal || len(names) > 0)
				if err != nil {
					return err
				}
				if len(names) > 0 {
					topics, _ = names.Select(topics, internal) // no match is not an error for a list
				}
				rows := [][]string{{"NAME", "PARTITIONS", "REPLICAS"}}
				for _, topic := range topics {
					replicas := "-"
					if len(topic.Partitions) > 0 {
						replicas = strconv.Itoa(len(topic.Partitions[0].Replicas))
					}
					rows = append(rows, []string{topic.Name, strconv.Itoa(len(topic.Partitions)), replicas})
				}
				if len(names) > 0 {
					return out.PrintOr(cmd, "no matching topics found", topics, rows)
				}
				return out.Print(cmd, topics, rows)
			})
		},
	}
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "include internal topics")
	addRegex(cmd, &regex)
	out.Add(cmd)
	return cmd
}

func describeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var regex bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe TOPIC...", Short: "Show a topic's partitions, replicas, offsets and config overrides", Args: cobra.MinimumNArgs(1),
		Long: "Show the leader, replicas and ISR of each partition, its log start offset (START) and end offset\n" +
			"(END), and the topic's config overrides.\n\n" +
			"For a tiered topic, also show each leader's local size, remote size and upload lag, which is the size\n" +
			"and age of the closed segments that are not uploaded yet. Apache Kafka leaders report only offsets.\n\n" + patternHelp,
		Example: "  kvorum topic describe orders\n  kvorum topic describe orders payments -o json\n  kvorum topic describe 'orders-*'",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithTopics(cmd, func(ctx context.Context, t *admin.Topics) error {
				names, _, missing := expandTopics(ctx, t, args, regex)
				if len(names) == 0 {
					return missing
				}
				topics, failed := t.Describe(ctx, names)
				if len(topics) == 0 {
					return failed
				}
				t.Offsets(ctx, topics)
				t.Tiers(ctx, topics)
				tiers, tierErrors := tieringTables(topics)
				return errors.Join(out.PrintTables(cmd, topics, partitionTable(topics), tiers, tierErrors, configTable(topics)), missing, failed)
			})
		},
	}
	addRegex(cmd, &regex)
	out.Add(cmd)
	return cmd
}

func partitionTable(topics []admin.Topic) [][]string {
	rows := [][]string{{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR", "OFFLINE", "START", "END"}}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			rows = append(rows, []string{topic.Name, strconv.Itoa(int(p.ID)), output.NumberOrDash(int64(p.Leader)), output.IDs(p.Replicas), output.IDs(p.ISR),
				output.IDs(p.Offline),
				offset(p.Start), offset(p.End)})
		}
	}
	return rows
}

func configTable(topics []admin.Topic) [][]string {
	rows := [][]string{{"TOPIC", "CONFIG", "VALUE"}}
	for _, topic := range topics {
		for _, key := range slices.Sorted(maps.Keys(topic.Configs)) {
			rows = append(rows, []string{topic.Name, key, topic.Configs[key]})
		}
	}
	return rows
}

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun, purge, regex, yes bool
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics and all their records", Args: cobra.MinimumNArgs(1),
		Long: "Delete topics. kvorum brokers retain the records for kvorum.topic.restore.window.ms, as long as\n" +
			"kvorum.topic.restore.min.free.percent of their disk is free. Apache Kafka brokers retain nothing.\n" +
			"Before deleting, and with --dry-run, the command reports whether `kvorum topic restore` will be able\n" +
			"to restore each topic.\n\n" +
			"--purge removes the records immediately and cannot be undone. Set-aside records are not removed.\n\n" +
			patternHelp + "\nWith a pattern, the command lists the matching topics and asks for confirmation, unless you use --yes.",
		Example: "  kvorum topic delete orders --dry-run\n  kvorum topic delete orders\n  kvorum topic delete customers --purge\n" +
			"  kvorum topic delete 'test-*' --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithTopics(cmd, func(ctx context.Context, t *admin.Topics) error {
				names, several, missing := expandTopics(ctx, t, args, regex)
				if len(names) == 0 {
					return missing
				}
				remove := t.DeleteForGood
				if !purge {
					remove = t.Delete
					reportRestorable(ctx, cmd, t, names)
				}
				if dryRun {
					// DeleteTopics has no validate-only mode, so a dry run can only check that the topics exist.
					_, err := t.Describe(ctx, names)
					return errors.Join(output.ReportEach(cmd, dryRun, "delete", "deleted", names, err), missing)
				}
				if several && !yes {
					if err := confirmDelete(ctx, cmd, t, names); err != nil {
						return err
					}
				}
				return errors.Join(output.ReportEach(cmd, false, "delete", "deleted", names, remove(ctx, names)), missing)
			})
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "permanently remove the records immediately")
	addRegex(cmd, &regex)
	cli.AddYes(cmd, &yes)
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func addPartitionsCommand(flags *connect.BrokerFlags) *cobra.Command {
	var total int32
	var dryRun bool
	cmd := &cobra.Command{
		Use: "add-partitions TOPIC", Short: "Increase a topic's partition count", Args: cobra.ExactArgs(1),
		Example: "  kvorum topic add-partitions orders --total 24 --dry-run\n  kvorum topic add-partitions orders --total 24",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithTopics(cmd, func(ctx context.Context, t *admin.Topics) error {
				if err := t.AddPartitions(ctx, names[0], total, dryRun); err != nil {
					return err
				}
				would := fmt.Sprintf("increase to %d partitions", total)
				if dryRun {
					topics, err := t.Describe(ctx, names)
					if err != nil {
						return err
					}
					would = fmt.Sprintf("increase from %d to %d partitions", len(topics[0].Partitions), total)
				}
				return output.ReportResult(cmd, dryRun, would, fmt.Sprintf("increased to %d partitions", total), names)
			})
		},
	}
	cmd.Flags().Int32Var(&total, "total", 0, "new total number of partitions")
	cli.Must(cmd.MarkFlagRequired("total"))
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func alterConfigCommand(flags *connect.BrokerFlags) *cobra.Command {
	var set, remove []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "alter-config TOPIC", Short: "Set or delete topic configs", Args: cobra.ExactArgs(1),
		Example: "  kvorum topic alter-config orders --set retention.ms=86400000 --delete segment.bytes --dry-run\n" +
			"  kvorum topic alter-config orders --set retention.ms=86400000 --delete segment.bytes",
		RunE: func(cmd *cobra.Command, names []string) error {
			values, err := cli.KeyValues(set)
			if err != nil {
				return err
			}
			if len(values)+len(remove) == 0 {
				return exit.UsageError("nothing to change: use --set KEY=VALUE or --delete KEY")
			}
			return flags.WithTopics(cmd, func(ctx context.Context, t *admin.Topics) error {
				if err := configs.CheckDeletable(ctx, t, names[0], remove); err != nil {
					return err
				}
				discarded := discardedByDisabling(ctx, t, names[0], values)
				if err := t.AlterConfigs(ctx, names[0], values, remove, dryRun); err != nil {
					return configs.SuggestName(err, config.ScopeTopic, slices.Sorted(maps.Keys(values)))
				}
				for _, offsets := range discarded {
					output.Fprintf(cmd.ErrOrStderr(), "warning: disabling tiered storage permanently deletes %s\n", offsets)
				}
				warnOfUnusedLocalRetention(cmd.ErrOrStderr(), values, func() bool { return remainsTiered(ctx, t, names[0], remove) })
				var changes []admin.ConfigChange
				if dryRun {
					var err error
					if changes, err = t.ConfigChanges(ctx, names[0], values, remove); err != nil {
						return err
					}
				}
				return configs.ReportChanges(cmd, dryRun, names[0], changes)
			})
		},
	}
	cmd.Flags().StringArrayVarP(&set, "set", "s", nil, "config to set, as KEY=VALUE (repeatable)")
	cmd.Flags().StringArrayVarP(&remove, "delete", "d", nil, "config to delete, which reverts it to its default (repeatable)")
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}
