package share

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
)

// The states of a share group (ShareGroupState).
const (
	Empty   = "Empty"
	Settled = "Stable"
)

// Phases lists all states.
var Phases = []string{Empty, Settled}

// Phase implements kind.Group.
func (g *Group) Phase() string {
	if g.members.Len() == 0 {
		return Empty
	}
	return Settled
}

// Describe returns the group's ShareGroupDescribe response.
func (g *Group) Describe(topics *kind.Topics) kmsg.ShareGroupDescribeResponseGroup {
	a := kmsg.NewShareGroupDescribeResponseGroup()
	a.GroupID, a.GroupState, a.GroupEpoch, a.AssignmentEpoch, a.Assignor = g.id, g.Phase(), g.epoch, g.target.Epoch, "simple"
	a.Members = make([]kmsg.ShareGroupDescribeResponseGroupMember, 0, g.members.Len())
	for _, m := range g.members.Scan {
		r := kmsg.NewShareGroupDescribeResponseGroupMember()
		r.MemberID, r.RackID, r.MemberEpoch, r.ClientID, r.ClientHost = m.ID, m.Rack, m.Epoch, m.ClientID, m.ClientHost
		r.SubscribedTopicNames = slices.Concat([]string{}, m.Topics)
		r.Assignment.TopicPartitions = []kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{}
		for _, assigned := range m.Assigned {
			if topic := topics.Topic(assigned.ID); topic != nil {
				r.Assignment.TopicPartitions = append(r.Assignment.TopicPartitions, kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
					TopicID: assigned.ID, Topic: topic.Name, Partitions: assigned.Partitions,
				})
			}
		}
		a.Members = append(a.Members, r)
	}
	return a
}

// IsInitializing reports whether the share coordinators are initializing any new partitions for the group.
func (g *Group) IsInitializing() bool {
	return len(g.status().initializing.without(g.status().initialized)) > 0
}

// InitializedPartitions returns the group's initialized partitions.
func (g *Group) InitializedPartitions() Parts { return g.status().initialized }
