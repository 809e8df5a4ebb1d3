package consumer

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// heartbeat keeps a member alive and reconciles it with its target assignment (GroupMetadataManager.consumerGroupHeartbeat). The shell has already
// done the validation that needs no group state.
func (g *Group) heartbeat(t *kind.Turn, q *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	if q.MemberEpoch < 0 {
		return g.leave(t, q)
	}
	old, replaces, err := g.heartbeatMember(t, q)
	if err != nil {
		return ErrorResponse(err)
	}
	next := updated(t, old, q)
	if err := g.checkLimits(old, next); err != nil {
		return ErrorResponse(err)
	}
	before := old
	if replaces {
		before = g.replace(t, old, next.ID)
	}
	if replaces || old.Classic != nil {
		stopTimers(t, old.ID)
	}
	changed, bump := g.subscribe(t, before, next)
	if bump || t.Stale(g.checked, g.checkedMs) {
		g.refresh(t, bump)
	}
	g.assign(t)
	m := g.reconcile(t, g.member(next.ID), changed, q.Topics)
	g.resetSession(t, m)
	g.lookUp(t)

	a := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	a.MemberID, a.MemberEpoch = &m.ID, m.Epoch
	a.HeartbeatIntervalMillis = t.HeartbeatMs("consumer.heartbeat.interval.ms", rules(t).Heartbeat, g.members.Len(), g.waitingMembers(m))
	full := q.RebalanceTimeoutMillis != -1 && (q.SubscribedTopicNames != nil || q.SubscribedTopicRegex != nil) && q.Topics != nil
	if q.MemberEpoch == kind.Joining || full || !sameHeld(before.Assigned, m.Assigned) {
		a.Assignment = assignment(m.Assigned)
	}
	return a
}

// ErrorResponse returns the error response for a rejected heartbeat.
func ErrorResponse(err error) *kmsg.ConsumerGroupHeartbeatResponse {
	a := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	code, message := errcode.From(err)
	a.ErrorCode, a.ErrorMessage = int16(code), message
	return a
}

func assignment(list []Held) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}}
	for _, h := range list {
		a.Topics = append(a.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: h.ID, Partitions: h.Partitions})
	}
	return a
}

