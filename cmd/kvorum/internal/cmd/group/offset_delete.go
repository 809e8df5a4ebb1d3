package group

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
	"kvorum/admin/failure"
	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
)

// offsetDeleteCommand creates `kvorum group offset-delete`, which has the same name and flags as in rpk.
func offsetDeleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var topics []string
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "offset-delete GROUP", Short: "Delete a group's committed offsets for topics", Args: cobra.ExactArgs(1),
		Long: "Delete a group's committed offsets for topics that it no longer consumes, so that their lag is no\n" +
			"longer reported. If the group consumes such a topic again, it starts according to auto.offset.reset.\n\n" +
			"A topic can be followed by partitions, as in orders:0,1. It can also be a pattern, such as\n" +
			"'orders-*', which matches the topics for which the group has committed offsets.",
		Example: "  kvorum group offset-delete billing --topic orders --dry-run\n" +
			"  kvorum group offset-delete billing --topic orders:0,1 --topic 'test-*'",
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted, err := topicPartitions(topics)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				plan, missing := groups.PlanDeleteOffsets(ctx, c, args[0], wanted)
				if missing != nil {
					in := patterns.Input{Name: "--topic", Syntax: patterns.Glob, Among: patterns.Topics(ctx, c, false), Detail: patterns.SyntaxOnly}
					in.Report(cmd, slices.Sorted(maps.Keys(wanted))...)
				}
				if len(plan) == 0 {
					return missing
				}
				if err := cli.ConfirmPlan(ctx, cmd, c, deletionTable(plan, "TO DELETE"), "Delete these committed offsets of group "+args[0]); err != nil {
					return err
				}
				var failed error
				deleted := "WOULD DELETE"
				if !dryRun {
					deleted = "DELETED"
					failed = groups.DeleteOffsets(ctx, c, args[0], plan)
					rejected := failure.Failures{}
					if failed != nil && !errors.As(failed, &rejected) {
						return failed
					}
					plan = slices.DeleteFunc(plan, func(s groups.Seek) bool { return rejected[output.PartitionName(s.Topic, s.Partition)] != nil })
				}
				return errors.Join(out.PrintTables(cmd, plan, deletionTable(plan, deleted)), missing, failed)
			})
		},
	}
	cmd.Flags().StringArrayVarP(&topics, "topic", "t", nil, "TOPIC or TOPIC:PARTITION,... (repeatable)")
	cli.Must(cmd.MarkFlagRequired("topic"))
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	cli.AddYes(cmd, nil)
	return cmd
}

func deletionTable(plan []groups.Seek, heading string) [][]string {
	rows := [][]string{{"TOPIC", "PARTITION", heading}}
	for _, s := range plan {
		rows = append(rows, []string{s.Topic, strconv.Itoa(int(s.Partition)), output.NumberOrDash(s.Old)})
	}
	return rows
}

// topicPartitions parses TOPIC and TOPIC:PARTITION,... arguments. A nil slice means all partitions of the topic.
func topicPartitions(args []string) (map[string][]int32, error) {
	found := map[string][]int32{}
	for _, arg := range args {
		topic, list, some := strings.Cut(arg, ":")
		before, named := found[topic]
		if topic == "" {
			return nil, exit.UsageError(fmt.Sprintf("invalid --topic %q: the topic name is empty", arg))
		}
		if !some || named && before == nil {
			found[topic] = nil
			continue
		}
		for text := range strings.SplitSeq(list, ",") {
			p, err := strconv.ParseUint(text, 10, 31)
			if err != nil {
				return nil, exit.UsageError(fmt.Sprintf("invalid --topic %q: %q is not a partition number", arg, text))
			}
			found[topic] = append(found[topic], int32(p))
		}
	}
	return found, nil
}
