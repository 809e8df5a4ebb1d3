package group

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/advice"
	"kvorum/admin/groups"
	"kvorum/admin/offsets"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// resetFlags holds the flags of `kvorum group reset-offsets`, which have the same names and meanings as in kafka-consumer-groups.sh.
type resetFlags struct {
	group, file                 string
	datetime, duration          string
	topics                      []string
	offset, shift               int64
	earliest, latest, allTopics bool
	dryRun, execute             bool
	out                         output.Printer
}

func resetOffsetsCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f resetFlags
	cmd := &cobra.Command{
		Use: "reset-offsets GROUP", Short: "Reset a group's offsets with the flags of kafka-consumer-groups.sh", Args: cobra.MaximumNArgs(1),
		Long: "Reset the committed offsets of a group, like kafka-consumer-groups.sh --reset-offsets. The group must\n" +
			"have no members. Without --execute, the command only shows the new offsets.\n\n" +
			"Without --topic, it resets the partitions for which the group has committed offsets. A new offset\n" +
			"outside the log is moved to the start or end of the log.\n\n" +
			"For --to-current, --all-groups and --export, use `kvorum compat kafka-consumer-groups`.",
		Example: "  kvorum group reset-offsets billing --to-earliest\n" +
			"  kvorum group reset-offsets billing --to-earliest --execute\n" +
			"  kvorum group reset-offsets billing --topic orders:0,1 --shift-by -100 --execute\n" +
			"  kvorum group reset-offsets --group billing --all-topics --to-datetime 2026-01-31T12:00:00.000",
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 0) == (f.group == "") {
				return exit.UsageError("specify the group either as an argument or with --group")
			} else if len(args) > 0 {
				f.group = args[0]
			}
			wanted, err := topicPartitions(f.topics)
			if err != nil {
				return err
			}
			to, err := f.target(cmd)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c, wanted, to) })
		},
	}
	set := cmd.Flags()
	set.StringVar(&f.group, "group", "", "group to reset, instead of the argument")
	set.StringArrayVarP(&f.topics, "topic", "t", nil, "TOPIC or TOPIC:PARTITION,... to reset (repeatable)")
	set.BoolVar(&f.allTopics, "all-topics", false, "reset all partitions with committed offsets, which is the default")
	set.BoolVar(&f.earliest, "to-earliest", false, "reset to the log start offset")
	set.BoolVar(&f.latest, "to-latest", false, "reset to the end offset")
	set.Int64Var(&f.offset, "to-offset", 0, "reset to this offset")
	set.StringVar(&f.datetime, "to-datetime", "", "reset to the first record at or after a time, such as 2026-01-31T12:00:00.000 (UTC) or -1d")
	set.StringVar(&f.duration, "by-duration", "", "reset to the first record within a duration before now, as PnDTnHnMnS, such as PT1H30M")
	set.Int64Var(&f.shift, "shift-by", 0, "add this positive or negative number to the committed offsets")
	set.StringVar(&f.file, "from-file", "", "read the offsets from a CSV file of [GROUP,]TOPIC,PARTITION,OFFSET")
	set.BoolVar(&f.execute, "execute", false, "commit the new offsets")
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, nil)
	f.out.Add(cmd)
	targets := []string{"to-earliest", "to-latest", "to-offset", "to-datetime", "by-duration", "shift-by", "from-file"}
	cmd.MarkFlagsOneRequired(targets...)
	cmd.MarkFlagsMutuallyExclusive(targets...)
	cmd.MarkFlagsMutuallyExclusive("topic", "all-topics")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "execute")
	return cmd
}

// target converts the flags to a target. For --shift-by, the target only selects the partitions.
func (f *resetFlags) target(cmd *cobra.Command) (groups.SeekTo, error) {
	var position string
	switch given := cmd.Flags().Changed; {
	case given("from-file"):
		return fileTarget(cmd, f.file, f.group)
	case f.earliest || given("shift-by"):
		position = "start"
	case f.latest:
		position = "end"
	case given("to-offset"):
		position = strconv.FormatInt(max(f.offset, 0), 10)
	case given("to-datetime"):
		position = "@" + strings.TrimPrefix(f.datetime, "@") // The other commands require the prefix.
		if at, ok := ParseDatetime(f.datetime); ok {
			position = "@" + at.Format(time.RFC3339Nano)
		}
	case given("by-duration"):
		at, ok := TimeBefore(time.Now(), f.duration)
		if !ok {
			return groups.SeekTo{}, exit.UsageError(fmt.Sprintf("invalid --by-duration %q: use PnDTnHnMnS, such as PT1H30M", f.duration))
		}
		position = "@" + at.UTC().Format(time.RFC3339Nano)
	default:
		return groups.SeekTo{}, exit.UsageError("specify the new offsets, for example with --to-earliest")
	}
	at, err := offsets.ParsePosition(position, time.Now())
	if err != nil {
		return groups.SeekTo{}, exit.UsageError("--to-datetime: " + err.Error())
	}
	return groups.SeekTo{At: &at}, nil
}

