package share

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/rebalancelog"
)

// SessionTimer expires the session of a member that stops sending heartbeats.
const SessionTimer logcore.TimerKind = 32

// Begin implements kind.Group. It restarts all sessions and resumes the previous coordinator's unfinished initializations.
func (g *Group) Begin(t *kind.Turn) {
	for _, m := range g.members.Scan {
		g.resetSession(t, m)
	}
	g.resume(t)
	if rules(t).RestoreWindowMs > 0 {
		g.retain(t, !t.Topics.MayLackTopics(), func(id kafka.TopicID) bool { return t.Topics.Topic(id) == nil })
	}
}

func (g *Group) resetSession(t *kind.Turn, m *Member) {
	t.SetTimer(SessionTimer, m.ID, t.Int("share.session.timeout.ms", rules(t).SessionTimeoutMs))
}

// Fired implements kind.Group.
func (g *Group) Fired(t *kind.Turn, timer logcore.Timer) {
	if timer.Kind == retentionTimer {
		g.endRetention(t, timer)
	} else if m := g.member(timer.Part); m != nil {
		g.fenceMember(t, m, rebalancelog.TimedOut, fmt.Sprintf("no heartbeat for %d ms", t.Int("share.session.timeout.ms", rules(t).SessionTimeoutMs)))
	}
}

// fenceMember removes a member and bumps the group epoch (GroupMetadataManager.shareGroupFenceMember).
func (g *Group) fenceMember(t *kind.Turn, m *Member, why rebalancelog.Why, detail string) {
	t.AddCause(m.Cause(why, detail))
	t.StopTimer(SessionTimer, m.ID)
	t.Delete(m.ID, typeCurrent, typeMemberTarget, typeMember)
	t.Write(kind.Key{Type: typeGroup, Group: g.id}, groupValue(g.epoch+1, t.Topics.Hash(g.topics.Keys())))
	if g.members.Len() == 0 { // an empty group needs no assignor run, and the next member should not wait
		t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(g.epoch, 0))
		t.Assigned = g.epoch
	}
}

// HandleRequest implements kind.Group.
func (g *Group) HandleRequest(t *kind.Turn, q kmsg.Request) {
	switch q := q.(type) {
	case *kmsg.ShareGroupHeartbeatRequest:
		t.Respond(g.heartbeat(t, q))
	case *kmsg.AlterShareGroupOffsetsRequest:
		t.Respond(g.alter(t, q))
	case *kmsg.DeleteShareGroupOffsetsRequest:
		t.Respond(g.deleteOffsets(t, q))
	default:
		panic("share: unexpected request type for a share group")
	}
}
