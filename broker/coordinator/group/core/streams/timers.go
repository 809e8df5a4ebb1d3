package streams

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/rebalancelog"
)

// The timers of a streams group. Each timer except InitialDelayTimer belongs to one member.
const (
	SessionTimer      logcore.TimerKind = 48 + iota // deadline for the next heartbeat
	RebalanceTimer                                  // deadline for revoking tasks
	InitialDelayTimer                               // end of the initial rebalance delay
)

// Begin implements kind.Group. It restarts all sessions.
func (g *Group) Begin(t *kind.Turn) {
	for _, m := range g.members.Scan {
		g.resetSession(t, m)
		if m.State == Unrevoked && m.Epoch >= 0 {
			t.SetTimer(RebalanceTimer, m.ID, m.RebalanceTimeoutMs)
		}
	}
}

func (g *Group) resetSession(t *kind.Turn, m *Member) {
	t.SetTimer(SessionTimer, m.ID, t.Int("streams.session.timeout.ms", rules(t).SessionTimeoutMs))
}

// startInitialDelay starts the initial rebalance delay, so that tasks do not move each time one of the first members joins.
func (g *Group) startInitialDelay(t *kind.Turn) {
	if delay := t.Int("streams.initial.rebalance.delay.ms", rules(t).InitialDelayMs); delay > 0 && !g.waiting {
		t.SetTimer(InitialDelayTimer, "", delay)
		g.waiting = true
	}
}

// Fired implements kind.Group.
func (g *Group) Fired(t *kind.Turn, timer logcore.Timer) {
	if timer.Kind == InitialDelayTimer {
		g.waiting = false
		if g.members.Len() > 0 && g.layout != nil {
			g.assign(t)
		}
		return
	}
	m := g.member(timer.Part)
	if m == nil || timer.Kind == RebalanceTimer && (m.State != Unrevoked || m.Epoch < 0) {
		return
	}
	if timer.Kind == SessionTimer {
		g.fenceMember(t, m, rebalancelog.TimedOut, fmt.Sprintf("no heartbeat for %d ms", t.Int("streams.session.timeout.ms", rules(t).SessionTimeoutMs)))
	} else {
		g.fenceMember(t, m, rebalancelog.RebalanceTimeout, fmt.Sprintf("it did not revoke its tasks within %d ms (max.poll.interval.ms)", m.RebalanceTimeoutMs))
	}
}

// fenceMember removes a member and bumps the group epoch (GroupMetadataManager.streamsGroupFenceMember).
func (g *Group) fenceMember(t *kind.Turn, m *Member, why rebalancelog.Why, detail string) {
	t.AddCause(m.Cause(why, detail))
	stopTimers(t, m.ID)
	t.Delete(m.ID, memberTypes...)
	s := g.summary
	s.epoch++
	t.Write(kind.Key{Type: typeGroup, Group: g.id}, s.value())
	if g.members.Len() == 0 { // an empty group needs no assignor run
		t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(s.epoch, t.EmptyTargetTime(assignmentMs(t))))
		t.Assigned = s.epoch
	}
}

func stopTimers(t *kind.Turn, member string) {
	t.StopTimer(SessionTimer, member)
	t.StopTimer(RebalanceTimer, member)
}

// HandleRequest implements kind.Group.
func (g *Group) HandleRequest(t *kind.Turn, q kmsg.Request) {
	t.Respond(g.heartbeat(t, q.(*kmsg.StreamsGroupHeartbeatRequest)))
}

// HandleEvent implements kind.Group.
func (g *Group) HandleEvent(*kind.Turn, any) {}
