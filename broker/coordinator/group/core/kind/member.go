package kind

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// Member epochs with a special meaning in heartbeats.
const (
	Joining       = 0
	Leaving       = -1
	LeavingStatic = -2 // a static member leaves temporarily
)

// Member holds the member fields that all non-classic group types share.
type Member struct {
	ID              string
	Epoch, Previous int32
	Instance, Rack  *string // group.instance.id and client.rack; nil if not set

	ClientID, ClientHost string
}

// SetEpoch sets the member epoch and saves the previous epoch.
func (m *Member) SetEpoch(epoch int32) { m.Previous, m.Epoch = m.Epoch, epoch }

// Cause returns a rebalance cause that refers to the member.
func (m *Member) Cause(why rebalancelog.Why, detail string) rebalancelog.Cause {
	return rebalancelog.Cause{Why: why, Member: m.ID, Instance: Text(m.Instance), ClientID: m.ClientID, Host: m.ClientHost, Detail: detail}
}

// IndexInstance adds the member to an index of instance IDs, or removes it. It does not remove an entry that another member has since taken over.
func (m *Member) IndexInstance(static Tree[string], has bool) {
	if m.Instance == nil {
		return
	}
	if has {
		static.Set(*m.Instance, m.ID)
	} else if static.Find(*m.Instance) == m.ID {
		static.Delete(*m.Instance)
	}
}

// StaticMember returns the member with an instance ID, or nil.
func StaticMember[M any](members Tree[*M], static Tree[string], instance *string) (m *M) {
	if instance == nil {
		return nil
	}
	if id, ok := static.Get(*instance); ok {
		m, _ = members.Get(id)
	}
	return m
}

// UnknownMember returns the error for a heartbeat with a member ID that the group does not have.
func (t *Turn) UnknownMember(id string) error {
	return errcode.New(errcode.UnknownMemberID, "Member %s is not a member of group %s.", id, t.Group)
}

// CheckInstance checks that a heartbeat comes from this static member, or that the member has released its instance ID to the sender.
func (m *Member) CheckInstance(sender string, epoch int32) error {
	switch {
	case epoch == Joining && m.Epoch == Joining && m.ID == sender:
		return nil // the member repeats a join whose assignment was only partly appended
	case epoch == Joining && m.Epoch != LeavingStatic:
		return errcode.New(errcode.UnreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the instance id is owned by "+
			"%s member.", sender, Text(m.Instance), m.ID)
	case epoch != Joining && m.ID != sender:
		return errcode.New(errcode.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", sender, Text(m.Instance), m.ID)
	}
	return nil
}

// Fenced returns the error for a heartbeat whose epoch is not the member's. groupType is the lower-case name of the group type.
func (m *Member) Fenced(groupType string, epoch int32) error {
	relation := "smaller"
	if epoch > m.Epoch {
		relation = "greater"
	}
	return errcode.New(errcode.FencedMemberEpoch, "The %s group member has a %s member epoch (%d) than the one known by the group coordinator (%d). "+
		"The member must abandon all its partitions and rejoin.", groupType, relation, epoch, m.Epoch)
}

// LeaveGroup calls leave for each member that a request names, and returns the response. In v3 and later, a request can name several members, and an
// admin client can identify them by instance ID alone. In earlier versions, the sender is the member that leaves, and its error is the top-level error.
func LeaveGroup(q *kmsg.LeaveGroupRequest, leave func(kmsg.LeaveGroupRequestMember) errcode.Code) *kmsg.LeaveGroupResponse {
	a := kmsg.NewPtrLeaveGroupResponse()
	if q.Version < 3 {
		a.ErrorCode = int16(leave(kmsg.LeaveGroupRequestMember{MemberID: q.MemberID}))
		return a
	}
	for _, l := range q.Members {
		a.Members = append(a.Members, kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID, ErrorCode: int16(leave(l))})
	}
	return a
}
