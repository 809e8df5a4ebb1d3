package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/groups"
	"kvorum/admin/kafkatools"
	"kvorum/admin/offsets"
	"kvorum/cmd/kvorum/internal/cmd/group"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/printable"
)

// offsetsReset holds the options of --reset-offsets and --delete-offsets in kafka-consumer-groups.sh (OffsetsUtils).
type offsetsReset struct {
	reset, remove                      bool
	topics                             []string
	allTopics, dryRun, execute, export bool
	toEarliest, toLatest, toCurrent    bool
	toOffset, shiftBy                  int64
	toDatetime, byDuration, fromFile   string
}

// resetScenarios lists the options that select the new offsets.
var resetScenarios = []string{"to-earliest", "to-latest", "to-current", "to-offset", "shift-by", "to-datetime", "by-duration", "from-file"}

func (r *offsetsReset) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVar(&r.topics, "topic", nil, "TOPIC or TOPIC:PARTITION,PARTITION (repeatable)")
	f.BoolVar(&r.allTopics, "all-topics", false, "all topics for which the group has committed offsets")
	r.addScenarios(cmd)
	cmd.MarkFlagsMutuallyExclusive("topic", "all-topics")
}

// addScenarios adds the options that select the new offsets and whether to commit them.
func (r *offsetsReset) addScenarios(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&r.dryRun, "dry-run", false, "show the new offsets without committing them")
	f.BoolVar(&r.execute, "execute", false, "commit the new offsets")
	f.BoolVar(&r.export, "export", false, "print the new offsets as CSV for --from-file")
	f.BoolVar(&r.toEarliest, "to-earliest", false, "reset to the earliest offset")
	f.BoolVar(&r.toLatest, "to-latest", false, "reset to the latest offset")
	f.BoolVar(&r.toCurrent, "to-current", false, "reset to the current committed offset")
	f.Int64Var(&r.toOffset, "to-offset", 0, "reset to this offset")
	f.Int64Var(&r.shiftBy, "shift-by", 0, "shift offsets by this many records; negative values rewind")
	f.StringVar(&r.toDatetime, "to-datetime", "", "reset to the first record at or after this time (YYYY-MM-DDThh:mm:ss.sss)")
	f.StringVar(&r.byDuration, "by-duration", "", "reset to the first record within this duration before now (PnDTnHnMnS)")
	f.StringVar(&r.fromFile, "from-file", "", "reset to the offsets in a CSV file of TOPIC,PARTITION,OFFSET, or GROUP,TOPIC,PARTITION,OFFSET for several groups")
	cmd.MarkFlagsMutuallyExclusive(resetScenarios...)
	cmd.MarkFlagsMutuallyExclusive("dry-run", "execute")
}

// runReset prints the new offsets of the groups, and commits them with --execute. Like the Apache Kafka tool, it prints an error such as a missing
// topic and exits with status 0.
func (t *groupsTool) runReset(ctx context.Context, cmd *cobra.Command) error {
	if !slices.ContainsFunc(resetScenarios, cmd.Flags().Changed) {
		return exit.UsageError("--reset-offsets wants one of --" + strings.Join(resetScenarios, ", --"))
	}
	if !t.reset.allTopics && len(t.reset.topics) == 0 && t.reset.fromFile == "" {
		return exit.UsageError("One of the reset scopes should be defined: --all-topics, --topic.")
	}
	if !t.reset.dryRun && !t.reset.execute {
		output.Fprintln(cmd.ErrOrStderr(), "WARN: No action will be performed as the --execute option is missing.")
	}
	var rows [][]string
	for _, group := range slices.Sorted(slices.Values(t.groups)) {
		offsets, err := t.resetGroup(ctx, cmd, group)
		if err != nil {
			output.Fprintf(t.Out, "\nError: Executing consumer group command failed due to %s\n", java.Message(err, nil))
			output.Fprintln(cmd.ErrOrStderr(), java.Exception(err, nil))
			return nil
		}
		rows = append(rows, newOffsetRows(group, offsets)...)
	}
	return t.printNewOffsets(rows)
}

func newOffsetRows(group string, plan []groups.Seek) (rows [][]string) {
	for _, s := range plan {
		rows = append(rows, []string{group, s.Topic, strconv.Itoa(int(s.Partition)), output.Decimal(s.New)})
	}
	return rows
}

