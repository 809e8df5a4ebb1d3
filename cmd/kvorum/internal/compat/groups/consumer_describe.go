package groups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/output"
)

// shownGroup is a group as --describe shows it, for both the classic and the consumer protocol.
type shownGroup struct {
	kadm.DescribedGroupLag
	epoch, targetEpoch string // "-" for the classic protocol, which has no epochs
	consumers          []shownConsumer
}

type shownConsumer struct {
	id, host, client string
	instance         *string
	epoch            string
	assigned, target kadm.TopicsSet
	classic          bool // the member uses the classic protocol
}

// described returns the groups with their committed offsets. A group that does not exist has an error.
func (t *groupsTool) described(ctx context.Context, names []string) ([]shownGroup, error) {
	if len(names) == 0 {
		return nil, nil
	}
	lags, err := t.Cluster.Lag(ctx, names...)
	if err != nil {
		return nil, err
	}
	// Lag does not tell the protocol of a group. Before Apache Kafka 4.0, it also shows a group with the consumer protocol as dead.
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return lags[name].DescribeErr != nil })
	var newer kadm.DescribedConsumerGroups
	if len(names) > 0 {
		if newer, err = t.Cluster.ConsumerGroups(ctx, names...); err != nil {
			return nil, err
		}
	}
	var groups []shownGroup
	for _, l := range lags.Sorted() {
		g := classicGroup(l)
		if d, found := newer[l.Group]; found {
			if g, err = t.consumerGroup(ctx, &d); err != nil {
				g.Group, g.DescribeErr = l.Group, err
			}
		}
		groups = append(groups, g)
	}
	return groups, nil
}

func classicGroup(l kadm.DescribedGroupLag) shownGroup {
	g := shownGroup{DescribedGroupLag: l, epoch: "-", targetEpoch: "-"}
	for _, m := range l.Members {
		c := shownConsumer{id: m.MemberID, host: m.ClientHost, client: m.ClientID, instance: m.InstanceID, epoch: "-", classic: true}
		if a, ok := m.Assigned.AsConsumer(); ok {
			c.assigned = kadm.TopicsSet{}
			for _, topic := range a.Topics {
				c.assigned.Add(topic.Topic, topic.Partitions...)
			}
		}
		g.consumers = append(g.consumers, c)
	}
	return g
}

// consumerGroup adds the offsets to a group that uses the KIP-848 consumer protocol.
func (t *groupsTool) consumerGroup(ctx context.Context, d *kadm.DescribedConsumerGroup) (shownGroup, error) {
	committed, err := t.Cluster.FetchOffsets(ctx, d.Group)
	if err != nil {
		return shownGroup{}, err
	}
	g := shownGroup{epoch: strconv.Itoa(int(d.Epoch)), targetEpoch: strconv.Itoa(int(d.AssignmentEpoch))}
	g.Group, g.Coordinator, g.State, g.Protocol, g.Lag = d.Group, d.Coordinator, d.State, d.AssignorName, kadm.GroupLag{}
	all := committed.Partitions()
	all.Merge(d.AssignedPartitions())
	var ends kadm.ListedOffsets
	if len(all) > 0 {
		if ends, err = groups.Answered(t.Admin.ListEndOffsets(ctx, all.Topics()...)); err != nil {
			return shownGroup{}, err
		}
	}
	all.Each(func(topic string, p int32) {
		at := kadm.GroupMemberLag{Topic: topic, Partition: p, Commit: kadm.Offset{At: -1, LeaderEpoch: -1}, Lag: -1}
		at.End.Offset = -1
		if c, ok := committed.Lookup(topic, p); ok {
			at.Commit = c.Offset
		}
		if end, ok := ends.Lookup(topic, p); ok && end.Err == nil {
			at.End, at.Lag = end, max(end.Offset-at.Commit.At, 0)
		}
		if g.Lag[topic] == nil {
			g.Lag[topic] = map[int32]kadm.GroupMemberLag{}
		}
		g.Lag[topic][p] = at
	})
	for i := range d.Members {
		g.take(&d.Members[i])
	}
	return g, nil
}

// take adds a member and records it as the owner of its partitions.
func (g *shownGroup) take(m *kadm.ConsumerGroupMember) {
	g.consumers = append(g.consumers, shownConsumer{
		id: m.MemberID, host: m.ClientHost, client: m.ClientID, instance: m.InstanceID, epoch: strconv.Itoa(int(m.MemberEpoch)),
		assigned: m.Assignment, target: m.TargetAssignment, classic: m.MemberType == 0,
	})
	reader := &kadm.DescribedGroupMember{MemberID: m.MemberID, ClientID: m.ClientID, ClientHost: m.ClientHost}
	m.Assignment.Each(func(topic string, p int32) {
		at := g.Lag[topic][p]
		at.Member = reader
		g.Lag[topic][p] = at
	})
}

