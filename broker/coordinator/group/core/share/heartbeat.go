package share

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// Check performs the heartbeat validation that needs no group state (GroupCoordinatorService.throwIfShareGroupHeartbeatRequestIsInvalid).
func Check(q *kmsg.ShareGroupHeartbeatRequest) error {
	blank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	why := ""
	switch {
	case blank(&q.MemberID):
		why = "MemberId can't be empty."
	case blank(&q.GroupID):
		why = "GroupId can't be empty."
	case blank(q.RackID):
		why = "RackId can't be empty."
	case q.MemberEpoch == kind.Joining && len(q.SubscribedTopicNames) == 0:
		why = "SubscribedTopicNames must be set in first request."
	case q.MemberEpoch < kind.Leaving:
		why = "MemberEpoch is invalid."
	default:
		return nil
	}
	return errcode.New(errcode.InvalidRequest, "%s", why)
}

// ErrorResponse returns the error response for a rejected heartbeat.
func ErrorResponse(err error) *kmsg.ShareGroupHeartbeatResponse {
	a := kmsg.NewPtrShareGroupHeartbeatResponse()
	code, message := errcode.From(err)
	a.ErrorCode, a.ErrorMessage = int16(code), message
	return a
}

// heartbeat keeps a member alive and returns its assignment (GroupMetadataManager.shareGroupHeartbeat). The request has already passed Check.
func (g *Group) heartbeat(t *kind.Turn, q *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	old, err := g.heartbeatMember(t, q)
	if err != nil {
		return ErrorResponse(err)
	}
	if q.MemberEpoch == kind.Leaving {
		g.fenceMember(t, old, rebalancelog.Left, "")
		a := kmsg.NewPtrShareGroupHeartbeatResponse()
		a.MemberID, a.MemberEpoch = &old.ID, kind.Leaving
		return a
	}
	next := updated(t, old, q)
	if g.bytes-old.size()+next.size() > maxBytes && next.size() > old.size() {
		return ErrorResponse(errcode.New(errcode.GroupMaxSizeReached, "The metadata of the group's members exceeds the limit of %d bytes.", maxBytes))
	}
	changed := !slices.Equal(old.Topics, next.Topics)
	if g.member(next.ID) == nil {
		t.AddCause(next.Cause(rebalancelog.Joined, ""))
	} else if changed {
		t.AddCause(next.Cause(rebalancelog.Changed, ""))
	}
	if g.member(next.ID) == nil || !next.sameMetadata(old) {
		t.Write(kind.Key{Type: typeMember, Group: g.id, Part: next.ID}, next.metadata())
	}
	more := g.target.Epoch >= g.epoch && g.hasUnassigned(t.Topics)
	if more && !changed {
		t.AddCause(rebalancelog.Cause{Why: rebalancelog.Topics, Detail: "more partitions were initialized"})
	}
	bumped := g.refresh(t, changed || more)
	g.assign(t)
	m := g.reconcile(t, g.member(next.ID), bumped)
	g.resetSession(t, m)
	g.initializeMissing(t)

	a := kmsg.NewPtrShareGroupHeartbeatResponse()
	a.MemberID, a.MemberEpoch = &m.ID, m.Epoch
	a.HeartbeatIntervalMillis = t.HeartbeatMs("share.heartbeat.interval.ms", rules(t).Heartbeat, g.members.Len(), g.waitingMembers())
	if q.MemberEpoch == kind.Joining || q.SubscribedTopicNames != nil || !sameTopics(old.Assigned, m.Assigned) {
		a.Assignment = assignment(m)
	}
	return a
}

// maxBytes limits the total size of the members' metadata. 1,000 members that each subscribe to 1,000 topics with maximum-length names would need
// about twice the limit.
const maxBytes = 100 << 20

func assignment(m *Member) *kmsg.ShareGroupHeartbeatResponseAssignment {
	a := &kmsg.ShareGroupHeartbeatResponseAssignment{TopicPartitions: []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{}}
	for _, topic := range m.Assigned {
		a.TopicPartitions = append(a.TopicPartitions, kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{
			TopicID: topic.ID, Partitions: topic.Partitions,
		})
	}
	return a
}

// heartbeatMember returns the member that sent a heartbeat, or a new member.
func (g *Group) heartbeatMember(t *kind.Turn, q *kmsg.ShareGroupHeartbeatRequest) (*Member, error) {
	m := g.member(q.MemberID)
	switch {
	case m == nil && q.MemberEpoch != kind.Leaving && g.members.Len() >= rules(t).MaxSize:
		return nil, errcode.New(errcode.GroupMaxSizeReached, "The share group has reached its maximum capacity of %d members.", rules(t).MaxSize)
	case m == nil && q.MemberEpoch != kind.Joining:
		return nil, t.UnknownMember(q.MemberID)
	case m == nil:
		return newMember(q.MemberID), nil
	case q.MemberEpoch == kind.Joining, q.MemberEpoch == kind.Leaving, q.MemberEpoch == m.Epoch, q.MemberEpoch == m.Previous:
		return m, nil // a member at the previous epoch has missed a response
	case q.MemberEpoch > m.Epoch:
		return nil, m.Fenced("share", q.MemberEpoch)
	}
	return nil, errcode.New(errcode.FencedMemberEpoch, "The share group member has a smaller member epoch (%d) than the one known by the group "+
		"coordinator (%d), and it does not match the previous member epoch (%d). The member must abandon all its partitions and rejoin.",
		q.MemberEpoch, m.Epoch, m.Previous)
}

// updated returns the member with a heartbeat's fields applied. A null field is unchanged.
func updated(t *kind.Turn, old *Member, q *kmsg.ShareGroupHeartbeatRequest) *Member {
	m := *old
	m.ClientID, m.ClientHost = t.Client.ID, t.Client.Host
	m.Rack = cmp.Or(q.RackID, old.Rack)
	if q.SubscribedTopicNames != nil {
		m.Topics = kind.SortedSet(q.SubscribedTopicNames)
	}
	return &m
}

// refresh bumps the group epoch if bump is set or if the subscribed topics have changed. It reports whether it bumped the epoch.
func (g *Group) refresh(t *kind.Turn, bump bool) bool {
	if !bump && !t.Stale(g.checked, g.checkedMs) {
		return false
	}
	hash := t.Topics.Hash(g.topics.Keys())
	if hash != g.hash && !bump {
		t.AddCause(rebalancelog.Cause{Why: rebalancelog.Topics, Detail: t.Topics.DescribeChanges(g.checked, g.topics.Has)})
	}
	if bump = bump || hash != g.hash; bump {
		t.Write(kind.Key{Type: typeGroup, Group: g.id}, groupValue(g.epoch+1, hash))
		t.Rebalanced = true
	}
	g.checked, g.checkedMs = t.Topics.Offset(), t.NowMs
	return bump
}
