package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// The states of a consumer group (ConsumerGroupState).
const (
	Empty       = "Empty"
	Assigning   = "Assigning"   // no target assignment for the group epoch yet
	Reconciling = "Reconciling" // members are converging on the target assignment
	Settled     = "Stable"
)

// Phases lists all states.
var Phases = []string{Empty, Assigning, Reconciling, Settled}

// Phase implements kind.Group.
func (g *Group) Phase() string {
	switch {
	case g.members.Len() == 0:
		return Empty
	case g.epoch > g.target.Epoch:
		return Assigning
	}
	for _, m := range g.members.Scan {
		if !m.reconciled(g.target.Epoch) {
			return Reconciling
		}
	}
	return Settled
}

// Members implements kind.Group.
func (g *Group) Members() int { return g.members.Len() }

// Subscribed implements kind.Group.
func (g *Group) Subscribed(topic string) bool { return g.topics.Has(topic) }

// UnsubscribedSince implements kind.Group. An unresolved regular expression may match any topic.
func (g *Group) UnsubscribedSince(topic string) (sinceMs int64, unread bool) {
	if g.members.Len() == 0 {
		return g.target.ComputedMs, true
	}
	return 0, !g.Subscribed(topic) && g.expressions.Len() <= g.resolved.Len()
}

// MayCommit implements kind.Group.
func (g *Group) MayCommit(c *kind.Commit) errcode.Code {
	return kind.MayCommit(g.members, c, (*Member).ownedSince)
}

// MayFetch implements kind.Group.
func (g *Group) MayFetch(member *string, epoch int32) errcode.Code {
	return kind.MayFetch(g.members, member, epoch)
}

// Describe returns the group's ConsumerGroupDescribe response. assignors is the value of group.consumer.assignors.
func (g *Group) Describe(topics *kind.Topics, assignors []string) kmsg.ConsumerGroupDescribeResponseGroup {
	a := kmsg.NewConsumerGroupDescribeResponseGroup()
	a.Group, a.State, a.Epoch, a.AssignmentEpoch, a.AssignorName = g.id, g.Phase(), g.epoch, g.target.Epoch, g.preferred(assignors)
	a.Members = make([]kmsg.ConsumerGroupDescribeResponseGroupMember, 0, g.members.Len())
	for id, m := range g.members.Scan {
		r := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		r.MemberID, r.InstanceID, r.RackID, r.MemberEpoch, r.ClientID, r.ClientHost = id, m.Instance, m.Rack, m.Epoch, m.ClientID, m.ClientHost
		r.SubscribedTopics, r.SubscribedTopicRegex = slices.Concat([]string{}, m.Topics), m.Expression
		r.TargetAssignment = described(topics, ordered(g.target.Of.Find(id)))
		owned := topicsOf(slices.Concat(m.Assigned, m.Revoking)) // the member owns the partitions that it revokes until it acknowledges the revocation
		r.Assignment = described(topics, merged(owned))
		if r.MemberType = 1; m.Classic != nil {
			r.MemberType = 0
		}
		a.Members = append(a.Members, r)
	}
	return a
}

// merged merges the entries that refer to the same topic.
func merged(topics []assignor.Topic) []assignor.Topic {
	slices.SortStableFunc(topics, func(a, b assignor.Topic) int { return a.ID.Compare(b.ID) })
	var out []assignor.Topic
	for _, t := range topics {
		if n := len(out); n > 0 && out[n-1].ID == t.ID {
			out[n-1].Partitions = slices.Sorted(slices.Values(slices.Concat(out[n-1].Partitions, t.Partitions)))
		} else {
			out = append(out, t)
		}
	}
	return out
}

// described adds topic names to an assignment and omits deleted topics.
func described(topics *kind.Topics, partitions []assignor.Topic) kmsg.Assignment {
	a := kmsg.NewAssignment()
	a.TopicPartitions = []kmsg.AssignmentTopicPartition{}
	for _, t := range partitions {
		if topic := topics.Topic(t.ID); topic != nil {
			a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: t.ID, Topic: topic.Name, Partitions: t.Partitions})
		}
	}
	return a
}
