package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func (t *streamsGroupsTool) runDescribe(ctx context.Context) error {
	var failed error
	for _, name := range t.groups {
		g, err := t.describedGroup(ctx, name)
		if err != nil {
			return err
		}
		rows := [][]string(nil)
		switch {
		case t.topology:
			if !t.printTopology(g) {
				failed = exit.SilentError{}
			}
			continue
		case t.members:
			rows = t.memberRows(g)
		case t.state != "":
			rows = t.stateRows(g)
		default:
			if rows, err = t.offsetRows(ctx, g); err != nil {
				return err
			}
		}
		if t.state != "" && g.State == "Empty" {
			output.Fprintf(t.Out, "\nError: Streams group '%s' has no active members.\n", name)
		}
		if t.state == "" && len(g.Members) == 0 {
			continue // the Apache Kafka tool prints nothing for a group without members
		}
		if err := output.WriteTable(t.Out, rows); err != nil {
			return err
		}
	}
	return failed
}

func (t *streamsGroupsTool) stateRows(g *streamsGroup) [][]string {
	rows := [][]string{{"GROUP", "COORDINATOR (ID)", "ASSIGNOR", "STATE", "#MEMBERS"},
		{g.Group, fmt.Sprintf("%s:%d (%d)", g.at.Host, g.at.Port, g.at.NodeID), java.OrEmpty(g.AssignorName), g.State, strconv.Itoa(len(g.Members))}}
	if t.verbose {
		rows[0] = slices.Insert(rows[0], 4, "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH")
		rows[1] = slices.Insert(rows[1], 4, strconv.Itoa(int(g.Epoch)), strconv.Itoa(int(g.AssignmentEpoch)))
	}
	return rows
}

func (t *streamsGroupsTool) memberRows(g *streamsGroup) [][]string {
	rows := [][]string{{"GROUP", "MEMBER", "PROCESS", "CLIENT-ID", "ASSIGNMENTS"}}
	if t.verbose {
		rows[0] = []string{"GROUP", "TARGET-ASSIGNMENT-EPOCH", "TOPOLOGY-EPOCH", "MEMBER", "MEMBER-PROTOCOL", "MEMBER-EPOCH", "PROCESS", "CLIENT-ID",
			"ASSIGNMENTS"}
	}
	topology := "0"
	if g.Topology != nil {
		topology = strconv.Itoa(int(g.Topology.Epoch))
	}
	slices.SortFunc(g.Members, func(a, b kmsg.StreamsGroupDescribeResponseGroupMember) int {
		return strings.Compare(a.MemberID, b.MemberID)
	})
	for _, m := range g.Members {
		tasks := tasksText(&m.Assignment, "")
		if !t.verbose {
			rows = append(rows, []string{g.Group, m.MemberID, m.ProcessID, m.ClientID, tasks})
			continue
		}
		protocol := "streams"
		if m.IsClassic {
			protocol = "classic"
		}
		rows = append(rows, []string{g.Group, strconv.Itoa(int(g.AssignmentEpoch)), topology, m.MemberID, protocol, strconv.Itoa(int(m.MemberEpoch)),
			m.ProcessID, m.ClientID, tasks + tasksText(&m.TargetAssignment, "TARGET-")})
	}
	return rows
}

// tasksText formats each non-empty kind of task, as in "ACTIVE: 0:[0,1]; ".
func tasksText(a *kmsg.StreamsAssignment, prefix string) string {
	text := ""
	for _, of := range []struct {
		name  string
		tasks []kmsg.TaskIDs
	}{{"ACTIVE", a.ActiveTasks}, {"STANDBY", a.StandbyTasks}, {"WARMUP", a.WarmupTasks}} {
		if len(of.tasks) > 0 {
			text += prefix + of.name + ": "
		}
		for _, ids := range of.tasks {
			text += ids.SubtopologyID + ":[" + java.JoinIDs(ids.Partitions) + "]; "
		}
	}
	return text
}

func (t *streamsGroupsTool) offsetRows(ctx context.Context, g *streamsGroup) ([][]string, error) {
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "OFFSET-LAG"}}
	if t.verbose {
		rows[0] = []string{"GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LEADER-EPOCH", "LOG-END-OFFSET", "OFFSET-LAG"}
	}
	reads := g.reads()
	if len(reads) == 0 {
		return rows, nil
	}
	committed, err := t.Cluster.FetchOffsets(ctx, g.Group) // fetch before the end offsets, so that no committed offset is past them
	if err != nil {
		return nil, err
	}
	topics, err := t.Admin.ListTopics(ctx, reads.Topics()...)
	if err != nil {
		return nil, err
	}
	starts, err := groups.Answered(t.Admin.ListStartOffsets(ctx, reads.Topics()...))
	if err != nil {
		return nil, err
	}
	ends, err := groups.Answered(t.Admin.ListEndOffsets(ctx, reads.Topics()...))
	if err != nil {
		return nil, err
	}
	for _, topic := range reads.Sorted() {
		for _, p := range topic.Partitions {
			if _, exists := topics[topic.Topic].Partitions[p]; !exists {
				continue // the task exists for another source topic with more partitions
			}
			start, _ := starts.Lookup(topic.Topic, p)
			end, ok := ends.Lookup(topic.Topic, p)
			at, has := committed.Lookup(topic.Topic, p)
			if !ok || cmp.Or(start.Err, end.Err) != nil {
				end = kadm.ListedOffset{Topic: topic.Topic, Partition: p, Offset: -1} // the partition has no leader
			}
			rows = append(rows, t.offsetRow(g.Group, at, has, start, end))
		}
	}
	return rows, nil
}

// offsetRow returns the row for one partition. The end offset is -1 if it is unknown.
func (t *streamsGroupsTool) offsetRow(group string, at kadm.OffsetResponse, has bool, start, end kadm.ListedOffset) []string {
	lag, now, epoch := end.Offset-start.Offset, "-", "-"
	if has {
		lag, now, epoch = max(end.Offset-at.At, 0), output.Decimal(at.At), output.NumberOrDash(int64(at.LeaderEpoch))
	}
	if end.Offset < 0 {
		lag = -1
	}
	row := []string{group, end.Topic, strconv.Itoa(int(end.Partition)), output.NumberOrDash(lag)}
	if t.verbose {
		row = slices.Insert(row, 3, now, epoch, output.NumberOrDash(end.Offset))
	}
	return row
}

// reads returns the source partitions of the members' active tasks.
func (g *streamsGroup) reads() kadm.TopicsSet {
	reads, topics := kadm.TopicsSet{}, map[string][]string{}
	if g.Topology != nil {
		for _, s := range g.Topology.Subtopologies {
			topics[s.SubtopologyID] = slices.Clone(s.SourceTopics)
			for _, own := range s.RepartitionSourceTopics {
				topics[s.SubtopologyID] = append(topics[s.SubtopologyID], own.Topic)
			}
		}
	}
	for _, m := range g.Members {
		for _, ids := range m.Assignment.ActiveTasks {
			for _, topic := range topics[ids.SubtopologyID] {
				reads.Add(topic, ids.Partitions...)
			}
		}
	}
	return reads
}
