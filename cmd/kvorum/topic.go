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
	cmd := &cobra.Command{Use: "topic", Short: "Create, list, describe, change and delete topics; write and read their records",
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
				return sayEach(cmd, dryRun, "create", "created", names, suggestKey(err, config.ScopeTopic, slices.Sorted(maps.Keys(values))))
			})
		},
	}
	cmd.Flags().IntVarP(&partitions, "partitions", "p", -1, "number of partitions; -1 is the cluster's default")
	cmd.Flags().IntVarP(&replicas, "replicas", "r", -1, "replicas of each partition; -1 is the cluster's default")
	cmd.Flags().StringArrayVarP(&configs, "topic-config", "c", nil, "KEY=VALUE of the topic; may be given more than once")
	addDryRun(cmd, &dryRun)
	return cmd
}

func topicList(flags *brokerFlags) *cobra.Command {
	var internal, regex bool
	var out output
	cmd := &cobra.Command{
		Use: "list [TOPIC]...", Short: "List topics", Long: "List shows all topics, or those that are named. " + patternHelp + ",\nunless --internal is given.",
		Example: "  kvorum topic list\n  kvorum topic list 'orders-*'\n  kvorum topic list --regex 'orders-[0-9]+'\n  kvorum topic list --internal -o json",
		RunE: func(cmd *cobra.Command, words []string) error {
			names, err := admin.ParseTopicNames(words, regex)
			if err != nil {
				return usageError(err.Error())
			}
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
				topics, err := t.List(ctx, internal || len(names) > 0)
				if err != nil {
					return err
				}
				if len(names) > 0 {
					topics, _ = names.Select(topics, internal) // a list may be empty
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
					return out.printOr(cmd, "no topic has such a name", topics, rows)
				}
				return out.print(cmd, topics, rows)
			})
		},
	}
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "list internal topics too")
	addRegex(cmd, &regex)
	out.add(cmd)
	return cmd
}

func topicDescribe(flags *brokerFlags) *cobra.Command {
	var regex bool
	var out output
	cmd := &cobra.Command{
		Use: "describe TOPIC...", Short: "Describe topics: their partitions, offsets, and the configs that were set", Args: cobra.MinimumNArgs(1),
		Long: "Describe shows where the replicas of each partition are, its first offset (START) and the one after its last\n" +
			"record (END), and the configs that were set for the topic. " + patternHelp + ".",
		Example: "  kvorum topic describe orders\n  kvorum topic describe orders payments -o json\n  kvorum topic describe 'orders-*'",
		RunE: func(cmd *cobra.Command, words []string) error {
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
				names, _, missing := meant(ctx, t, words, regex)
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
			rows = append(rows, []string{topic.Name, strconv.Itoa(int(p.ID)), known(int64(p.Leader)), ids(p.Replicas), ids(p.ISR), ids(p.Offline),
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
		Long: "Delete removes topics from the cluster. kvorum brokers retain the records for kvorum.topic.restore.window.ms, as\n" +
			"long as kvorum.topic.restore.min.free.percent of their disk is free. Apache Kafka brokers retain nothing. Before it\n" +
			"deletes, and with --dry-run, the command reports whether `kvorum topic restore` will be able to restore each topic.\n" +
			"--purge removes the records immediately, and cannot be undone. Set-aside records are not removed.\n\n" +
			patternHelp + ". What patterns\nhave found is shown first, and deleted when you say so, or at once with --yes.",
		Example: "  kvorum topic delete orders --dry-run\n  kvorum topic delete orders\n  kvorum topic delete customers --purge\n" +
			"  kvorum topic delete 'test-*' --yes",
		RunE: func(cmd *cobra.Command, words []string) error {
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
				names, several, missing := meant(ctx, t, words, regex)
				if len(names) == 0 {
					return missing
				}
				remove := t.DeleteForGood
				if !purge {
					remove = t.Delete
					reportRestorable(ctx, cmd, t, names)
				}
				if dryRun {
					// There is no validate-only deletion: what can be said is whether they exist.
					_, err := t.Describe(ctx, names)
					return errors.Join(sayEach(cmd, dryRun, "delete", "deleted", names, err), missing)
				}
				if several && !yes {
					if err := confirmDelete(ctx, cmd, t, names); err != nil {
						return err
					}
				}
				return errors.Join(sayEach(cmd, false, "delete", "deleted", names, remove(ctx, names)), missing)
			})
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "remove the records at once, for good")
	addRegex(cmd, &regex)
	addYes(cmd, &yes)
	addDryRun(cmd, &dryRun)
	return cmd
}

func topicAddPartitions(flags *brokerFlags) *cobra.Command {
	var total int32
	var dryRun bool
	cmd := &cobra.Command{
		Use: "add-partitions TOPIC", Short: "Raise a topic's number of partitions", Args: cobra.ExactArgs(1),
		Example: "  kvorum topic add-partitions orders --total 24 --dry-run\n  kvorum topic add-partitions orders --total 24",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
				if err := t.AddPartitions(ctx, names[0], total, dryRun); err != nil {
					return err
				}
				would := fmt.Sprintf("raise to %d partitions", total)
				if dryRun {
					topics, err := t.Describe(ctx, names)
					if err != nil {
						return err
					}
					would = fmt.Sprintf("raise from %d to %d partitions", len(topics[0].Partitions), total)
				}
				return say(cmd, dryRun, would, fmt.Sprintf("raised to %d partitions", total), names)
			})
		},
	}
	cmd.Flags().Int32Var(&total, "total", 0, "the number of partitions afterwards")
	must(cmd.MarkFlagRequired("total"))
	addDryRun(cmd, &dryRun)
	return cmd
}

func topicAlterConfig(flags *brokerFlags) *cobra.Command {
	var set, remove []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "alter-config TOPIC", Short: "Set or remove configs of a topic", Args: cobra.ExactArgs(1),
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
				return sayChanges(cmd, dryRun, names[0], changes)
			})
		},
	}
	cmd.Flags().StringArrayVarP(&set, "set", "s", nil, "KEY=VALUE to set; may be given more than once")
	cmd.Flags().StringArrayVarP(&remove, "delete", "d", nil, "KEY to remove, back to its default; may be given more than once")
	addDryRun(cmd, &dryRun)
	return cmd
}

// say tells what was done to each topic, or would be.
func say(cmd *cobra.Command, dryRun bool, would, did string, names []string) error {
	for _, name := range names {
		if dryRun {
			fmt.Fprintf(cmd.OutOrStdout(), "%s: would %s\n", name, would)
		} else {
			fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", name, did)
		}
	}
	return nil
}

// sayEach is say for those that did not fail, where err is what became of all of them. It
// returns err, which names the others.
func sayEach(cmd *cobra.Command, dryRun bool, would, did string, names []string, err error) error {
	var failed admin.Failures
	if err != nil && !errors.As(err, &failed) {
		return err
	}
	done := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return failed[name] != nil })
	return errors.Join(say(cmd, dryRun, would, did, done), err)
}

// keyValues reads KEY=VALUE flags.
func keyValues(items []string) (map[string]string, error) {
	values := map[string]string{}
	for _, item := range items {
		key, value, ok := strings.Cut(item, "=")
		if !ok || key == "" {
			return nil, usageError(fmt.Sprintf("%q is not KEY=VALUE", item))
		}
		values[key] = value
	}
	return values, nil
}
