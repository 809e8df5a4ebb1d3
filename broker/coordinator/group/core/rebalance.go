package core

import (
	"fmt"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// rebalanceOrComplete starts a rebalance. If the join phase is already in progress, it completes the phase once all members have joined.
func (t *step) rebalanceOrComplete(g *group) {
	if g.phase == PreparingRebalance {
		t.maybeCompleteJoin(g)
		return
	}
	t.prepareRebalance(g)
}

// prepareRebalance starts the join phase. The first rebalance of a group waits for more members to arrive (group.initial.rebalance.delay.ms). Later rebalances
// wait for the existing members.
func (t *step) prepareRebalance(g *group) {
	if g.phase == CompletingRebalance {
		t.resetAssignments(g)
	}
	g.pendingSync.Clear()
	t.stopTimer(SyncTimer, g, "")
	first := g.phase == Empty
	g.enter(PreparingRebalance, t.env.WallMs)
	if first {
		g.delayMs = t.env.Config.InitialRebalanceDelayMs
		g.delayRemaining = max(g.rebalanceTimeoutMs()-g.delayMs, 0)
		g.newMemberAdded = false
		t.setTimer(JoinTimer, g, "", g.delayMs)
		return
	}
	if g.allJoined() {
		t.completeJoin(g)
		return
	}
	t.setTimer(JoinTimer, g, "", g.rebalanceTimeoutMs())
}

// resetAssignments clears the assignments and sends the members that are waiting in SyncGroup back to the join phase.
func (t *step) resetAssignments(g *group) {
	for _, m := range g.all() {
		if m.sync != 0 {
			t.rejectSync(m.sync, errcode.RebalanceInProgress)
			t.resetSession(g, m)
		}
		if m.sync != 0 || m.assignment != nil {
			g.change(m, func(m *member) { m.sync, m.assignment = 0, nil })
		}
	}
}

// maybeCompleteJoin completes the join phase if all members have joined. The join phase of the first rebalance ends only when its timer fires.
func (t *step) maybeCompleteJoin(g *group) {
	if g.phase == PreparingRebalance && g.previous != Empty && g.allJoined() {
		t.completeJoin(g)
	}
}

// joinTimeout ends the join phase with the members that have joined. During the first rebalance, it extends the delay instead if new members have
// just joined (tryCompleteInitialRebalanceElseSchedule).
func (t *step) joinTimeout(g *group) {
	if g.phase != PreparingRebalance {
		return
	}
	if g.previous == Empty && g.newMemberAdded && g.delayRemaining != 0 {
		g.newMemberAdded = false
		last := g.delayMs
		g.delayMs = min(t.env.Config.InitialRebalanceDelayMs, g.delayRemaining)
		g.delayRemaining = max(g.delayRemaining-last, 0)
		t.setTimer(JoinTimer, g, "", g.delayMs)
		return
	}
	t.completeJoin(g)
}

// completeJoin ends the join phase. It removes the dynamic members that did not rejoin, and then either starts a new generation or leaves the group
// empty (GroupMetadataManager.completeClassicGroupJoin).
func (t *step) completeJoin(g *group) {
	t.stopTimer(JoinTimer, g, "")
	for _, m := range g.all() {
		if m.join == 0 && m.instance == nil {
			t.addCause(g.id, m.cause(rebalancelog.RebalanceTimeout, fmt.Sprintf("it did not rejoin within %d ms (max.poll.interval.ms)", g.rebalanceTimeoutMs())))
			g.remove(m.id)
			t.stopTimer(SessionTimer, g, m.id)
		}
	}
	if !g.elect() && g.members.Len() > 0 {
		// Only static members remain, and none has rejoined. Wait until their sessions expire.
		t.setTimer(JoinTimer, g, "", g.rebalanceTimeoutMs())
		return
	}
	g.nextGeneration(t.env.WallMs)
	t.recordRebalance(g.id, g.generation, g.members.Len())
	if g.phase == Empty {
		t.save(g)
		return
	}
	for _, m := range g.all() {
		if m.join != 0 {
			t.respond(m.join, g.joinResponse(m, false))
		}
		m = g.change(m, func(m *member) { m.join, m.fresh = 0, false })
		t.resetSession(g, m)
		g.pendingSync.Set(m.id, struct{}{})
	}
	t.setTimer(SyncTimer, g, "", g.rebalanceTimeoutMs())
}

// fired handles a timer. A timer that is no longer relevant has no effect.
func (t *step) fired(timer logcore.Timer) {
	if timer.Kind == lostTailsTimer {
		t.storeLostTails()
		return
	}
	if timer.Kind >= firstModernTimer {
		if o := t.editModern(timer.Of); o != nil {
			t.turn(o, Request{}, func(turn *kind.Turn) { o.Fired(turn, timer) })
		}
		return
	}
	switch g := t.edit(timer.Of); {
	case g == nil:
	case timer.Kind == SessionTimer:
		t.sessionTimeout(g, timer.Part)
	case timer.Kind == JoinTimer:
		t.joinTimeout(g)
	case timer.Kind == SyncTimer:
		t.syncTimeout(g)
	}
}

// sessionTimeout removes a member whose session has expired, or a pending member ID that was never used to join.
func (t *step) sessionTimeout(g *group, id string) {
	if g.isPendingMember(id) {
		g.remove(id)
		if g.phase == PreparingRebalance && g.allJoined() {
			t.completeJoin(g)
		}
		return
	}
	m := g.member(id)
	if m == nil || m.isAwaitingResponse() {
		return
	}
	t.addCause(g.id, m.cause(rebalancelog.TimedOut, fmt.Sprintf("no heartbeat for %d ms (session.timeout.ms)", m.sessionTimeoutMs)))
	t.removeMember(g, m)
	switch {
	case g.phase == Stable || g.phase == CompletingRebalance:
		t.rebalanceOrComplete(g)
	case g.phase == PreparingRebalance && g.allJoined():
		t.completeJoin(g)
	}
}

// removeMember fails a member's pending requests and removes the member.
func (t *step) removeMember(g *group, m *member) {
	if m.join != 0 {
		t.rejectJoin(m.join, "", errcode.UnknownMemberID)
	}
	if m.sync != 0 {
		t.rejectSync(m.sync, errcode.UnknownMemberID)
	}
	g.remove(m.id)
}

// syncTimeout removes the members that joined but did not send SyncGroup (GroupMetadataManager.expirePendingSync).
func (t *step) syncTimeout(g *group) {
	if g.phase != CompletingRebalance && g.phase != Stable || g.pendingSync.Len() == 0 {
		return
	}
	for _, id := range g.pendingSync.Keys() {
		if m := g.member(id); m != nil {
			t.addCause(g.id, m.cause(rebalancelog.RebalanceTimeout, "it did not send SyncGroup in time"))
			t.removeMember(g, m)
		}
		t.stopTimer(SessionTimer, g, id)
	}
	t.prepareRebalance(g)
}

// loaded starts the sessions of all members after a load. It starts a rebalance in each group that had one pending or that exceeds the current
// group.max.size.
func (t *step) loaded() {
	for _, g := range t.groups.Values() {
		if o := t.editModern(g.id); o != nil {
			t.turn(o, Request{}, o.Begin)
		}
		for _, m := range g.all() {
			t.resetSession(g, m)
		}
		if g.members.Len() > t.env.Config.MaxSize || g.leaderless {
			t.addCause(g.id, rebalancelog.Cause{Why: rebalancelog.Coordinator, Detail: "a rebalance was pending, or the group exceeds group.max.size"})
			t.prepareRebalance(t.edit(g.id))
		}
	}
}