func (t *groupsTool) runDescribe(cmd *cobra.Command, g *shownGroup) error {
	switch g.State {
	case "Empty":
		output.Fprintf(cmd.ErrOrStderr(), "\nConsumer group '%s' has no active members.\n", g.Group)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		output.Fprintf(cmd.ErrOrStderr(), "\nWarning: Consumer group '%s' is rebalancing.\n", g.Group)
	}
	output.Fprintln(t.Out)
	rows := t.offsetRows(g)
	switch {
	case t.members:
		rows = t.memberRows(g)
	case t.state != "":
		rows = [][]string{{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"},
			{g.Group, fmt.Sprintf("%s:%d  (%d)", g.Coordinator.Host, g.Coordinator.Port, g.Coordinator.NodeID), output.OrDash(g.Protocol),
				g.State, strconv.Itoa(len(g.consumers))}}
		if t.verbose {
			rows[0] = slices.Insert(rows[0], 4, "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH")
			rows[1] = slices.Insert(rows[1], 4, g.epoch, g.targetEpoch)
		}
	}
	return output.WriteTable(t.Out, rows)
}

func (t *groupsTool) offsetRows(g *shownGroup) [][]string {
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"}}
	for _, p := range g.sortedByConsumer() {
		if p.Commit.At < 0 && p.Member == nil {
			continue // listed only because another partition of the topic has an offset
		}
		member, host, client := "-", "-", "-"
		if p.Member != nil {
			member, host, client = p.Member.MemberID, p.Member.ClientHost, p.Member.ClientID
		}
		lag := output.NumberOrDash(p.Lag)
		if p.Commit.At < 0 {
			lag = "-"
		}
		if p.End.Err != nil {
			p.End.Offset = -1
		}
		row := []string{g.Group, p.Topic, strconv.Itoa(int(p.Partition)), output.NumberOrDash(p.Commit.At), output.NumberOrDash(p.End.Offset), lag, member,
			host, client}
		if t.verbose {
			row = slices.Insert(row, 3, output.NumberOrDash(int64(p.Commit.LeaderEpoch)))
		}
		rows = append(rows, row)
	}
	if t.verbose {
		rows[0] = slices.Insert(rows[0], 3, "LEADER-EPOCH")
	}
	return rows
}

// sortedByConsumer returns the partitions ordered by how many partitions their consumer owns, in descending order. Unassigned partitions come last.
func (g *shownGroup) sortedByConsumer() []kadm.GroupMemberLag {
	sorted, reads := g.Lag.Sorted(), map[string]int{}
	reader := func(p kadm.GroupMemberLag) string {
		if p.Member == nil {
			return ""
		}
		return p.Member.MemberID
	}
	for _, p := range sorted {
		if id := reader(p); id != "" {
			reads[id]++
		}
	}
	slices.SortStableFunc(sorted, func(a, b kadm.GroupMemberLag) int {
		return cmp.Or(reads[reader(b)]-reads[reader(a)], strings.Compare(reader(a), reader(b)))
	})
	return sorted
}

// memberRows returns the table of members. It has a GROUP-INSTANCE-ID column only if the group has static members, and an UPGRADED column only if the
// members use both protocols.
func (t *groupsTool) memberRows(g *shownGroup) [][]string {
	static := slices.ContainsFunc(g.consumers, func(c shownConsumer) bool { return c.instance != nil })
	head := []string{"GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS"}
	if static {
		head = slices.Insert(head, 2, "GROUP-INSTANCE-ID")
	}
	mixed := slices.ContainsFunc(g.consumers, func(c shownConsumer) bool { return c.classic != g.consumers[0].classic })
	if t.verbose {
		head = append(head, "CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT")
		if mixed {
			head = append(head, "UPGRADED")
		}
	}
	rows := [][]string{head}
	for _, c := range g.consumers {
		n := 0
		c.assigned.Each(func(string, int32) { n++ })
		row := []string{g.Group, c.id, c.host, c.client, strconv.Itoa(n)}
		if static {
			row = slices.Insert(row, 2, java.OrEmpty(c.instance))
		}
		if t.verbose {
			row = append(row, c.epoch, assignmentText(c.assigned), g.targetEpoch, assignmentText(c.target))
			if mixed {
				row = append(row, strconv.FormatBool(!c.classic))
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// assignmentText formats an assignment as TOPIC:PARTITION,PARTITION;TOPIC:PARTITION, or as a dash if it is empty.
func assignmentText(set kadm.TopicsSet) string {
	var topics []string
	for topic, partitions := range set {
		topics = append(topics, topic+":"+java.JoinIDs(slices.Sorted(maps.Keys(partitions))))
	}
	slices.Sort(topics)
	return output.OrDash(strings.Join(topics, ";"))
}
