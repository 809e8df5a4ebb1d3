package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/internal/topicpart"
)

// The group types, as ListGroups reports them.
const (
	classicType  = "classic"
	consumerType = "consumer" // KIP-848
	shareType    = "share"    // KIP-932; share coordinators store the offsets of these groups
	streamsType  = "streams"  // KIP-1071
)

// stateDead is the state of a group that does not exist.
const stateDead = "Dead"

// errNotInResponse is the error for a group that a coordinator left out of its response.
var errNotInResponse = errors.New("the coordinator's response does not contain the group")

// description is what the requests so far have shown about one group.
type description struct {
	Group
	// owners holds the member of each assigned partition. The partition counts in those members are incomplete.
	owners map[string]map[int32]Member
	// subscribed lists the topics that the members of a classic group subscribe to.
	subscribed []string
	// err is set once a request has failed for this group. Later requests skip the group.
	err error
}

// descriptions maps a group ID to its description.
type descriptions map[string]*description

// names returns the sorted IDs of the groups that match.
func (all descriptions) names(match func(*description) bool) (names []string) {
	for name, d := range all {
		if match(d) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// fail sets the error of the named groups.
func (all descriptions) fail(names []string, err error) {
	for _, name := range names {
		all[name].err = err
	}
}

// accept records the error code of a group in a response. It returns the group's description, or nil if the code is an error or the group was not
// requested.
func (all descriptions) accept(name string, code int16) *description {
	d := all[name]
	if d == nil {
		return nil
	}
	if d.err = kerr.ErrorForCode(code); d.err != nil {
		return nil
	}
	return d
}

func (d *description) assign(m Member, topic string, partitions []int32) {
	for _, p := range partitions {
		topicpart.Put(d.owners, topic, p, m)
	}
}

// describeMembers describes groups of any type without their offsets. It sends each coordinator at most one request per group type. The error of a
// group that does not exist is GROUP_ID_NOT_FOUND.
func describeMembers(ctx context.Context, c *conn.Cluster, names []string) descriptions {
	all := make(descriptions, len(names))
	for _, name := range names {
		all[name] = &description{
			Group:  Group{Name: name, Coordinator: -1, Members: []Member{}, Offsets: []Offset{}},
			owners: map[string]map[int32]Member{}, err: errNotInResponse,
		}
	}
	if len(all) == 0 {
		return all
	}
	describeClassic(ctx, c, all)
	byCoordinator := map[int32]descriptions{}
	for name, d := range all {
		if errors.Is(d.err, kerr.GroupIDNotFound) {
			if byCoordinator[d.Coordinator] == nil {
				byCoordinator[d.Coordinator] = descriptions{}
			}
			byCoordinator[d.Coordinator][name] = d
		}
	}
	var wg sync.WaitGroup
	for id, some := range byCoordinator {
		wg.Go(func() { describeNewer(ctx, c.Client.Broker(int(id)), some) })
	}
	wg.Wait()
	return all
}

// describeOne describes one group without its offsets, and waits for a coordinator failover if necessary.
func describeOne(ctx context.Context, c *conn.Cluster, name string, retriable ...error) (Group, error) {
	return conn.AwaitFailover(ctx, c, func(ctx context.Context) (Group, error) {
		d := describeMembers(ctx, c, []string{name})[name]
		return d.Group, d.err
	}, retriable...)
}

// isShareGroup reports whether the group is known to be a share group. A principal without DESCRIBE cannot tell, but may still use the offsets.
func isShareGroup(ctx context.Context, c *conn.Cluster, name string) bool {
	g, err := describeOne(ctx, c, name)
	return err == nil && g.GroupType == shareType
}

// describeClassic sends DescribeGroups, which also finds the coordinator of every group. It does not use kadm, which fails the whole request if the
// principal may not describe one of the groups.
func describeClassic(ctx context.Context, c *conn.Cluster, all descriptions) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = all.names(func(*description) bool { return true })
	for _, shard := range c.RequestCoordinators(ctx, req) {
		requested := shard.Req.(*kmsg.DescribeGroupsRequest).Groups
		if shard.Err != nil {
			all.fail(requested, shard.Err)
			continue
		}
		for _, name := range requested {
			all[name].Coordinator = shard.Meta.NodeID
		}
		for _, g := range shard.Resp.(*kmsg.DescribeGroupsResponse).Groups {
			if g.ErrorCode == 0 && g.State == stateDead {
				g.ErrorCode = kerr.GroupIDNotFound.Code // Versions before 6 have no error code for an unknown group.
			}
			if d := all.accept(g.Group, g.ErrorCode); d != nil {
				d.setClassic(&g)
			}
		}
	}
}

func (d *description) setClassic(g *kmsg.DescribeGroupsResponseGroup) {
	d.GroupType, d.State, d.Type, d.Assignor = classicType, g.State, g.ProtocolType, g.Protocol
	for _, m := range g.Members {
		member := memberOf(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
		if g.ProtocolType == "consumer" {
			// Both fields are empty during a rebalance, and the coordinator does not validate them, so use as much as can be decoded.
			var subscription kmsg.ConsumerMemberMetadata
			var assignment kmsg.ConsumerMemberAssignment
			_, _ = subscription.ReadFrom(m.ProtocolMetadata), assignment.ReadFrom(m.MemberAssignment)
			d.subscribed = append(d.subscribed, subscription.Topics...)
			for _, t := range assignment.Topics {
				member.has(t.Topic, "-", t.Partitions)
				d.assign(member, t.Topic, t.Partitions)
			}
		}
		d.Members = append(d.Members, member)
	}
	slices.SortFunc(d.Members, func(a, b Member) int {
		if (a.InstanceID == "") != (b.InstanceID == "") {
			return strings.Compare(b.InstanceID, a.InstanceID) // Static members come first.
		}
		return cmp.Or(strings.Compare(a.InstanceID, b.InstanceID), strings.Compare(a.ID, b.ID))
	})
}

// describeNewer tries each of the other group types for the groups of one coordinator that are not classic groups.
func describeNewer(ctx context.Context, coordinator *kgo.Broker, all descriptions) {
	for _, describe := range []func(context.Context, *kgo.Broker, []string, descriptions) error{describeConsumers, describeStreams, describeShares} {
		names := all.names(func(d *description) bool { return errors.Is(d.err, kerr.GroupIDNotFound) })
		if len(names) == 0 {
			return
		}
		if err := describe(ctx, coordinator, names, all); err != nil {
			all.fail(names, err)
		}
		all.fail(all.names(func(d *description) bool { return rawgroups.IsUnsupported(d.err) }), kerr.GroupIDNotFound)
	}
}

func describeConsumers(ctx context.Context, coordinator *kgo.Broker, names []string, all descriptions) error {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = names
	response, err := conn.RequestCoordinator(ctx, coordinator, req)
	if err != nil {
		return err
	}
	for _, g := range response.(*kmsg.ConsumerGroupDescribeResponse).Groups {
		d := all.accept(g.Group, g.ErrorCode)
		if d == nil {
			continue
		}
		d.GroupType, d.Type, d.State, d.Assignor, d.Epoch, d.AssignmentEpoch = consumerType, consumerType, g.State, g.AssignorName, g.Epoch, g.AssignmentEpoch
		for _, m := range g.Members {
			member := memberOf(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			member.Epoch = max(m.MemberEpoch, 0)
			for _, t := range m.Assignment.TopicPartitions {
				member.has(t.Topic, "-", t.Partitions)
				d.assign(member, t.Topic, t.Partitions)
			}
			d.Members = append(d.Members, member)
		}
	}
	return nil
}

// describeStreams counts tasks as partitions. Each task reads one partition of every topic in its subtopology.
func describeStreams(ctx context.Context, coordinator *kgo.Broker, names []string, all descriptions) error {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = names
	response, err := conn.RequestCoordinator(ctx, coordinator, req)
	if err != nil {
		return err
	}
	for _, g := range response.(*kmsg.StreamsGroupDescribeResponse).Groups {
		d := all.accept(g.Group, g.ErrorCode)
		if d == nil {
			continue
		}
		d.GroupType, d.Type, d.State, d.Epoch, d.AssignmentEpoch = streamsType, streamsType, g.State, g.Epoch, g.AssignmentEpoch
		topics := map[string][]string{}
		if g.Topology != nil {
			for _, s := range g.Topology.Subtopologies {
				topics[s.SubtopologyID] = slices.Clone(s.SourceTopics)
				for _, own := range s.RepartitionSourceTopics {
					topics[s.SubtopologyID] = append(topics[s.SubtopologyID], own.Topic)
				}
			}
		}
		for _, m := range g.Members {
			member := memberOf(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			member.Epoch = max(m.MemberEpoch, 0)
			for _, task := range m.Assignment.ActiveTasks {
				member.has(task.SubtopologyID, "_", task.Partitions)
				for _, topic := range topics[task.SubtopologyID] {
					d.assign(member, topic, task.Partitions)
				}
			}
			d.Members = append(d.Members, member)
		}
	}
	return nil
}

// describeShares describes share groups. If several members consume a partition, the result assigns it to none of them.
func describeShares(ctx context.Context, coordinator *kgo.Broker, names []string, all descriptions) error {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = names
	response, err := conn.RequestCoordinator(ctx, coordinator, req)
	if err != nil {
		return err
	}
	for _, g := range response.(*kmsg.ShareGroupDescribeResponse).Groups {
		d := all.accept(g.GroupID, g.ErrorCode)
		if d == nil {
			continue
		}
		d.GroupType, d.Type, d.State, d.Assignor, d.Epoch, d.AssignmentEpoch = shareType, shareType, g.GroupState, g.Assignor, g.GroupEpoch, g.AssignmentEpoch
		for _, m := range g.Members {
			member := memberOf(m.MemberID, nil, m.ClientID, m.ClientHost)
			member.Epoch = max(m.MemberEpoch, 0)
			for _, t := range m.Assignment.TopicPartitions {
				member.has(t.Topic, "-", t.Partitions)
				for _, p := range t.Partitions {
					owner := member
					if _, shared := d.owners[t.Topic][p]; shared {
						owner = Member{}
					}
					topicpart.Put(d.owners, t.Topic, p, owner)
				}
			}
			d.Members = append(d.Members, member)
		}
	}
	return nil
}

func memberOf(id string, instance *string, client, host string) Member {
	return Member{ID: id, InstanceID: conn.OrEmpty(instance), ClientID: client, Host: host}
}

// CheckSameKind rejects cloning a share group into a consumer group, which would consume different records than the source group.
//
// Unstable: CheckSameKind is exported only for kvorum's own packages.
func CheckSameKind(ctx context.Context, c *conn.Cluster, group string, target *conn.Cluster, name string) error {
	within, cancel := c.Within(ctx)
	defer cancel()
	if isShareGroup(within, c, group) && !isShareGroup(within, target, name) {
		return fmt.Errorf("group %s is a share group, but %s is not: create it by starting and stopping a share consumer first", group, name)
	}
	return nil
}
