package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/failure"
	"kvorum/admin/groups"
	"kvorum/admin/kafkatools"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// shareGroupsTool implements kafka-share-groups.sh (ShareGroupCommand). It computes new offsets the same way as kafka-consumer-groups.sh.
type shareGroupsTool struct{ groupsTool }

// ShareCommand returns the `kvorum compat kafka-share-groups` command.
func ShareCommand() *cobra.Command {
	var t shareGroupsTool
	cmd := t.Command("kafka-share-groups", "List, describe and delete share groups, and reset offsets (kafka-share-groups.sh)", "kvorum group",
		"  kvorum compat kafka-share-groups --bootstrap-server 127.0.0.1:9092 --list\n"+
			"  kvorum compat kafka-share-groups --bootstrap-server 127.0.0.1:9092 --describe --group jobs\n"+
			"  kvorum compat kafka-share-groups --bootstrap-server 127.0.0.1:9092 --reset-offsets --group jobs --topic orders --to-earliest --execute",
		t.run)
	tool.Actions(cmd,
		tool.Action{Selected: &t.list, Name: "list", Help: "list share groups"},
		tool.Action{Selected: &t.describe, Name: "describe", Help: "describe share groups"},
		tool.Action{Selected: &t.remove, Name: "delete", Help: "delete share groups"},
		tool.Action{Selected: &t.reset.reset, Name: "reset-offsets", Help: "reset the offsets of an inactive group"},
		tool.Action{Selected: &t.reset.remove, Name: "delete-offsets", Help: "delete a group's offsets for topics"},
	)
	f := cmd.Flags()
	f.StringArrayVar(&t.reset.topics, "topic", nil, "TOPIC or TOPIC:PARTITION,PARTITION (repeatable)")
	f.BoolVar(&t.reset.dryRun, "dry-run", false, "show the new offsets without applying them")
	f.BoolVar(&t.reset.execute, "execute", false, "apply the new offsets")
	f.BoolVar(&t.reset.export, "export", false, "print the new offsets as CSV for --from-file")
	f.BoolVar(&t.reset.toEarliest, "to-earliest", false, "reset to the earliest offset")
	f.BoolVar(&t.reset.toLatest, "to-latest", false, "reset to the latest offset")
	f.BoolVar(&t.reset.toCurrent, "to-current", false, "reset to the current offset")
	f.Int64Var(&t.reset.toOffset, "to-offset", 0, "reset to this offset")
	f.StringVar(&t.reset.toDatetime, "to-datetime", "", "reset to the first record at or after this time (YYYY-MM-DDThh:mm:ss.sss)")
	f.StringVar(&t.reset.fromFile, "from-file", "", "reset to the offsets in a CSV file of TOPIC,PARTITION,OFFSET")
	f.BoolVar(&t.members, "members", false, "with --describe, show members")
	f.BoolVar(&t.offsets, "offsets", false, "with --describe, show offsets and lag (the default)")
	f.BoolVar(&t.allGroups, "all-groups", false, "apply to all share groups")
	f.StringArrayVar(&t.groups, "group", nil, "group ID (repeatable)")
	f.StringVar(&t.state, "state", "", "show the group state; with --list, optionally filter by comma-separated states")
	f.Lookup("state").NoOptDefVal = anyState
	f.BoolVar(&t.verbose, "verbose", false, "with --describe, also show epochs")
	f.Int64Var(&t.timeout, "timeout", 30000, "timeout in milliseconds")
	cmd.MarkFlagsMutuallyExclusive("members", "offsets", "state")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "execute")
	cmd.MarkFlagsMutuallyExclusive(shareScenarios...)
	return cmd
}

// shareScenarios lists the options that select the new offsets.
var shareScenarios = []string{"to-earliest", "to-latest", "to-current", "to-offset", "to-datetime", "from-file"}

func (t *shareGroupsTool) run(ctx context.Context, cmd *cobra.Command) error {
	ctx, cancel := context.WithTimeout(ctx, java.Millis(t.timeout))
	defer cancel()
	if t.list {
		return t.listOneType(ctx, []string{"Stable", "Dead", "Empty"}, t.listed)
	}
	err := t.chooseGroups(ctx, t.listed)
	if err != nil {
		return err
	}
	switch {
	case t.remove:
		err = t.runDelete(ctx)
	case t.reset.reset:
		err = t.runReset(ctx, cmd)
	case t.reset.remove:
		err = t.runDeleteOffsets(ctx)
	default:
		err = t.runDescribe(ctx, cmd)
	}
	if rejected := new(kerr.Error); errors.As(err, &rejected) { // the Apache Kafka tool exits with status 0
		output.Fprintf(t.Out, "\nError: Executing share group command failed due to %s\n", java.ResponseException(err))
		return nil
	}
	return err
}

