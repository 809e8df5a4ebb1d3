package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// runReset prints the new offsets of the groups, and commits them with --execute.
func (t *streamsGroupsTool) runReset(ctx context.Context, cmd *cobra.Command) error {
	if !slices.ContainsFunc(resetScenarios, cmd.Flags().Changed) {
		return exit.UsageError("--reset-offsets wants one of --" + strings.Join(resetScenarios, ", --"))
	}
	if !t.reset.allTopics && len(t.reset.topics) == 0 && t.reset.fromFile == "" {
		return exit.UsageError("One of the reset scopes should be defined: --all-input-topics, --input-topic.")
	}
	var rows [][]string
	for _, name := range t.groups {
		offsets, err := t.resetGroup(ctx, cmd, name)
		if err != nil {
			return err
		}
		rows = append(rows, newOffsetRows(name, offsets)...)
	}
	return t.printNewOffsets(rows)
}

func (t *streamsGroupsTool) resetGroup(ctx context.Context, cmd *cobra.Command, name string) ([]groups.Seek, error) {
	g, err := t.describedGroup(ctx, name)
	if err != nil {
		return nil, err
	}
	if g.State != "Empty" && g.State != "Dead" {
		output.Fprintf(t.Out, "\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n", name, g.State)
		return nil, nil
	}
	committed, err := t.inputOffsets(ctx, g)
	if err != nil {
		return nil, err
	}
	for _, word := range t.reset.topics {
		if topic, _, _ := strings.Cut(word, ":"); len(committed[topic]) == 0 {
			output.Fprintf(t.Out, "\nError: One or more topics are not part of the group '%s'.\n", name)
			return nil, nil
		}
	}
	offsets, err := t.newOffsets(ctx, cmd, name, committed)
	if err != nil || !t.reset.execute || len(offsets) == 0 {
		return offsets, err
	}
	if err := t.Cluster.CommitOffsets(ctx, name, offsets); err != nil {
		return nil, err
	}
	internal := t.internal
	if t.allInternal {
		internal = t.internalTopics(g)
	}
	if err := t.deleteTopics(ctx, internal); err != nil {
		output.Fprintf(t.Out, "\nError: Deleting internal topics for group '%s' failed due to %s\n", name, java.Exception(err, nil))
	}
	return offsets, nil
}

// inputOffsets returns the group's committed offsets for its input topics.
func (t *streamsGroupsTool) inputOffsets(ctx context.Context, g *streamsGroup) (kadm.OffsetResponses, error) {
	committed, err := t.Cluster.FetchOffsets(ctx, g.Group)
	inputs := g.sources(false)
	for topic := range committed {
		if !slices.Contains(inputs, topic) {
			delete(committed, topic)
		}
	}
	return committed, err
}

func (t *streamsGroupsTool) deleteTopics(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	responses, err := t.Admin.DeleteTopics(ctx, topics...)
	if err != nil {
		return err
	}
	return responses.Error()
}

func (t *streamsGroupsTool) runDeleteOffsets(ctx context.Context) error {
	if len(t.groups) != 1 || !t.reset.allTopics && len(t.reset.topics) == 0 {
		return exit.UsageError("Option [delete-offsets] takes one [group] and one of these options: [all-input-topics], [input-topic]")
	}
	if t.reset.allTopics {
		g, err := t.describedGroup(ctx, t.groups[0])
		if err != nil {
			return err
		}
		committed, err := t.inputOffsets(ctx, g)
		if err != nil {
			return err
		}
		committed.Each(func(o kadm.OffsetResponse) {
			t.reset.topics = append(t.reset.topics, fmt.Sprintf("%s:%d", o.Topic, o.Partition))
		})
		slices.Sort(t.reset.topics)
	}
	return t.groupsTool.runDeleteOffsets(ctx)
}

func (t *streamsGroupsTool) runDelete(ctx context.Context) error {
	all, err := t.listed(ctx, nil)
	if err != nil {
		return err
	}
	var deleted, failed, internal []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(t.groups))) {
		own, err := t.deleteGroup(ctx, all, name)
		if err != nil {
			failed = append(failed, fmt.Sprintf("* Group '%s' could not be deleted due to: %s", name, deleteException(name, err)))
			continue
		}
		deleted, internal = append(deleted, "'"+name+"'"), append(internal, own...)
	}
	names := strings.Join(deleted, ", ")
	switch {
	case len(failed) == 0:
		output.Fprintf(t.Out, "Deletion of requested streams groups (%s) was successful.\n", names)
	default:
		output.Fprintf(t.Out, "\nError: Deletion of some streams groups failed:\n%s\n", output.JoinLines(failed))
		if len(deleted) > 0 {
			output.Fprintf(t.Out, "\nThese streams groups were deleted successfully: %s.\n", names)
		}
	}
	if len(internal) == 0 {
		return nil
	}
	if err := t.deleteTopics(ctx, internal); err != nil {
		output.Fprintf(t.Out, "Deletion of some associated internal topics failed:\n* %s\n", java.Exception(err, nil))
		return nil
	}
	output.Fprintf(t.Out, "Deletion of associated internal topics of the streams groups (%s) was successful.\n", names)
	return nil
}

// deleteGroup deletes an empty group and returns the internal topics to delete with it.
func (t *streamsGroupsTool) deleteGroup(ctx context.Context, all []kmsg.ListGroupsResponseGroup, name string) (internal []string, err error) {
	i := slices.IndexFunc(all, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == name })
	switch {
	case i < 0:
		return nil, fmt.Errorf("java.lang.IllegalArgumentException: Group '%s' does not exist or is not a streams group.", name)
	case all[i].GroupState != "Empty":
		return nil, fmt.Errorf("org.apache.kafka.common.errors.GroupNotEmptyException: Streams group '%s' is not EMPTY.", name)
	}
	if t.allInternal {
		g, err := t.describedGroup(ctx, name)
		if err != nil {
			return nil, err
		}
		internal = t.internalTopics(g)
	}
	return internal, groups.Delete(ctx, t.Cluster, name)
}
