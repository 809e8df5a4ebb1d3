package core

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

func (t *step) syncGroup(token logcore.Token, q *kmsg.SyncGroupRequest) {
	if q.Group == "" {
		t.rejectSync(token, errcode.InvalidGroupID)
		return
	}
	g := t.edit(q.Group)
	if code := g.validateSync(q); code != errcode.None {
		t.rejectSync(token, code)
		return
	}
	m := g.member(q.MemberID)
	if m.sync != 0 {
		// The client has abandoned its earlier SyncGroup.
		t.rejectSync(m.sync, errcode.RebalanceInProgress)
	}
	g.pendingSync.Delete(m.id)
	if g.pendingSync.Len() == 0 {
		t.stopTimer(SyncTimer, g, "")
	}
	if g.phase == Stable {
		t.respond(token, g.syncResponse(m))
		return
	}
	g.change(m, func(m *member) { m.sync = token })
	if g.leader == m.id {
		t.assign(g, q.GroupAssignment)
	}
}

func (g *group) validateSync(q *kmsg.SyncGroupRequest) errcode.Code {
	if g == nil || g.phase == Empty {
		return errcode.UnknownMemberID
	}
	if code := g.validate(q.MemberID, q.InstanceID); code != errcode.None {
		return code
	}
	switch {
	case q.Generation != g.generation:
		return errcode.IllegalGeneration
	case q.ProtocolType != nil && g.protocolType != "" && *q.ProtocolType != g.protocolType,
		q.Protocol != nil && g.protocol != nil && *q.Protocol != *g.protocol:
		return errcode.InconsistentGroupProtocol
	case g.phase == PreparingRebalance:
		return errcode.RebalanceInProgress
	}
	return errcode.None
}

// assign applies the leader's assignment. It makes the group stable, writes its record and responds to all waiting members. A member that the leader
// omitted gets an empty assignment. Assignments for unknown members are ignored.
func (t *step) assign(g *group, assignments []kmsg.SyncGroupRequestGroupAssignment) {
	given := make(map[string][]byte, len(assignments))
	for _, a := range assignments {
		given[a.MemberID] = a.MemberAssignment
	}
	before := g.all()
	for _, m := range before {
		g.change(m, func(m *member) { m.assignment, m.sync = bytes.Clone(given[m.id]), 0 })
	}
	// As in Apache Kafka, the record's timestamp is the time at which the group entered CompletingRebalance.
	t.save(g)
	g.previous, g.phase = g.phase, Stable
	t.out.Rebalances++
	for _, m := range before {
		if m.sync != 0 {
			t.respond(m.sync, g.syncResponse(g.member(m.id)))
			t.resetSession(g, m) // The member's session was suspended while it waited.
		}
	}
}

func (g *group) syncResponse(m *member) *kmsg.SyncGroupResponse {
	a := kmsg.NewPtrSyncGroupResponse()
	a.ProtocolType, a.Protocol, a.MemberAssignment = &g.protocolType, g.protocol, m.assignment
	return a
}

func (t *step) rejectSync(token logcore.Token, code errcode.Code) {
	a := kmsg.NewPtrSyncGroupResponse()
	a.ErrorCode = int16(code)
	t.respond(token, a)
}

// heartbeat refreshes a member's session.
func (t *step) heartbeat(q *kmsg.HeartbeatRequest) errcode.Code {
	if q.Group == "" {
		return errcode.InvalidGroupID
	}
	g, ok := t.groups.Get(q.Group)
	if !ok {
		return errcode.UnknownMemberID
	}
	if code := g.validate(q.MemberID, q.InstanceID); code != errcode.None {
		return code
	}
	if q.Generation != g.generation {
		return errcode.IllegalGeneration
	}
	t.resetSession(g, g.member(q.MemberID))
	if g.phase == PreparingRebalance {
		return errcode.RebalanceInProgress
	}
	return errcode.None
}
