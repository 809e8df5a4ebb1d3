package share

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group/kind"
	"kvorum/broker/group/past"
	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
)

// SessionTimer ends the session of a member that has sent no heartbeat.
const SessionTimer core.TimerKind = 32

// Begin implements kind.Group: all sessions begin anew, and what the coordinator before has not
// finished is gone on with.
func (g *Group) Begin(t *kind.Turn) {
	kind.Each(g.members, func(m *Member) { g.session(t, m) })
	g.resume(t)
	if rules(t).RestoreWindowMs > 0 {
		g.retain(t, func(id kafka.TopicID) bool { return t.Topics.Topic(id) == nil })
	}
}

func (g *Group) session(t *kind.Turn, m *Member) {
	t.SetTimer(SessionTimer, m.ID, t.Int("share.session.timeout.ms", rules(t).SessionTimeoutMs))
}

// Fired implements kind.Group.
func (g *Group) Fired(t *kind.Turn, timer core.Timer) {
	if timer.Kind == retentionTimer {
		g.endRetention(t, timer)
	} else if m := g.member(timer.Part); m != nil {
		g.expel(t, m, past.TimedOut, fmt.Sprintf("no heartbeat for %d ms", t.Int("share.session.timeout.ms", rules(t).SessionTimeoutMs)))
	}
}

// expel takes a member out of the group, which begins its next epoch for it
// (GroupMetadataManager.shareGroupFenceMember).
func (g *Group) expel(t *kind.Turn, m *Member, why past.Why, detail string) {
	t.Because(m.Cause(why, detail))
	t.StopTimer(SessionTimer, m.ID)
	for _, of := range []kind.Type{typeCurrent, typeMemberTarget, typeMember} {
		t.Write(kind.Key{Type: of, Group: g.id, Part: m.ID}, nil)
	}
	t.Write(kind.Key{Type: typeGroup, Group: g.id}, groupValue(g.epoch+1, t.Topics.Hash(g.topics.Keys())))
	if g.members.Len() == 0 { // there is nobody to assign anything to, and the next member need not wait
		t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(g.epoch, 0))
		t.Assigned = g.epoch
	}
}

// Ask implements kind.Group.
func (g *Group) Ask(t *kind.Turn, q kmsg.Request) {
	switch q := q.(type) {
	case *kmsg.ShareGroupHeartbeatRequest:
		t.Answer(g.heartbeat(t, q))
	case *kmsg.AlterShareGroupOffsetsRequest:
		t.Answer(g.alter(t, q))
	case *kmsg.DeleteShareGroupOffsetsRequest:
		t.Answer(g.deleteOffsets(t, q))
	default:
		panic("share: a request that is not for a share group")
	}
}
