package consumer

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/rebalancelog"
)

// The timers of a consumer group. Each timer belongs to one member.
const (
	SessionTimer   logcore.TimerKind = 16 + iota // deadline for the next heartbeat
	RebalanceTimer                               // deadline for revoking partitions
	JoinTimer                                    // deadline for a classic member that was told to rejoin
	SyncTimer                                    // deadline for a classic member's SyncGroup after its JoinGroup
)

// Begin implements kind.Group. It restarts all sessions.
func (g *Group) Begin(t *kind.Turn) {
	for _, m := range g.members.Scan {
		g.resetSession(t, m)
		if m.State == Unrevoked && m.Epoch >= 0 && m.Classic == nil { // classic members get a JoinTimer when they are told to rejoin
			t.SetTimer(RebalanceTimer, m.ID, m.RebalanceTimeoutMs)
		}
	}
}

// resetSession restarts a member's session timer. Classic members choose their own session timeout.
func (g *Group) resetSession(t *kind.Turn, m *Member) {
	t.SetTimer(SessionTimer, m.ID, g.sessionMs(t, m))
}

func (g *Group) sessionMs(t *kind.Turn, m *Member) int32 {
	if m.Classic != nil {
		return m.Classic.SessionTimeoutMs
	}
	return t.Int("consumer.session.timeout.ms", rules(t).SessionTimeoutMs)
}

// Fired implements kind.Group. It fences the member whose timer has expired.
func (g *Group) Fired(t *kind.Turn, timer logcore.Timer) {
	m := g.member(timer.Part)
	if m == nil || timer.Kind == RebalanceTimer && (m.State != Unrevoked || m.Epoch < 0) {
		return
	}
	why, detail := rebalancelog.RebalanceTimeout, fmt.Sprintf("it did not revoke its partitions within %d ms (max.poll.interval.ms)", m.RebalanceTimeoutMs)
	switch timer.Kind {
	case SessionTimer:
		why, detail = rebalancelog.TimedOut, fmt.Sprintf("no heartbeat for %d ms", g.sessionMs(t, m))
	case JoinTimer, SyncTimer:
		detail = fmt.Sprintf("it did not rejoin within %d ms (max.poll.interval.ms)", m.RebalanceTimeoutMs)
	}
	g.fenceMembers(t, why, detail, m)
}

// fenceMembers removes members from the group (GroupMetadataManager.consumerGroupFenceMembers). If only classic members remain, the group is downgraded to a
// classic group.
func (g *Group) fenceMembers(t *kind.Turn, why rebalancelog.Why, detail string, members ...*Member) {
	if len(members) == 0 {
		return
	}
	classic := 0
	for _, m := range members {
		t.AddCause(m.Cause(why, detail))
		stopTimers(t, m.ID)
		if m.Classic != nil {
			classic++
		}
	}
	left := g.members.Len() - len(members)
	downgrade := left > 0 && g.classic-classic == left && rules(t).Downgrade && left <= rules(t).ClassicMaxSize
	for _, m := range members {
		t.Delete(m.ID, memberTypes...)
		g.deleteUnusedExpression(t, m.expression())
	}
	if downgrade {
		t.Next = &Downgrade{Group: g, Rebalance: true}
		return
	}
	g.bumpEpoch(t)
	if left == 0 { // an empty group needs no assignor run
		t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(g.epoch, t.EmptyTargetTime(assignmentMs(t))))
		t.Assigned = g.epoch
	}
}

func stopTimers(t *kind.Turn, member string) {
	for _, k := range []logcore.TimerKind{SessionTimer, RebalanceTimer, JoinTimer, SyncTimer} {
		t.StopTimer(k, member)
	}
}

// bumpEpoch increments the group epoch, which requires a new target assignment.
func (g *Group) bumpEpoch(t *kind.Turn) {
	g.checked, g.checkedMs = t.Topics.Offset(), t.NowMs
	t.Write(kind.Key{Type: typeGroup, Group: g.id}, kind.EpochValue(g.epoch+1, t.Topics.Hash(g.topics.Keys())))
	if g.hasTopics {
		t.Write(kind.Key{Type: typeTopics, Group: g.id}, nil)
	}
}

// Downgrade requests the downgrade of a group whose members all use the classic protocol. The caller must write tombstones for the group's Keys.
type Downgrade struct {
	*Group
	// Rebalance is set if the classic group must rebalance. Otherwise every member keeps its assignment.
	Rebalance bool
}

// HandleRequest implements kind.Group.
func (g *Group) HandleRequest(t *kind.Turn, q kmsg.Request) {
	switch q := q.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		t.Respond(g.heartbeat(t, q))
	case *kmsg.JoinGroupRequest:
		t.Respond(g.join(t, q))
	case *kmsg.SyncGroupRequest:
		t.Respond(g.sync(t, q))
	case *kmsg.HeartbeatRequest:
		t.Respond(g.classicHeartbeat(t, q))
	case *kmsg.LeaveGroupRequest:
		t.Respond(g.leaveClassic(t, q))
	default:
		panic("consumer: unexpected request type for a consumer group")
	}
}