// listed returns the share groups on all brokers that are in one of the states.
func (t *shareGroupsTool) listed(ctx context.Context, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter, req.TypesFilter = states, []string{"share"}
	return listGroups(ctx, &t.Base, req)
}

// described returns the selected share groups and the coordinator of each.
func (t *shareGroupsTool) described(ctx context.Context) (groups []kmsg.ShareGroupDescribeResponseGroup, at map[string]kadm.BrokerDetail, _ error) {
	at = map[string]kadm.BrokerDetail{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(t.groups))) {
		req := kmsg.NewPtrShareGroupDescribeRequest()
		req.GroupIDs = []string{name}
		response, err := kafkatools.AwaitFailover(ctx, t.Cluster, func(ctx context.Context) (*kmsg.ShareGroupDescribeResponse, error) {
			return req.RequestWith(ctx, t.Client)
		})
		if err != nil {
			return nil, nil, err
		}
		for _, g := range response.Groups {
			if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
				return nil, nil, &java.ResponseError{Err: err, Message: g.ErrorMessage}
			}
			groups = append(groups, g)
		}
		found := t.Admin.FindGroupCoordinators(ctx, name)[name]
		if found.Err != nil {
			return nil, nil, found.Err
		}
		at[name] = kadm.BrokerDetail{NodeID: found.NodeID, Host: found.Host, Port: found.Port}
	}
	return groups, at, nil
}

func (t *shareGroupsTool) runDescribe(ctx context.Context, cmd *cobra.Command) error {
	groups, at, err := t.described(ctx)
	if err != nil {
		return err
	}
	for i := range groups {
		g := &groups[i]
		var rows [][]string
		switch {
		case t.members:
			t.warnIfEmpty(cmd, g)
			rows = t.memberRows(g)
		case t.state != "":
			t.warnIfEmpty(cmd, g)
			rows = t.stateRows(g, at[g.GroupID])
		default:
			offsets, err := t.Cluster.ShareOffsets(ctx, g.GroupID)
			if err != nil {
				return err
			}
			if rows = t.offsetRows(g.GroupID, offsets); len(rows) == 1 {
				output.Fprintf(t.Out, "\nShare group '%s' has no offset information.\n", g.GroupID)
			}
		}
		if len(rows) == 1 {
			continue
		}
		output.Fprintln(t.Out)
		if err := output.WriteTable(t.Out, rows); err != nil {
			return err
		}
	}
	return nil
}

func (t *shareGroupsTool) warnIfEmpty(cmd *cobra.Command, g *kmsg.ShareGroupDescribeResponseGroup) {
	if g.GroupState == "Empty" {
		output.Fprintf(cmd.ErrOrStderr(), "\nShare group '%s' has no active members.\n", g.GroupID)
	}
}

func (t *shareGroupsTool) stateRows(g *kmsg.ShareGroupDescribeResponseGroup, at kadm.BrokerDetail) [][]string {
	rows := [][]string{{"GROUP", "COORDINATOR (ID)", "STATE", "#MEMBERS"},
		{g.GroupID, fmt.Sprintf("%s:%d  (%d)", at.Host, at.Port, at.NodeID), g.GroupState, strconv.Itoa(len(g.Members))}}
	if t.verbose {
		rows[0] = slices.Insert(rows[0], 3, "GROUP-EPOCH", "ASSIGNMENT-EPOCH")
		rows[1] = slices.Insert(rows[1], 3, strconv.Itoa(int(g.GroupEpoch)), strconv.Itoa(int(g.AssignmentEpoch)))
	}
	return rows
}

