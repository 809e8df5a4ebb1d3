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
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
	"kvorum/config"
)

// Command returns the `kvorum topic` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{Use: "topic", Short: "Manage topics, and produce and consume records",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	flags.Add(cmd)
	cmd.AddCommand(createCommand(&flags), listCommand(&flags), describeCommand(&flags), deleteCommand(&flags), addPartitionsCommand(&flags),
		alterConfigCommand(&flags), configCommand(&flags), trimCommand(&flags), analyzeCommand(&flags), cloneCommand(&flags),
		produceCommand(&flags), consumeCommand(&flags), deletedCommand(&flags), restoreCommand(&flags), adoptCommand(&flags), purgeCommand(&flags),
		retentionHoldCommand(&flags))
	return cmd
}

func createCommand(flags *connect.BrokerFlags) *cobra.Command {
	var partitions, replicas int
	var values []string
	var dryRun, ifNotExists bool
	cmd := &cobra.Command{
		Use:   "create TOPIC...",
		Short: "Create topics",
		Example: "  kvorum topic create orders\n" +
			"  kvorum topic create orders payments --partitions 12 --replicas 3 -c retention.ms=86400000\n" +
			"  kvorum topic create orders --partitions 12 --replication-factor 3 --if-not-exists --dry-run",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			values, err := cli.KeyValues(values)
			if err != nil {
				return err
			}
			warnOfUnusedLocalRetention(cmd.ErrOrStderr(), values, func() bool { return false })
			var selected []topics.NewTopic
			for _, name := range names {
				selected = append(selected, topics.NewTopic{Name: name, Partitions: partitions, ReplicationFactor: replicas, Configs: values})
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				err := topics.Create(ctx, c, selected, dryRun)
				if ifNotExists {
					names, err = output.SkipFailures(cmd, names, err, kerr.TopicAlreadyExists, "already exists")
				}
				return output.ReportEach(cmd, dryRun, "create", "created", names, configs.SuggestName(err, config.ScopeTopic, slices.Sorted(maps.Keys(values))))
			})
		},
	}
	cmd.Flags().IntVarP(&partitions, "partitions", "p", -1, "number of partitions; -1 uses the cluster's default")
	cmd.Flags().IntVarP(&replicas, "replicas", "r", -1, "replication factor (also --replication-factor); -1 uses the cluster's default")
	cmd.Flags().StringArrayVarP(&values, "topic-config", "c", nil, "topic config, as KEY=VALUE (repeatable)")
	cli.AddDryRun(cmd, &dryRun)
	cmd.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "skip topics that already exist, whatever their settings, instead of failing")
	output.AddResults(cmd)
	return cmd
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var internal, regex bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [TOPIC]...", Short: "List topics", Long: "List all topics, or the given topics.\n\n" + patternHelp + "\nUse --internal to include them.",
		Example: "  kvorum topic list\n  kvorum topic list 'orders-*'\n  kvorum topic list --regex 'orders-[0-9]+'\n  kvorum topic list --internal -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			names, err := parseNames(cmd, args, regex)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				topics, err := topics.List(ctx, c, internal || len(names) > 0)
				if err != nil {
					return err
				}
				if names.Patterns() {
					reportPatterns(cmd, args, regex, patterns.OfTopics(topics, internal), patterns.Warnings)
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
	return cli.Declare(cli.ReadOnly, cmd)
}

func describeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var regex, ifExists bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe TOPIC...", Short: "Show a topic's partitions, replicas, offsets and config overrides", Args: cobra.MinimumNArgs(1),
		Long: "Show the leader, replicas and ISR of each partition, its log start offset (START) and end offset\n" +
			"(END), and the topic's config overrides. `kvorum topic config describe` also shows inherited configs.\n\n" +
			"For a tiered topic, also show each leader's local size, remote size and upload lag, which is the size\n" +
			"and age of the closed segments that are not uploaded yet. Apache Kafka leaders report only offsets.\n\n" +
			"For a read-only mirror topic, also show its mirror. This needs DESCRIBE on the cluster.\n\n" + patternHelp,
		Example: "  kvorum topic describe orders\n  kvorum topic describe orders payments -o json\n  kvorum topic describe 'orders-*'",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				names, _, missing := expandExisting(ctx, cmd, c, args, regex, ifExists)
				if len(names) == 0 && missing == nil {
					return out.PrintTables(cmd, []topics.Topic{})
				} else if len(names) == 0 {
					return missing
				}
				selected, failed := describeAllowed(ctx, c, names)
				if len(selected) == 0 {
					return failed
				}
				topics.Offsets(ctx, c, selected)
				topics.Tiers(ctx, c, selected)
				tiers, tierErrors := tieringTables(selected)
				described, mirrored := withMirrors(selected, mirrors.ReadOnlyTopics(ctx, c))
				return errors.Join(out.PrintTables(cmd, described, partitionTable(selected), mirrored, tiers, tierErrors, configTable(selected)), missing, failed)
			})
		},
	}
	addRegex(cmd, &regex)
	addIfExists(cmd, &ifExists)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func partitionTable(topics []topics.Topic) [][]string {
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

func configTable(topics []topics.Topic) [][]string {
	rows := [][]string{{"TOPIC", "CONFIG", "VALUE"}}
	for _, topic := range topics {
		for _, key := range slices.Sorted(maps.Keys(topic.Configs)) {
			rows = append(rows, []string{topic.Name, key, topic.Configs[key]})
		}
	}
	return rows
}

func addPartitionsCommand(flags *connect.BrokerFlags) *cobra.Command {
	var total int32
	var dryRun, ifExists bool
	cmd := &cobra.Command{
		Use: "add-partitions TOPIC", Short: "Increase a topic's partition count", Args: cobra.ExactArgs(1),
		Long: "Increase a topic's partition count. This cannot be undone. Producers then send most keys to other\n" +
			"partitions, so the new records of a key can be consumed before its old records.",
		Example: "  kvorum topic add-partitions orders --total 24 --dry-run\n  kvorum topic add-partitions orders --total 24",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if names, err := skipMissing(ctx, cmd, c, names, ifExists); len(names) == 0 {
					return err
				}
				if cli.Prompts(cmd) { // Check the preconditions before asking.
					if err := topics.AddPartitions(ctx, c, names[0], total, true); err != nil {
						return err
					}
				}
				if err := cli.ConfirmOnCluster(ctx, cmd, c, fmt.Sprintf("Permanently increase topic %s to %d partitions", names[0], total)); err != nil {
					return err
				}
				if err := topics.AddPartitions(ctx, c, names[0], total, dryRun); err != nil {
					return err
				}
				would := fmt.Sprintf("increase to %d partitions", total)
				if dryRun && !output.Structured(cmd) {
					topics, err := topics.Describe(ctx, c, names)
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
	addIfExists(cmd, &ifExists)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}
