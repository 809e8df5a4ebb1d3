package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// leaveGroup removes members.
func (t *step) leaveGroup(q *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	if q.Group == "" {
		return &kmsg.LeaveGroupResponse{ErrorCode: int16(errcode.InvalidGroupID)}
	}
	g, left := t.edit(q.Group), false
	a := kind.LeaveGroup(q, func(l kmsg.LeaveGroupRequestMember) errcode.Code {
		code := t.leave(g, l)
		left = left || code == errcode.None
		return code
	})
	if left && g.phase != Empty {
		t.rebalanceOrComplete(g)
	}
	return a
}

func (t *step) leave(g *group, l kmsg.LeaveGroupRequestMember) errcode.Code {
	id := l.MemberID
	switch {
	case g == nil, id == "" && !g.hasInstance(l.InstanceID):
		return errcode.UnknownMemberID
	case id == "":
		id = g.static.Find(*l.InstanceID)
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
