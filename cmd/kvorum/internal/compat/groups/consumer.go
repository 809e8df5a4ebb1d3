package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/failure"
	"kvorum/admin/groups"
	"kvorum/admin/kafkatools"
	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/cmd/kvorum/internal/cmd/group"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// groupsTool implements kafka-consumer-groups.sh (ConsumerGroupCommand).
type groupsTool struct {
	tool.Base
	list, describe, remove, members, offsets, allGroups bool
	verbose                                             bool
	state, kind, expression                             string
	groups                                              []string
	timeout                                             int64 // milliseconds
	reset                                               offsetsReset
}

// anyState is the value of --state or --type if the flag is given without one.
const anyState = "*"

// ConsumerCommand returns the `kvorum compat kafka-consumer-groups` command.
func ConsumerCommand() *cobra.Command {
	var t groupsTool
	cmd := t.Command("kafka-consumer-groups", "List, describe and delete consumer groups, and reset offsets (kafka-consumer-groups.sh)", "kvorum group",
		"  kvorum compat kafka-consumer-groups --bootstrap-server 127.0.0.1:9092 --list\n"+
			"  kvorum compat kafka-consumer-groups --bootstrap-server 127.0.0.1:9092 --describe --group billing\n"+
			"  kvorum compat kafka-consumer-groups --bootstrap-server 127.0.0.1:9092 --reset-offsets --group billing --topic orders --to-earliest --execute",
		t.run)
	run := cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("validate-regex") { // the only action that does not connect to a broker
			cmd.Flag("bootstrap-server").Annotations = nil
		}
		return cobra.NoArgs(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("validate-regex") {
			return validateExpression(cmd, t.expression)
		}
		return run(cmd, args)
	}
	f := cmd.Flags()
	f.StringVar(&t.expression, "validate-regex", "", "check whether a regular expression is valid for a consumer subscription")
	tool.ActionsOr(cmd, []string{"validate-regex"},
		tool.Action{Selected: &t.list, Name: "list", Help: "list groups"},
		tool.Action{Selected: &t.describe, Name: "describe", Help: "describe groups"},
		tool.Action{Selected: &t.remove, Name: "delete", Help: "delete groups"},
		tool.Action{Selected: &t.reset.reset, Name: "reset-offsets", Help: "reset the offsets of inactive groups"},
		tool.Action{Selected: &t.reset.remove, Name: "delete-offsets", Help: "delete a group's committed offsets for topics"},
	)
	t.reset.add(cmd)
	f.BoolVar(&t.members, "members", false, "with --describe, show members")
	f.BoolVar(&t.offsets, "offsets", false, "with --describe, show offsets and lag (the default)")
	f.BoolVar(&t.allGroups, "all-groups", false, "apply to all consumer groups")
	f.StringArrayVar(&t.groups, "group", nil, "group ID (repeatable)")
	f.StringVar(&t.state, "state", "", "show the group state; with --list, optionally filter by comma-separated states")
	f.Lookup("state").NoOptDefVal = anyState
	f.StringVar(&t.kind, "type", "", "with --list, show the group type; optionally filter by type: classic or consumer")
	f.Lookup("type").NoOptDefVal = anyState
	f.BoolVar(&t.verbose, "verbose", false, "with --describe, also show epochs and assignments")
	f.Int64Var(&t.timeout, "timeout", 30000, "timeout in milliseconds")
	cmd.MarkFlagsMutuallyExclusive("members", "offsets", "state")
	return cmd
}

// validateExpression prints whether brokers would accept a regular expression. kvorum brokers also reject expressions that are too expensive to
// evaluate.
func validateExpression(cmd *cobra.Command, e string) error {
	verdict := "is valid."
	if why := consumer.ExpressionProblem(e); why != "" {
		verdict = "is invalid: " + why + "."
	}
	_, err := output.Fprintf(cmd.OutOrStdout(), "The regular expression `%s` %s\n", e, verdict)
	return err
}

