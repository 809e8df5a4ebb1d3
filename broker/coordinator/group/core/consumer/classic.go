package consumer

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// Type is the protocol type that consumers use in the classic protocol (ConsumerProtocol.PROTOCOL_TYPE).
const Type = "consumer"

// join handles a classic member's JoinGroup, which acts as a heartbeat that carries the subscription and the owned partitions. It responds
// immediately, and the member fetches its assignment with SyncGroup (GroupMetadataManager.classicGroupJoinToConsumerGroup). Package
// broker/coordinator/group/core has already validated the session timeout.
func (g *Group) join(t *kind.Turn, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	old, next, owned, code := g.validateJoin(t, q)
	if code != errcode.None {
		a := kmsg.NewPtrJoinGroupResponse()
		if a.ErrorCode = int16(code); code == errcode.MemberIDRequired {
			a.MemberID = next.ID
		}
		return a
	}
	before, static := old, g.staticMember(q.InstanceID)
	// The static member being replaced may be the last member that uses the consumer protocol.
	downgrade := static != nil && static.Classic == nil && g.classic == g.members.Len()-1 &&
		rules(t).Downgrade && g.members.Len() <= rules(t).ClassicMaxSize
	if static != nil && q.MemberID == "" {
		before = g.replace(t, old, next.ID)
		stopTimers(t, old.ID)
	}
	changed, _ := g.subscribe(t, before, next)
	if changed || t.Stale(g.checked, g.checkedMs) {
		g.refresh(t, changed)
	}
	if !downgrade {
		g.assign(t)
	}
	m := g.member(next.ID)
	if rebalance := g.target.Epoch < g.epoch; !downgrade || !rebalance {
		m = g.reconcile(t, m, changed, owned)
	}
	g.rejoining.Delete(m.ID)
	t.StopTimer(JoinTimer, m.ID)
	if downgrade {
		// Without a rebalance, members that are still waiting for partitions would never receive them. Apache Kafka leaves such partitions unconsumed.
		t.Next = &Downgrade{Group: g, Rebalance: g.Phase() != Settled}
	} else {
		g.resetSession(t, m)
		t.SetTimer(SyncTimer, m.ID, m.RebalanceTimeoutMs)
	}
	a := kmsg.NewPtrJoinGroupResponse()
	a.MemberID, a.Generation, a.ProtocolType, a.Protocol = m.ID, m.Epoch, new(Type), &m.Classic.Protocols[0].Name
	return a
}

// validateJoin validates a JoinGroup. old is the member that sent it or that it replaces, next is the updated member, and owned lists the member's owned
// partitions.
func (g *Group) validateJoin(t *kind.Turn, q *kmsg.JoinGroupRequest) (old, next *Member, owned []kmsg.ConsumerGroupHeartbeatRequestTopic, code errcode.Code) {
	id := memberID(t, q.MemberID)
	old = newMember(id)
	static := g.staticMember(q.InstanceID)
	switch {
	case !rules(t).Upgrade && !rules(t).Downgrade:
		return nil, nil, nil, errcode.InconsistentGroupProtocol
	case g.members.Len() >= rules(t).MaxSize && g.member(id) == nil && static == nil:
		return nil, nil, nil, errcode.GroupMaxSizeReached
	case q.ProtocolType != Type || !g.supportsProtocols(q.Protocols):
		return nil, nil, nil, errcode.InconsistentGroupProtocol
	case q.MemberID == "" && q.InstanceID == nil && q.Version >= 4:
		return nil, old, nil, errcode.MemberIDRequired // KIP-394: the member rejoins with this ID
	case static != nil && q.MemberID != "" && static.ID != id:
		return nil, nil, nil, errcode.FencedInstanceID
	case static != nil:
		old = static
	case q.InstanceID != nil && q.MemberID != "":
		return nil, nil, nil, errcode.UnknownMemberID
	case g.member(id) != nil:
		old = g.member(id)
	}
	var reported kmsg.ConsumerMemberMetadata
	if reported.ReadFrom(q.Protocols[0].Metadata) != nil {
		return nil, nil, nil, errcode.InconsistentGroupProtocol
	}
	next = memberFromJoin(t, old, q, &reported)
	next.ID = id
	if err := g.checkLimits(old, next); err != nil {
		return nil, nil, nil, errcode.CodeOf(err)
	}
	return old, next, ownedBy(t.Topics, &reported), errcode.None
}

// supportsProtocols reports whether all classic members support at least one of the protocols in common.
func (g *Group) supportsProtocols(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return g.known.Find(p.Name) == g.classic })
}