// heartbeatMember returns the member that sent a heartbeat, or a new member. If replaces is set, the result is the previous instance of a restarted static
// member, which the sender replaces.
func (g *Group) heartbeatMember(t *kind.Turn, q *kmsg.ConsumerGroupHeartbeatRequest) (m *Member, replaces bool, err error) {
	static, m := g.staticMember(q.InstanceID), g.member(q.MemberID)
	switch {
	case static == nil && m == nil && g.members.Len() >= rules(t).MaxSize: // checked first, as in Apache Kafka
		return nil, false, errcode.New(errcode.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", rules(t).MaxSize)
	case static != nil, q.InstanceID != nil && q.MemberEpoch != kind.Joining:
		return static, q.MemberEpoch == kind.Joining, g.checkStatic(static, q)
	case m != nil:
		return m, false, g.checkEpoch(m, q)
	case q.MemberEpoch != kind.Joining:
		return nil, false, t.UnknownMember(q.MemberID)
	}
	return newMember(memberID(t, q.MemberID)), false, nil
}

// memberID returns the ID that the member sent, or generates one if the protocol version leaves that to the coordinator.
func memberID(t *kind.Turn, requested string) string {
	if requested != "" {
		return requested
	}
	id := kafka.UUID(t.Random)
	id[0] &= 0x7f // ensures that the ID does not start with a dash
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id.String()
}

// checkStatic checks that a heartbeat comes from the owner of the instance ID, or that the previous owner has released the ID.
func (g *Group) checkStatic(m *Member, q *kmsg.ConsumerGroupHeartbeatRequest) error {
	switch {
	case m == nil:
		return errcode.New(errcode.UnknownMemberID, "Instance id %s is unknown.", *q.InstanceID)
	case q.MemberEpoch == kind.Joining && m.Classic != nil:
		return nil
	}
	if err := m.CheckInstance(q.MemberID, q.MemberEpoch); err != nil || q.MemberEpoch <= kind.Joining {
		return err
	}
	return g.checkEpoch(m, q)
}

// checkEpoch fences a member whose epoch does not match the coordinator's. It accepts the previous epoch if the member owns only assigned partitions,
// because the member may have missed a response.
func (g *Group) checkEpoch(m *Member, q *kmsg.ConsumerGroupHeartbeatRequest) error {
	switch {
	case m.State == unknown && (q.Topics == nil || len(q.Topics) > 0):
		return errcode.New(errcode.FencedMemberEpoch, "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.")
	case q.MemberEpoch == kind.Joining, q.MemberEpoch == m.Epoch, q.MemberEpoch < m.Epoch && q.MemberEpoch == m.Previous && within(q.Topics, m.Assigned):
		return nil
	}
	return m.Fenced("consumer", q.MemberEpoch)
}

// within reports whether the member has reported its owned partitions and all of them are in list.
func within(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, list []Held) bool {
	return owned != nil && !slices.ContainsFunc(owned, func(t kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
		h := heldOf(list, t.TopicID)
		return len(h.Partitions) == 0 || slices.ContainsFunc(t.Partitions, func(n int32) bool { return !has(h.Partitions, n) })
	})
}

// updated returns the member with a heartbeat's fields applied. A null field is unchanged, and in most heartbeats all fields are null.
func updated(t *kind.Turn, old *Member, q *kmsg.ConsumerGroupHeartbeatRequest) *Member {
	if q.InstanceID == nil && q.RackID == nil && q.RebalanceTimeoutMillis == -1 && q.ServerAssignor == nil && q.SubscribedTopicNames == nil &&
		q.SubscribedTopicRegex == nil && old.ID == q.MemberID && old.ClientID == t.Client.ID && old.ClientHost == t.Client.Host && old.Classic == nil {
		return old
	}
	m := *old
	m.ID = memberID(t, q.MemberID)
	m.ClientID, m.ClientHost, m.Classic = t.Client.ID, t.Client.Host, nil
	m.Instance = cmp.Or(q.InstanceID, old.Instance)
	m.Rack = cmp.Or(q.RackID, old.Rack)
	m.Assignor = cmp.Or(q.ServerAssignor, old.Assignor)
	m.Expression = cmp.Or(q.SubscribedTopicRegex, old.Expression)
	if q.RebalanceTimeoutMillis != -1 {
		m.RebalanceTimeoutMs = q.RebalanceTimeoutMillis
	}
	if q.SubscribedTopicNames != nil {
		m.Topics = kind.SortedSet(q.SubscribedTopicNames)
	}
	return &m
}

// replace transfers a static member's metadata and assignment to the process that now has its instance ID.
func (g *Group) replace(t *kind.Turn, old *Member, id string) *Member {
	m := *old
	m.ID, m.Epoch, m.Previous = id, 0, 0
	target := g.target.Of.Find(old.ID)
	t.Delete(old.ID, memberTypes...)
	t.Write(kind.Key{Type: typeMember, Group: g.id, Part: id}, m.metadata())
	t.Write(kind.Key{Type: typeMemberTarget, Group: g.id, Part: id}, kind.TopicsValue(target))
	t.Write(kind.Key{Type: typeCurrent, Group: g.id, Part: id}, m.current())
	return g.member(id)
}

// subscribe writes a member's metadata if it has changed. changed reports whether the subscription has changed. bump reports whether the group epoch
// must be bumped, because of the subscription or because of a new preferred assignor. An unresolved regular expression does not bump the epoch until
// it is resolved.
func (g *Group) subscribe(t *kind.Turn, before, next *Member) (changed, bump bool) {
	if before == next && g.member(next.ID) == next {
		return false, false
	}
	changed = !slices.Equal(before.Topics, next.Topics)
	bump = changed
	if g.member(next.ID) == nil {
		t.AddCause(next.Cause(rebalancelog.Joined, ""))
	} else if changed || before.expression() != next.expression() {
		t.AddCause(next.Cause(rebalancelog.Changed, ""))
	}
	if g.member(next.ID) == nil || !next.sameMetadata(before) {
		votes, chosen := !changed && !kind.Same(before.Assignor, next.Assignor), ""
		if votes {
			chosen = g.assignor(t)
		}
		t.Write(kind.Key{Type: typeMember, Group: g.id, Part: next.ID}, next.metadata())
		if votes && g.assignor(t) != chosen {
			t.AddCause(rebalancelog.Cause{Why: rebalancelog.Assignor, Detail: "most members request " + g.assignor(t)})
			bump = true
		}
	}
	old, expression := before.expression(), next.expression()
	if old == expression {
		return changed, bump
	}
	g.deleteUnusedExpression(t, old)
	return true, bump || g.resolved.Has(expression) || expression == ""
}

// deleteUnusedExpression writes the tombstone of a regular expression that has lost its last subscriber.
func (g *Group) deleteUnusedExpression(t *kind.Turn, e string) {
	if e != "" && !g.expressions.Has(e) {
		t.Delete(e, typeExpression)
	}
}

// refresh bumps the group epoch if bump is set or if the subscribed topics have changed.
func (g *Group) refresh(t *kind.Turn, bump bool) {
	changed := t.Topics.Hash(g.topics.Keys()) != g.hash
	if changed && !bump {
		t.AddCause(rebalancelog.Cause{Why: rebalancelog.Topics, Detail: t.Topics.DescribeChanges(g.checked, g.Subscribed)})
	}
	if bump || changed {
		g.bumpEpoch(t)
		t.Rebalanced = true
		return
	}
	g.checked, g.checkedMs = t.Topics.Offset(), t.NowMs
	if g.hasTopics {
		t.Write(kind.Key{Type: typeTopics, Group: g.id}, nil)
	}
}

// leave removes a member. A static member that leaves temporarily keeps its partitions until its session expires.
func (g *Group) leave(t *kind.Turn, q *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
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
	if q.MemberEpoch == kind.LeavingStatic {
		away := *m
		away.Epoch, away.Revoking, away.Assigned = kind.LeavingStatic, nil, nil
		for _, h := range m.Assigned {
			away.Assigned = append(away.Assigned, Held{ID: h.ID, Partitions: h.Partitions, Epochs: make([]int32, len(h.Partitions))})
		}
		t.Write(kind.Key{Type: typeCurrent, Group: g.id, Part: m.ID}, away.current())
	} else {
		g.fenceMembers(t, rebalancelog.Left, "", m)
	}
	a := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	a.MemberID, a.MemberEpoch = &m.ID, q.MemberEpoch
	return a
}