// printNewOffsets prints the new offsets as a table or, with --export, as CSV for --from-file.
func (t *groupsTool) printNewOffsets(rows [][]string) error {
	if !t.reset.export {
		output.Fprintln(t.Out)
		return output.WriteTable(t.Out, append([][]string{{"GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"}}, rows...))
	}
	for _, row := range rows {
		line := strings.Join(row[1:], ",")
		if len(t.groups) != 1 {
			line = csvField(row[0]) + "," + line
		}
		if output.IsTerminal(t.Out) { // In a file, an escaped group ID would name another group.
			line = printable.Escape(line)
		}
		output.Fprintln(t.Out, output.Preformatted(line))
	}
	return nil
}

// csvField quotes text if group.ReadOffsets would otherwise split, trim or skip it. A csv.Writer does not quote a comment marker or a trailing space.
func csvField(text string) string {
	if strings.ContainsAny(text, ",\"\r\n") || strings.HasPrefix(text, "#") || strings.TrimSpace(text) != text {
		return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
	}
	return text
}

func (t *groupsTool) resetGroup(ctx context.Context, cmd *cobra.Command, group string) ([]groups.Seek, error) {
	described, err := t.described(ctx, []string{group})
	if err != nil {
		return nil, err
	}
	for _, g := range described {
		if g.Error() == nil && g.State != "Empty" && g.State != "Dead" {
			output.Fprintf(t.Out, "\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n", group, g.State)
			return nil, nil
		}
	}
	committed, err := t.Cluster.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	offsets, err := t.newOffsets(ctx, cmd, group, committed)
	if err == nil && t.reset.execute && len(offsets) > 0 {
		err = t.Cluster.CommitOffsets(ctx, group, offsets)
	}
	return offsets, err
}

// newOffsets returns the group's new offsets.
func (t *groupsTool) newOffsets(ctx context.Context, cmd *cobra.Command, groupID string, committed kadm.OffsetResponses) (plan []groups.Seek, err error) {
	var listed map[string]map[int32]int64
	if t.reset.fromFile != "" {
		if listed, err = group.ReadOffsets(t.reset.fromFile, groupID); err != nil {
			return nil, err
		}
	}
	partitions, err := t.resetPartitions(ctx, committed, listed)
	if err != nil || len(partitions) == 0 {
		return nil, err
	}
	at, err := t.reset.position(cmd)
	if err != nil {
		return nil, err
	}
	positions := map[string]map[int32]offsets.Position{}
	for _, topic := range partitions.Sorted() {
		positions[topic.Topic] = map[int32]offsets.Position{}
		for _, p := range topic.Partitions {
			if listed != nil {
				at = kafkatools.AtOffset(listed[topic.Topic][p])
			} else if cmd.Flags().Changed("shift-by") {
				current, ok := committed.Lookup(topic.Topic, p)
				if !ok {
					return nil, exit.UsageError(fmt.Sprintf("Cannot shift offset for partition %s since there is no current committed offset",
						output.PartitionName(topic.Topic, p)))
				}
				at = kafkatools.AtOffset(current.At + t.reset.shiftBy)
			}
			positions[topic.Topic][p] = at
		}
	}
	offsets, pastEnd, err := t.Cluster.ResolveOffsets(ctx, positions)
	if err != nil {
		return nil, err
	}
	partitions.Sorted().Each(func(topic string, p int32) {
		if pastEnd.Lookup(topic, p) {
			output.Fprintf(t.Out, "\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", p, topic)
		}
		if current, ok := committed.Lookup(topic, p); ok && t.reset.toCurrent {
			offsets[topic][p] = current.At // Apache Kafka's tool keeps the offset even if it is out of range.
		}
		plan = append(plan, groups.Seek{Topic: topic, Partition: p, New: offsets[topic][p]})
	})
	return plan, nil
}