// memberFromJoin returns a copy of old that is updated from a JoinGroup.
func memberFromJoin(t *kind.Turn, old *Member, q *kmsg.JoinGroupRequest, reported *kmsg.ConsumerMemberMetadata) *Member {
	m := *old
	m.Instance = cmp.Or(q.InstanceID, old.Instance)
	if kind.Text(reported.Rack) != "" {
		m.Rack = reported.Rack
	}
	m.RebalanceTimeoutMs = q.RebalanceTimeoutMillis
	if q.Version < 1 {
		m.RebalanceTimeoutMs = q.SessionTimeoutMillis
	}
	m.Topics, m.Expression, m.ClientID, m.ClientHost = kind.SortedSet(reported.Topics), new(""), t.Client.ID, t.Client.Host
	m.Classic = &Classic{SessionTimeoutMs: q.SessionTimeoutMillis}
	for _, p := range q.Protocols {
		m.Classic.Protocols = append(m.Classic.Protocols, Protocol{p.Name, slices.Clone(p.Metadata)})
	}
	return &m
}

// ownedBy returns the partitions that a classic member reports as owned.
func ownedBy(topics *kind.Topics, reported *kmsg.ConsumerMemberMetadata) []kmsg.ConsumerGroupHeartbeatRequestTopic {
	owned := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, p := range reported.OwnedPartitions {
		if topic := topics.Named(p.Topic); topic != nil {
			owned = append(owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.ID, Partitions: p.Partitions})
		}
	}
	return owned
}

// classicMember returns the classic member that sent a request, after validating its instance ID and generation.
func (g *Group) classicMember(id string, instance *string, generation int32) (*Member, errcode.Code) {
	m := g.member(id)
	if instance != nil {
		if m = g.staticMember(instance); m != nil && m.ID != id {
			return nil, errcode.FencedInstanceID
		}
	}
	switch {
	case m == nil || m.Classic == nil || len(m.Classic.Protocols) == 0:
		return nil, errcode.UnknownMemberID
	case m.Epoch != generation:
		return nil, errcode.IllegalGeneration
	}
	return m, errcode.None
}

// sync returns the assignment that a classic member received in its last JoinGroup.
func (g *Group) sync(t *kind.Turn, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	a := kmsg.NewPtrSyncGroupResponse()
	m, code := g.classicMember(q.MemberID, q.InstanceID, q.Generation)
	switch {
	case code != errcode.None:
	case q.ProtocolType != nil && *q.ProtocolType != Type, q.Protocol != nil && *q.Protocol != m.Classic.Protocols[0].Name:
		code = errcode.InconsistentGroupProtocol
	case g.target.Epoch > m.Epoch && m.State != Unrevoked:
		g.rejoin(t, m)
		code = errcode.RebalanceInProgress
	}
	if code != errcode.None {
		a.ErrorCode = int16(code)
		return a
	}
	t.StopTimer(SyncTimer, m.ID)
	g.resetSession(t, m)
	a.ProtocolType, a.Protocol = q.ProtocolType, q.Protocol
	a.MemberAssignment = m.Classic.assignment(t.Topics, topicsOf(m.Assigned))
	return a
}

// rejoin starts the timer within which a classic member must rejoin, unless it is already running.
func (g *Group) rejoin(t *kind.Turn, m *Member) {
	if _, running := g.rejoining.Set(m.ID, struct{}{}); !running {
		t.SetTimer(JoinTimer, m.ID, m.RebalanceTimeoutMs)
	}
}

// classicHeartbeat handles a classic member's Heartbeat. The member must rejoin if there is a newer target assignment, if it must revoke partitions, or if the
// partitions that it is waiting for have been released.
func (g *Group) classicHeartbeat(t *kind.Turn, q *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	a := kmsg.NewPtrHeartbeatResponse()
	m, code := g.classicMember(q.MemberID, q.InstanceID, q.Generation)
	if code == errcode.None {
		g.resetSession(t, m)
		if m.Epoch < g.target.Epoch || m.State == Unrevoked || m.State == Unreleased && !g.awaitsRelease(m) {
			g.rejoin(t, m)
			code = errcode.RebalanceInProgress
		}
	}
	a.ErrorCode = int16(code)
	return a
}

// awaitsRelease reports whether other members still own any of the partitions in the member's target.
func (g *Group) awaitsRelease(m *Member) bool {
	for _, t := range g.target.Of.Find(m.ID) {
		held := heldOf(m.Assigned, t.ID)
		if slices.ContainsFunc(t.Partitions, func(n int32) bool { return !has(held.Partitions, n) && g.isOwned(t.ID, n) }) {
			return true
		}
	}
	return false
}

// leaveClassic handles LeaveGroup. It removes members of either protocol, which an admin client identifies by instance ID. Before v3, a member can
// only remove itself.
func (g *Group) leaveClassic(t *kind.Turn, q *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	var leave []*Member
	a := kind.LeaveGroup(q, func(l kmsg.LeaveGroupRequestMember) errcode.Code {
		m := g.member(l.MemberID)
		if l.InstanceID != nil {
			m = g.staticMember(l.InstanceID)
		}
		switch {
		case m == nil:
			return errcode.UnknownMemberID
		case l.InstanceID != nil && l.MemberID != "" && l.MemberID != m.ID:
			return errcode.FencedInstanceID
		case !slices.Contains(leave, m):
			leave = append(leave, m)
		}
		return errcode.None
	})
	g.fenceMembers(t, rebalancelog.Left, "", leave...)
	return a
}
