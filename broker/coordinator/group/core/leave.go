package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// leaveGroup removes members. In v3 and later, a request can name several members, and an admin client can identify them by instance ID alone. In
// earlier versions, the sender is the member that leaves, and its error is the top-level error.
func (t *step) leaveGroup(q *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	a := kmsg.NewPtrLeaveGroupResponse()
	if q.Group == "" {
		a.ErrorCode = int16(errcode.InvalidGroupID)
		return a
	}
	leaving := q.Members
	if q.Version < 3 {
		leaving = []kmsg.LeaveGroupRequestMember{{MemberID: q.MemberID}}
	}
	g, left := t.edit(q.Group), false
	for _, l := range leaving {
		code := errcode.UnknownMemberID
		if g != nil {
			code = t.leave(g, l)
		}
		left = left || code == errcode.None
		r := kmsg.NewLeaveGroupResponseMember()
		r.MemberID, r.InstanceID, r.ErrorCode = l.MemberID, l.InstanceID, int16(code)
		a.Members = append(a.Members, r)
	}
	if q.Version < 3 {
		a.ErrorCode, a.Members = a.Members[0].ErrorCode, nil
	}
	if left && g.phase != Empty {
		t.rebalanceOrComplete(g)
	}
	return a
}

func (t *step) leave(g *group, l kmsg.LeaveGroupRequestMember) errcode.Code {
	id := l.MemberID
	switch {
	case id == "":
		if l.InstanceID == nil {
			return errcode.UnknownMemberID
		}
		var ok bool
		if id, ok = g.static.Get(*l.InstanceID); !ok {
			return errcode.UnknownMemberID
		}
	case g.isPendingMember(id):
		g.remove(id)
		t.stopTimer(SessionTimer, g, id)
		return errcode.None
	default:
		if code := g.validate(id, l.InstanceID); code != errcode.None {
			return code
		}
	}
	t.stopTimer(SessionTimer, g, id)
	t.addCause(g.id, g.member(id).cause(rebalancelog.Left, kind.Text(l.Reason)))
	t.removeMember(g, g.member(id))
	return errcode.None
}