func (t *groupsTool) run(ctx context.Context, cmd *cobra.Command) error {
	ctx, cancel := context.WithTimeout(ctx, java.Millis(t.timeout))
	defer cancel()
	if t.list {
		return t.runList(ctx)
	}
	if err := t.chooseGroups(ctx, t.listed); err != nil {
		return err
	}
	switch {
	case t.remove:
		return t.runDelete(ctx)
	case t.reset.reset:
		return t.runReset(ctx, cmd)
	case t.reset.remove:
		return t.runDeleteOffsets(ctx)
	}
	groups, err := t.described(ctx, t.groups)
	if err != nil {
		return err
	}
	for i := range groups {
		g := &groups[i]
		if g.State == "Dead" || g.Error() != nil {
			text := "org.apache.kafka.common.errors.GroupIdNotFoundException: Group " + g.Group + " not found."
			if err := g.Error(); err != nil && err != kerr.GroupIDNotFound {
				text = java.Exception(err, nil)
			}
			output.Fprintf(t.Out, "\nError: Executing consumer group command failed due to %s\n", text)
			output.Fprintf(cmd.ErrOrStderr(), "java.util.concurrent.ExecutionException: %s\nCaused by: %s\n", text, text)
			continue // the Apache Kafka tool exits with status 0
		}
		if err := t.runDescribe(cmd, g); err != nil {
			return err
		}
	}
	return nil
}

func (t *groupsTool) runList(ctx context.Context) error {
	states, err := t.chosenStates(group.States)
	if err != nil {
		return err
	}
	groups, err := t.listed(ctx, states)
	if err != nil {
		return err
	}
	rows := [][]string{{"GROUP"}}
	if t.kind != "" {
		rows[0] = append(rows[0], "TYPE")
	}
	if t.state != "" {
		rows[0] = append(rows[0], "STATE")
	}
	for _, g := range groups {
		row := []string{g.Group}
		if t.kind != "" {
			row = append(row, typeOf(&g))
		}
		if t.state != "" {
			row = append(row, g.GroupState)
		}
		rows = append(rows, row)
	}
	if len(rows[0]) > 1 {
		return output.WriteTable(t.Out, rows)
	}
	for _, row := range rows[1:] {
		output.Fprintln(t.Out, row[0])
	}
	return nil
}

// typeOf returns the capitalized group type, such as Classic or Consumer. Brokers before Kafka 3.8 have only classic groups.
func typeOf(g *kmsg.ListGroupsResponseGroup) string {
	kind := cmp.Or(g.GroupType, "classic")
	return strings.ToUpper(kind[:1]) + strings.ToLower(kind[1:])
}

// listed returns the groups on all brokers that match the states and --type. It omits share, Kafka Streams and Connect groups, which have their own
// tools.
func (t *groupsTool) listed(ctx context.Context, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	types := []string{"classic", "consumer"}
	if t.kind != "" && t.kind != anyState {
		types = nil
		for text := range strings.SplitSeq(t.kind, ",") {
			text = strings.ToLower(strings.TrimSpace(text))
			if text != "classic" && text != "consumer" {
				return nil, exit.UsageError(fmt.Sprintf("Invalid types list '%s'. Valid types are: Classic, Consumer", t.kind))
			}
			types = append(types, text)
		}
	}
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = states
	groups, err := listGroups(ctx, &t.Base, req)
	return slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool {
		return !slices.Contains(types, strings.ToLower(typeOf(&g))) || g.ProtocolType != "" && g.ProtocolType != "consumer"
	}), err
}

func (t *groupsTool) runDelete(ctx context.Context) error {
	err := groups.Delete(ctx, t.Cluster, t.groups...)
	rejected, byGroup := errors.AsType[failure.Failures](err)
	if err != nil && !byGroup {
		return err
	}
	var deleted, failed []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(t.groups))) {
		if err := rejected[name]; err != nil {
			failed = append(failed, fmt.Sprintf("* Group '%s' could not be deleted due to: %s", name, deleteException(name, err)))
		} else {
			deleted = append(deleted, "'"+name+"'")
		}
	}
	switch {
	case len(failed) == 0:
		output.Fprintf(t.Out, "Deletion of requested consumer groups (%s) was successful.\n", strings.Join(deleted, ", "))
		return nil
	default:
		output.Fprintf(t.Out, "\nError: Deletion of some consumer groups failed:\n%s\n", output.JoinLines(failed))
	}
	if len(deleted) > 0 {
		output.Fprintf(t.Out, "\nThese consumer groups were deleted successfully: %s\n", strings.Join(deleted, ", "))
	}
	return nil
}

// deleteException formats the error of a group's deletion as the Java admin client does.
func deleteException(group string, err error) string {
	message := ""
	if errors.Is(err, kafkatools.ErrLookupDenied) {
		message = "FindCoordinator request for groupId `CoordinatorKey(idValue='" + group + "', type=GROUP)` failed due to authorization failure"
	}
	return java.Exception(err, &message)
}