func (f *resetFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, wanted map[string][]int32, to groups.SeekTo) error {
	plan, err := f.plan(ctx, c, wanted, to)
	shifts := cmd.Flags().Changed("shift-by")
	if err == nil && shifts {
		err = f.shiftPlan(plan)
	}
	if err == nil && (shifts || to.Listed != nil) {
		err = f.clampPlan(ctx, cmd, c, plan)
	}
	if err != nil {
		return err
	}
	if !f.execute && !f.dryRun {
		defer output.Fprintln(cmd.ErrOrStderr(), "note: add --execute to commit these offsets")
	}
	return commitPlan(ctx, cmd, c, &f.out, f.group, plan, !f.execute)
}

// plan returns the new offsets of the wanted partitions or, if none are wanted, of the partitions with committed offsets.
func (f *resetFlags) plan(ctx context.Context, c *admin.Cluster, wanted map[string][]int32, to groups.SeekTo) ([]groups.Seek, error) {
	plan, err := groups.PlanReset(ctx, c, f.group, slices.Sorted(maps.Keys(wanted)), to)
	if advised, ok := errors.AsType[advice.Advising](err); ok && advised.Advice().Step == advice.NameTopics {
		return nil, errors.New(err.Error() + " (--topic)") // The general advice names the flag of `kvorum group seek`.
	} else if err != nil {
		return nil, err
	}
	for _, topic := range slices.Sorted(maps.Keys(wanted)) {
		for _, p := range wanted[topic] {
			if !slices.ContainsFunc(plan, func(s groups.Seek) bool { return s.Topic == topic && s.Partition == p }) {
				return nil, fmt.Errorf("no new offset for %s: check that the partition exists with `kvorum partitions list %s`", output.PartitionName(topic, p), topic)
			}
		}
	}
	return slices.DeleteFunc(plan, func(s groups.Seek) bool {
		if len(wanted) == 0 {
			return s.Old < 0 && to.Listed == nil
		}
		return wanted[s.Topic] != nil && !slices.Contains(wanted[s.Topic], s.Partition)
	}), nil
}

// shiftPlan sets the new offsets to the shifted committed offsets.
func (f *resetFlags) shiftPlan(plan []groups.Seek) error {
	for i := range plan {
		s := &plan[i]
		if s.Old < 0 {
			return fmt.Errorf("cannot shift %s, for which group %s has no committed offset: select other partitions with --topic TOPIC:0,1,2",
				output.PartitionName(s.Topic, s.Partition), f.group)
		}
		s.New = s.Old + min(f.shift, math.MaxInt64-s.Old)
	}
	return nil
}

// clampPlan moves the new offsets that are outside the log to its start or end, as Apache Kafka does. A consumer would otherwise discard them and apply
// auto.offset.reset.
func (f *resetFlags) clampPlan(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, plan []groups.Seek) error {
	var topics []string
	for _, s := range plan {
		topics = append(topics, s.Topic)
	}
	topics = slices.Compact(topics) // The plan is sorted by topic.
	bounds := map[string][]int64{}  // the start and end offset of each partition
	for _, at := range []offsets.Position{offsets.StartOfPartition, offsets.EndOfPartition} {
		found, err := groups.PlanReset(ctx, c, f.group, topics, groups.SeekTo{At: &at})
		if err != nil {
			return err
		}
		for _, s := range found {
			name := output.PartitionName(s.Topic, s.Partition)
			bounds[name] = append(bounds[name], s.New)
		}
	}
	var moved []string
	for i, s := range plan {
		name := output.PartitionName(s.Topic, s.Partition)
		if len(bounds[name]) != 2 {
			return fmt.Errorf("the start and end offsets of %s are unknown: run the command again", name)
		}
		if plan[i].New = max(bounds[name][0], min(s.New, bounds[name][1])); plan[i].New != s.New {
			moved = append(moved, name)
		}
	}
	if len(moved) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "warning: the requested offset is outside the log of %s: using the nearest offset\n", output.AbbreviateList(moved))
	}
	return nil
}
