package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/config"
)

func topicCommand() *cobra.Command {
	var flags brokerFlags
	cmd := &cobra.Command{Use: "topic", Short: "Manage topics, and produce and consume records",
		Args: cobra.NoArgs, RunE: needSubcommand}
	flags.add(cmd)
	cmd.AddCommand(topicCreate(&flags), topicList(&flags), topicDescribe(&flags), topicDelete(&flags), topicAddPartitions(&flags), topicAlterConfig(&flags),
		topicTrim(&flags), topicAnalyze(&flags), topicClone(&flags),
		topicProduce(&flags), topicConsume(&flags), topicDeleted(&flags), topicRestore(&flags), topicPurge(&flags))
	return cmd
}

func topicCreate(flags *brokerFlags) *cobra.Command {
	var partitions, replicas int
	var configs []string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "create TOPIC...",
		Short: "Create topics",
		Example: "  kvorum topic create orders\n" +
			"  kvorum topic create orders payments --partitions 12 --replicas 3 -c retention.ms=86400000\n" +
			"  kvorum topic create orders --partitions 12 --dry-run",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			values, err := keyValues(configs)
			if err != nil {
				return err
			}
			var topics []admin.NewTopic
			for _, name := range names {
				topics = append(topics, admin.NewTopic{Name: name, Partitions: partitions, ReplicationFactor: replicas, Configs: values})
			}
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
				err := t.Create(ctx, topics, dryRun)
				return reportEach(cmd, dryRun, "create", "created", names, suggestKey(err, config.ScopeTopic, slices.Sorted(maps.Keys(values))))
			})
		},
	}
	cmd.Flags().IntVarP(&partitions, "partitions", "p", -1, "number of partitions; -1 uses the cluster's default")
	cmd.Flags().IntVarP(&replicas, "replicas", "r", -1, "replication factor; -1 uses the cluster's default")
	cmd.Flags().StringArrayVarP(&configs, "topic-config", "c", nil, "topic config, as KEY=VALUE (repeatable)")
	addDryRun(cmd, &dryRun)
	return cmd
}

func topicList(flags *brokerFlags) *cobra.Command {
	var internal, regex bool
	var out output
	cmd := &cobra.Command{
		Use: "list [TOPIC]...", Short: "List topics", Long: "List all topics, or the given topics.\n\n" + patternHelp + "\nUse --internal to include them.",
		Example: "  kvorum topic list\n  kvorum topic list 'orders-*'\n  kvorum topic list --regex 'orders-[0-9]+'\n  kvorum topic list --internal -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			names, err := admin.ParseTopicNames(args, regex)
			if err != nil {
				return usageError(err.Error())
			}
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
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
					return out.printOr(cmd, "no matching topics found", topics, rows)
				}
				return out.print(cmd, topics, rows)
			})
		},
	}
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "include internal topics")
	addRegex(cmd, &regex)
	out.add(cmd)
	return cmd
}

func topicDescribe(flags *brokerFlags) *cobra.Command {
	var regex bool
	var out output
	cmd := &cobra.Command{
		Use: "describe TOPIC...", Short: "Show a topic's partitions, replicas, offsets and config overrides", Args: cobra.MinimumNArgs(1),
		Long: "Show the leader, replicas and ISR of each partition, its log start offset (START) and end offset\n" +
			"(END), and the topic's config overrides.\n\n" + patternHelp,
		Example: "  kvorum topic describe orders\n  kvorum topic describe orders payments -o json\n  kvorum topic describe 'orders-*'",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
				names, _, missing := expandTopics(ctx, t, args, regex)
				if len(names) == 0 {
					return missing
				}
				topics, failed := t.Describe(ctx, names)
				if len(topics) == 0 {
					return failed
				}
				t.Offsets(ctx, topics)
				return errors.Join(out.tables(cmd, topics, partitionTable(topics), configTable(topics)), missing, failed)
			})
		},
	}
	addRegex(cmd, &regex)
	out.add(cmd)
	return cmd
}

