package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/offsets"
)

// assigned maps a topic and partition to its group member. The partition counts in those members are incomplete.
type assigned map[string]map[int32]Member

func (a assigned) give(m Member, topic string, partitions []int32) {
	if a[topic] == nil {
		a[topic] = map[int32]Member{}
	}
	for _, p := range partitions {
		a[topic][p] = m
	}
}

// describeNewer describes a group whose protocol DescribeGroups does not support.
func describeNewer(ctx context.Context, c *conn.Cluster, name string) (Group, error) {
	g, reads, err := newerGroup(ctx, c, name)
	switch {
	case err != nil:
	case g.Type == shareType:
		err = addShareOffsets(ctx, c, &g, reads)
	default:
		err = addOffsets(ctx, c, &g, reads)
	}
	g.share()
	return g, err
}

// newerGroup describes a consumer group (KIP-848), a streams group (KIP-1071) or a share group (KIP-932), without its offsets. The error is
// GROUP_ID_NOT_FOUND if the group is none of these or the brokers do not support them.
func newerGroup(ctx context.Context, c *conn.Cluster, name string) (g Group, reads assigned, err error) {
	g, err = conn.AwaitFailover(ctx, c, func(ctx context.Context) (Group, error) {
		g, reads, err = requestNewerGroup(ctx, c, name)
		return g, err
	})
	return g, reads, err
}

func requestNewerGroup(ctx context.Context, c *conn.Cluster, name string) (Group, assigned, error) {
	at := c.Admin.FindGroupCoordinators(ctx, name)[name]
	if at.Err != nil {
		return Group{}, nil, at.Err
	}
	kinds := []func(context.Context, *kgo.Broker, *Group) (assigned, error){describeConsumers, describeStreams, describeShare}
	for _, describe := range kinds {
		g := Group{Name: name, Coordinator: at.NodeID, Members: []Member{}, Offsets: []Offset{}}
		reads, err := describe(ctx, c.Client.Broker(int(at.NodeID)), &g)
		if !isOtherKind(err) {
			return g, reads, err
		}
	}
	return Group{}, nil, kerr.GroupIDNotFound
}

// isOtherKind reports whether err shows that the coordinator has no group of the requested kind. Other errors do not show whether the group exists.
// It matches the text of franz-go's error for an API that the broker lacks, because franz-go does not export that error.
func isOtherKind(err error) bool {
	return errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.UnsupportedVersion) || err != nil && strings.Contains(err.Error(), "broker is too old")
}

func describeConsumers(ctx context.Context, coordinator *kgo.Broker, g *Group) (assigned, error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{g.Name}
	response, err := conn.RequestCoordinator(ctx, coordinator, req)
	if err != nil {
		return nil, err
	}
	reads := assigned{}
	for _, d := range response.(*kmsg.ConsumerGroupDescribeResponse).Groups {
		if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
			return nil, err
		}
		g.State, g.Type, g.Assignor, g.Epoch, g.AssignmentEpoch = d.State, "consumer", d.AssignorName, d.Epoch, d.AssignmentEpoch
		for _, m := range d.Members {
			member := memberOf(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			member.Epoch = max(m.MemberEpoch, 0)
			for _, t := range m.Assignment.TopicPartitions {
				member.has(t.Topic, "-", t.Partitions)
				reads.give(member, t.Topic, t.Partitions)
			}
			g.Members = append(g.Members, member)
		}
	}
	return reads, nil
}

// describeStreams counts tasks as partitions. Each task reads one partition of every topic in its subtopology.
func describeStreams(ctx context.Context, coordinator *kgo.Broker, g *Group) (assigned, error) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{g.Name}
	response, err := conn.RequestCoordinator(ctx, coordinator, req)
	if err != nil {
		return nil, err
	}
	reads := assigned{}
	for _, d := range response.(*kmsg.StreamsGroupDescribeResponse).Groups {
		if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
			return nil, err
		}
		g.State, g.Type, g.Epoch, g.AssignmentEpoch = d.State, "streams", d.Epoch, d.AssignmentEpoch
		topics := map[string][]string{}
		if d.Topology != nil {
			for _, s := range d.Topology.Subtopologies {
				topics[s.SubtopologyID] = slices.Clone(s.SourceTopics)
				for _, own := range s.RepartitionSourceTopics {
					topics[s.SubtopologyID] = append(topics[s.SubtopologyID], own.Topic)
				}
			}
		}
		for _, m := range d.Members {
			member := memberOf(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			member.Epoch = max(m.MemberEpoch, 0)
			for _, task := range m.Assignment.ActiveTasks {
				member.has(task.SubtopologyID, "_", task.Partitions)
				for _, topic := range topics[task.SubtopologyID] {
					reads.give(member, topic, task.Partitions)
				}
			}
			g.Members = append(g.Members, member)
		}
	}
	return reads, nil
}

