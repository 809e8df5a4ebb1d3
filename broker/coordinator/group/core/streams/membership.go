package streams

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// heartbeatMember returns the member that sent a heartbeat, or a new member. If replaces is set, the result is the previous instance of a restarted static
// member, which the sender replaces.
func (g *Group) heartbeatMember(t *kind.Turn, q *kmsg.StreamsGroupHeartbeatRequest) (m *Member, replaces bool, err error) {
	joins := q.MemberEpoch == kind.Joining
	if q.InstanceID != nil {
		if m = g.staticMember(q.InstanceID); m != nil || !joins {
			return m, joins, g.checkStatic(m, q)
		}
	}
	m = g.member(q.MemberID)
	switch {
	case m != nil:
		return m, false, checkEpoch(m, q)
	case !joins:
		return nil, false, t.UnknownMember(q.MemberID)
	case g.members.Len() >= rules(t).MaxSize:
		return nil, false, errcode.New(errcode.GroupMaxSizeReached, "The streams group has reached its maximum capacity of %d members.",
			rules(t).MaxSize)
	}
	return newMember(q.MemberID), false, nil
}

// checkStatic checks that a heartbeat comes from the owner of the instance ID, or that the previous owner has released the ID.
func (g *Group) checkStatic(m *Member, q *kmsg.StreamsGroupHeartbeatRequest) error {
	if m == nil {
		return errcode.New(errcode.UnknownMemberID, "Instance id %s is unknown.", *q.InstanceID)
	}
	if err := m.CheckInstance(q.MemberID, q.MemberEpoch); err != nil || q.MemberEpoch <= kind.Joining {
		return err
	}
	return checkEpoch(m, q)
}

// checkEpoch fences a member whose epoch does not match the coordinator's. It accepts the previous epoch if the member owns only assigned tasks,
// because the member may have missed a response.
func checkEpoch(m *Member, q *kmsg.StreamsGroupHeartbeatRequest) error {
	owned := ownedBy(q)
	switch {
	case m.State == unknown && (owned == nil || !owned.empty()):
		return errcode.New(errcode.FencedMemberEpoch, "The streams group member is in a unknown state. The member must abandon all its tasks "+
			"and rejoin.")
	case q.MemberEpoch == kind.Joining, q.MemberEpoch == m.Epoch, q.MemberEpoch < m.Epoch && q.MemberEpoch == m.Previous && owned != nil && owned.in(m.Assigned):
		return nil
	}
	return m.Fenced("streams", q.MemberEpoch)
}

// ownedBy returns the tasks that a member reports as owned, or nil if the heartbeat does not report them.
func ownedBy(q *kmsg.StreamsGroupHeartbeatRequest) *Roles {
	if q.ActiveTasks == nil || q.StandbyTasks == nil || q.WarmupTasks == nil {
		return nil
	}
	return &Roles{tasksOf(q.ActiveTasks), tasksOf(q.StandbyTasks), tasksOf(q.WarmupTasks)}
}

// updated returns the member with a heartbeat's fields applied. A null field is unchanged.
func updated(t *kind.Turn, old *Member, q *kmsg.StreamsGroupHeartbeatRequest) *Member {
	m := *old
	m.ID, m.ClientID, m.ClientHost = q.MemberID, t.Client.ID, t.Client.Host
	m.Instance = cmp.Or(q.InstanceID, old.Instance)
	m.Rack = cmp.Or(q.RackID, old.Rack)
	if q.RebalanceTimeoutMillis != -1 {
		m.RebalanceTimeoutMs = q.RebalanceTimeoutMillis
	}
	if q.Topology != nil {
		m.TopologyEpoch = q.Topology.Epoch
	}
	if q.ProcessID != nil {
		m.Process = *q.ProcessID
	}
	if q.MemberEpoch == kind.Joining {
		m.Endpoint = nil // do not inherit the endpoint of the previous process
	}
	if q.UserEndpoint != nil {
		m.Endpoint = &Endpoint{q.UserEndpoint.Host, q.UserEndpoint.Port}
	}
	if q.ClientTags != nil {
		m.Tags = nil
		for _, tag := range q.ClientTags {
			m.Tags = append(m.Tags, Pair{tag.Key, tag.Value})
		}
		slices.SortFunc(m.Tags, comparePairs)
	}
	return &m
}

// replace transfers a static member's metadata and assignment to the process that now has its instance ID.
func (g *Group) replace(t *kind.Turn, old *Member, id string) *Member {
	m := *old
	m.ID, m.Epoch, m.Previous = id, 0, 0
	target := g.target.Of.Find(old.ID)
	stopTimers(t, old.ID)
	t.Delete(old.ID, memberTypes...)
	t.Write(kind.Key{Type: typeMember, Group: g.id, Part: id}, m.metadata())
	t.Write(kind.Key{Type: typeMemberTarget, Group: g.id, Part: id}, rolesValue(target))
	t.Write(kind.Key{Type: typeCurrent, Group: g.id, Part: id}, m.current())
	return g.member(id)
}

// leave removes a member. A static member that leaves temporarily keeps its tasks until its session expires.
func (g *Group) leave(t *kind.Turn, q *kmsg.StreamsGroupHeartbeatRequest) *Response {
	m := g.member(q.MemberID)
	if q.InstanceID != nil {
		m = g.staticMember(q.InstanceID)
		if err := g.checkStatic(m, q); err != nil {
			return ErrorResponse(err)
		}
	}
	if m == nil {
		return ErrorResponse(t.UnknownMember(q.MemberID))
	}
	if q.ShutdownApplication && g.shutdownRequester == "" {
		g.shutdownRequester = m.ID
	}
	if q.MemberEpoch == kind.LeavingStatic {
		away := *m
		away.Epoch, away.Revoking, away.Assigned[Active] = kind.LeavingStatic, Roles{}, nil
		for _, task := range m.Assigned[Active] {
			away.Assigned[Active] = append(away.Assigned[Active], task.withoutEpoch()) // resets the task's assignment epoch to 0
		}
		t.Write(kind.Key{Type: typeCurrent, Group: g.id, Part: m.ID}, away.current())
	} else {
		g.fenceMember(t, m, rebalancelog.Left, "")
	}
	a := newAnswer()
	a.MemberID, a.MemberEpoch = m.ID, q.MemberEpoch
	return a
}