func partitionTable(topics []admin.Topic) [][]string {
	rows := [][]string{{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR", "OFFLINE", "START", "END"}}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			rows = append(rows, []string{topic.Name, strconv.Itoa(int(p.ID)), numberOrDash(int64(p.Leader)), ids(p.Replicas), ids(p.ISR), ids(p.Offline),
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

func topicDelete(flags *brokerFlags) *cobra.Command {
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
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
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
					return errors.Join(reportEach(cmd, dryRun, "delete", "deleted", names, err), missing)
				}
				if several && !yes {
					if err := confirmDelete(ctx, cmd, t, names); err != nil {
						return err
					}
				}
				return errors.Join(reportEach(cmd, false, "delete", "deleted", names, remove(ctx, names)), missing)
			})
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "permanently remove the records immediately")
	addRegex(cmd, &regex)
	addYes(cmd, &yes)
	addDryRun(cmd, &dryRun)
	return cmd
}

func topicAddPartitions(flags *brokerFlags) *cobra.Command {
	var total int32
	var dryRun bool
	cmd := &cobra.Command{
		Use: "add-partitions TOPIC", Short: "Increase a topic's partition count", Args: cobra.ExactArgs(1),
		Example: "  kvorum topic add-partitions orders --total 24 --dry-run\n  kvorum topic add-partitions orders --total 24",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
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
				return reportResult(cmd, dryRun, would, fmt.Sprintf("increased to %d partitions", total), names)
			})
		},
	}
	cmd.Flags().Int32Var(&total, "total", 0, "new total number of partitions")
	must(cmd.MarkFlagRequired("total"))
	addDryRun(cmd, &dryRun)
	return cmd
}

func topicAlterConfig(flags *brokerFlags) *cobra.Command {
	var set, remove []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "alter-config TOPIC", Short: "Set or delete topic configs", Args: cobra.ExactArgs(1),
		Example: "  kvorum topic alter-config orders --set retention.ms=86400000 --delete segment.bytes --dry-run\n" +
			"  kvorum topic alter-config orders --set retention.ms=86400000 --delete segment.bytes",
		RunE: func(cmd *cobra.Command, names []string) error {
			values, err := keyValues(set)
			if err != nil {
				return err
			}
			if len(values)+len(remove) == 0 {
				return usageError("nothing to change: use --set KEY=VALUE or --delete KEY")
			}
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
				if err := setOnTopic(ctx, t, names[0], remove); err != nil {
					return err
				}
				if err := t.AlterConfigs(ctx, names[0], values, remove, dryRun); err != nil {
					return suggestKey(err, config.ScopeTopic, slices.Sorted(maps.Keys(values)))
				}
				var changes []admin.ConfigChange
				if dryRun {
					var err error
					if changes, err = t.ConfigChanges(ctx, names[0], values, remove); err != nil {
						return err
					}
				}
				return reportConfigChanges(cmd, dryRun, names[0], changes)
			})
		},
	}
	cmd.Flags().StringArrayVarP(&set, "set", "s", nil, "config to set, as KEY=VALUE (repeatable)")
	cmd.Flags().StringArrayVarP(&remove, "delete", "d", nil, "config to delete, which reverts it to its default (repeatable)")
	addDryRun(cmd, &dryRun)
	return cmd
}

// reportResult prints, for each name, what was done or, in a dry run, what would be done.
func reportResult(cmd *cobra.Command, dryRun bool, would, did string, names []string) error {
	for _, name := range names {
		if dryRun {
			fprintf(cmd.OutOrStdout(), "%s: would %s\n", name, would)
		} else {
			fprintf(cmd.OutOrStdout(), "%s: %s\n", name, did)
		}
	}
	return nil
}

// reportEach is like reportResult, but skips the names that failed according to err, the result of the whole operation. It returns err, which reports those
// names.
func reportEach(cmd *cobra.Command, dryRun bool, would, did string, names []string, err error) error {
	var failed admin.Failures
	if err != nil && !errors.As(err, &failed) {
		return err
	}
	done := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return failed[name] != nil })
	return errors.Join(reportResult(cmd, dryRun, would, did, done), err)
}

// keyValues parses KEY=VALUE arguments.
func keyValues(items []string) (map[string]string, error) {
	values := map[string]string{}
	for _, item := range items {
		key, value, ok := strings.Cut(item, "=")
		if !ok || key == "" {
			return nil, usageError(fmt.Sprintf("invalid argument %q: expected KEY=VALUE", item))
		}
		values[key] = value
	}
	return values, nil
}