func (t *shareGroupsTool) memberRows(g *kmsg.ShareGroupDescribeResponseGroup) [][]string {
	rows := [][]string{{"GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "ASSIGNMENT"}}
	if t.verbose {
		rows[0] = slices.Insert(rows[0], 5, "MEMBER-EPOCH")
	}
	slices.SortFunc(g.Members, func(a, b kmsg.ShareGroupDescribeResponseGroupMember) int {
		return strings.Compare(a.MemberID, b.MemberID)
	})
	for _, m := range g.Members {
		n, assigned := 0, kadm.TopicsSet{}
		for _, topic := range m.Assignment.TopicPartitions {
			assigned.Add(topic.Topic, topic.Partitions...)
			n += len(topic.Partitions)
		}
		text := ""
		if n > 0 {
			text = assignmentText(assigned)
		}
		row := []string{g.GroupID, m.MemberID, m.ClientHost, m.ClientID, strconv.Itoa(n), text}
		if t.verbose {
			row = slices.Insert(row, 5, strconv.Itoa(int(m.MemberEpoch)))
		}
		rows = append(rows, row)
	}
	return rows
}

func (t *shareGroupsTool) offsetRows(group string, offsets []kafkatools.ShareOffset) [][]string {
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "START-OFFSET", "LAG"}}
	if t.verbose {
		rows[0] = slices.Insert(rows[0], 3, "LEADER-EPOCH")
	}
	slices.SortFunc(offsets, func(a, b kafkatools.ShareOffset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, p := range offsets {
		row := []string{group, p.Topic, strconv.Itoa(int(p.Partition)), output.NumberOrDash(p.StartOffset), output.NumberOrDash(p.Lag)}
		if t.verbose {
			epoch := strconv.Itoa(int(p.LeaderEpoch))
			if p.StartOffset < 0 {
				epoch = "-"
			}
			row = slices.Insert(row, 3, epoch)
		}
		rows = append(rows, row)
	}
	return rows
}

func (t *shareGroupsTool) runDelete(ctx context.Context) error {
	all, err := t.listed(ctx, nil)
	if err != nil {
		return err
	}
	failed, deleted := map[string]string{}, map[string]string{}
	var wanted []string
	for _, name := range t.groups {
		switch i := slices.IndexFunc(all, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == name }); {
		case i < 0:
			failed[name] = "org.apache.kafka.common.errors.GroupIdNotFoundException: Group '" + name + "' is not a share group."
		case all[i].GroupState != "Empty":
			failed[name] = "org.apache.kafka.common.errors.GroupNotEmptyException: Share group '" + name + "' is not EMPTY."
		default:
			wanted = append(wanted, name)
		}
	}
	err = groups.Delete(ctx, t.Cluster, wanted...)
	rejected, byGroup := errors.AsType[failure.Failures](err)
	if err != nil && !byGroup {
		return err
	}
	for _, name := range wanted {
		if err := rejected[name]; err != nil {
			failed[name] = deleteException(name, err)
		} else {
			deleted[name] = "'" + name + "'"
		}
	}
	names := strings.Join(slices.Sorted(maps.Values(deleted)), ", ")
	if len(failed) == 0 {
		output.Fprintf(t.Out, "Deletion of requested share groups (%s) was successful.\n", names)
		return nil
	}
	output.Fprintf(t.Out, "\nError: Deletion of some share groups failed:\n")
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		output.Fprintf(t.Out, "* Group '%s' could not be deleted due to: %s\n", name, failed[name])
	}
	if len(deleted) > 0 {
		output.Fprintf(t.Out, "\nThese share groups were deleted successfully: %s\n", names)
	}
	return nil
}

// runReset prints a group's new offsets, and applies them with --execute.
func (t *shareGroupsTool) runReset(ctx context.Context, cmd *cobra.Command) error {
	switch {
	case !slices.ContainsFunc(shareScenarios, cmd.Flags().Changed):
		return exit.UsageError("--reset-offsets wants one of --" + strings.Join(shareScenarios, ", --"))
	case len(t.groups) != 1:
		return exit.UsageError("--reset-offsets wants one --group")
	}
	group := t.groups[0]
	described, _, err := t.described(ctx)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	if len(described) > 0 && described[0].GroupState != "Empty" {
		return fmt.Errorf("Share group '%s' is not empty.", group)
	}
	current, err := t.Cluster.ShareOffsets(ctx, group)
	if err != nil {
		return err
	}
	committed := kadm.OffsetResponses{}
	for _, p := range current {
		committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: p.StartOffset}})
	}
	t.reset.allTopics = len(t.reset.topics) == 0 && t.reset.fromFile == ""
	offsets, err := t.newOffsets(ctx, cmd, group, committed)
	if err == nil && t.reset.execute && len(offsets) > 0 {
		err = t.Cluster.AlterShareOffsets(ctx, group, offsets)
	}
	if err != nil {
		return err
	}
	return t.printNewOffsets(newOffsetRows(group, offsets))
}

// runDeleteOffsets deletes a group's offsets for the given topics.
func (t *shareGroupsTool) runDeleteOffsets(ctx context.Context) error {
	if len(t.groups) != 1 || len(t.reset.topics) == 0 {
		return exit.UsageError("--delete-offsets wants one --group, and --topic")
	}
	err := t.Cluster.DeleteShareOffsets(ctx, t.groups[0], t.reset.topics...)
	failed, byTopic := errors.AsType[failure.Failures](err)
	if err != nil && !byTopic {
		if !errors.As(err, new(*kerr.Error)) {
			return err
		}
		output.Fprintf(t.Out, "\nError: %s\n", java.Message(err, new(kafkatools.BrokerMessage(err))))
	}
	rows := [][]string{{"TOPIC", "STATUS"}}
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(t.reset.topics))) {
		if byTopic {
			err = failed[topic]
		}
		status := "Successful"
		if err != nil {
			status = "Error: " + java.Message(err, new(kafkatools.BrokerMessage(err)))
		}
		rows = append(rows, []string{topic, status})
	}
	output.Fprintln(t.Out)
	return output.WriteTable(t.Out, rows)
}