// resetPartitions returns the partitions to reset. All of them must exist.
func (t *groupsTool) resetPartitions(ctx context.Context, committed kadm.OffsetResponses, listed map[string]map[int32]int64) (kadm.TopicsSet, error) {
	wanted := t.reset.topics
	for topic, partitions := range listed {
		for p := range partitions {
			wanted = append(wanted, fmt.Sprintf("%s:%d", topic, p))
		}
	}
	if t.reset.allTopics {
		committed.Each(func(o kadm.OffsetResponse) { wanted = append(wanted, fmt.Sprintf("%s:%d", o.Topic, o.Partition)) })
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	topics, err := t.Admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	var found kadm.TopicsSet
	for _, item := range wanted {
		name, ids, err := partitionsIn(item, topics)
		if err != nil {
			return nil, err
		}
		if !topics.Has(name) {
			return nil, kerr.UnknownTopicOrPartition
		}
		for _, id := range ids {
			if _, ok := topics[name].Partitions[id]; !ok {
				return nil, fmt.Errorf("The partitions \"%s-%d\" do not exist", name, id)
			}
			if found.Lookup(name, id) {
				return nil, kerr.InvalidRequest // The Apache Kafka tool also rejects a partition that is selected twice.
			}
			found.Add(name, id)
		}
	}
	return found, nil
}

// partitionsIn parses TOPIC:PARTITION,PARTITION, or TOPIC for all partitions of the topic.
func partitionsIn(word string, topics kadm.TopicDetails) (topic string, ids []int32, err error) {
	topic, list, some := strings.Cut(word, ":")
	if !some {
		return topic, topics[topic].Partitions.Numbers(), nil
	}
	for text := range strings.SplitSeq(list, ",") {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return "", nil, exit.UsageError(fmt.Sprintf("Invalid partition '%s' specified in topic arg '%s'", text, word))
		}
		ids = append(ids, int32(id))
	}
	return topic, ids, nil
}

// position parses the options that select the same position in every partition. The default is the end of the partition.
func (r *offsetsReset) position(cmd *cobra.Command) (offsets.Position, error) {
	var at time.Time
	var ok bool
	switch {
	case r.toEarliest:
		return offsets.StartOfPartition, nil
	case cmd.Flags().Changed("to-offset"):
		return kafkatools.AtOffset(r.toOffset), nil
	case r.byDuration != "":
		if at, ok = group.TimeBefore(time.Now(), r.byDuration); !ok {
			return offsets.Position{}, exit.UsageError("--by-duration " + r.byDuration + " is not PnDTnHnMnS")
		}
	case r.toDatetime != "":
		if at, ok = group.ParseDatetime(r.toDatetime); !ok {
			return offsets.Position{}, exit.UsageError("--to-datetime " + r.toDatetime + " is not YYYY-MM-DDThh:mm:ss.sss")
		}
	default:
		return offsets.EndOfPartition, nil
	}
	return kafkatools.AtTime(at), nil
}

// runDeleteOffsets deletes one group's committed offsets for the given topics.
func (t *groupsTool) runDeleteOffsets(ctx context.Context) error {
	if len(t.groups) != 1 || len(t.reset.topics) == 0 {
		return exit.UsageError("--delete-offsets wants one --group, and --topic")
	}
	topics, err := t.Admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	var set kadm.TopicsSet
	rows := [][]string{{"TOPIC", "PARTITION", "STATUS"}}
	for _, word := range t.reset.topics {
		name, ids, err := partitionsIn(word, topics)
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			rows = append(rows, []string{name, "-", "Error: " + java.Exception(kerr.UnknownTopicOrPartition, nil)})
			continue
		}
		set.Add(name, ids...)
	}
	responses, failed := t.Admin.DeleteOffsets(ctx, t.groups[0], set)
	rejected := failed != nil
	for _, topic := range set.Sorted() {
		for _, p := range topic.Partitions {
			err, status := failed, "Successful"
			if err == nil {
				err, _ = responses.Lookup(topic.Topic, p)
			}
			if err != nil {
				status, rejected = "Error: "+java.Exception(err, nil), true
			}
			rows = append(rows, []string{topic.Topic, strconv.Itoa(int(p)), status})
		}
	}
	switch {
	case failed != nil:
		output.Fprintf(t.Out, "\nError: %s\n\n", java.Message(failed, nil))
	case rejected:
		output.Fprintf(t.Out, "\nError: Encountered some partition-level error, see the follow-up details.\n\n")
	default:
		output.Fprintf(t.Out, "Request succeeded for deleting offsets from group %s.\n\n", t.groups[0])
	}
	return output.WriteTable(t.Out, rows)
}