func memberOf(id string, instance *string, client, host string) Member {
	m := Member{ID: id, ClientID: client, Host: host}
	if instance != nil {
		m.InstanceID = *instance
	}
	return m
}

// addOffsets adds the offsets and lag of the partitions that are assigned to the group or have a committed offset.
func addOffsets(ctx context.Context, c *conn.Cluster, g *Group, reads assigned) error {
	committed, err := FetchOffsets(ctx, c, g.Name)
	if err != nil {
		return err
	}
	all := committed.Partitions()
	for topic, partitions := range reads {
		for p := range partitions {
			all.Add(topic, p)
		}
	}
	if len(all) == 0 {
		return nil
	}
	topics, err := c.Admin.ListTopics(ctx, all.Topics()...)
	if err != nil {
		return err
	}
	logs, err := reached(ctx, c, all.Topics()...)
	if err != nil {
		return err
	}
	for _, t := range all.Sorted() {
		for _, p := range t.Partitions {
			at, read := committed.Lookup(t.Topic, p)
			if _, exists := topics[t.Topic].Partitions[p]; !exists && !read && topics[t.Topic].Err == nil {
				continue // the topics of a Streams task may have different partition counts
			}
			o := Offset{Topic: t.Topic, Partition: p, Committed: -1, Start: -1, End: -1, Lag: -1}
			if read && at.Err == nil {
				o.Committed = at.At
			}
			o.setBounds(logs)
			if m, ok := reads[t.Topic][p]; ok {
				o.Member, o.ClientID, o.Host = m.ID, m.ClientID, m.Host
			}
			g.TotalLag += max(o.Lag, 0)
			g.Offsets = append(g.Offsets, o)
		}
	}
	return nil
}

// reached returns the start and end offsets of the partitions whose leaders respond.
func reached(ctx context.Context, c *conn.Cluster, topics ...string) (b offsets.Bounds, err error) {
	if b.Start, err = Answered(c.Admin.ListStartOffsets(ctx, topics...)); err == nil {
		b.End, err = Answered(c.Admin.ListEndOffsets(ctx, topics...))
	}
	return b, err
}

// Answered returns a kadm result with a nil error if the request failed only for some brokers or for partitions without a leader. Those partitions
// are missing from the result. Other errors are returned unchanged.
func Answered[T any](found T, err error) (T, error) {
	if _, some := errors.AsType[*kadm.ShardErrors](err); some {
		err = nil
	}
	return found, err
}

// errNoLeader is the error for a partition that is missing from all responses.
var errNoLeader = errors.New("no response from the partition leader")

// setBounds sets the start offset, end offset and lag of the partition. Without a committed offset, all records count as lag.
func (o *Offset) setBounds(logs offsets.Bounds) {
	start, reached := logs.Start.Lookup(o.Topic, o.Partition)
	end, ok := logs.End.Lookup(o.Topic, o.Partition)
	switch err := errors.Join(logs.End[o.Topic][-1].Err, start.Err, end.Err); { // partition -1 holds the error for an unknown topic
	case err != nil:
		o.Error = err.Error()
	case !ok || !reached:
		o.Error = errNoLeader.Error()
	default:
		o.Start, o.End = start.Offset, end.Offset
		o.Lag = max(o.End-max(o.Committed, o.Start), 0)
	}
}

// CheckSameKind rejects cloning a share group into a consumer group, which would consume different records than the source group.
func CheckSameKind(ctx context.Context, c *conn.Cluster, group string, target *conn.Cluster, name string) error {
	within, cancel := c.Within(ctx)
	defer cancel()
	if from, err := describeNewer(within, c, group); err != nil || from.Type != shareType {
		return nil // a principal without DESCRIBE may still fetch the offsets
	}
	if to, err := describeNewer(within, target, name); err != nil || to.Type != shareType {
		return fmt.Errorf("group %s is a share group, but %s is not: create it by starting and stopping a share consumer first", group, name)
	}
	return nil
}
