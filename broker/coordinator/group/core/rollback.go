package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// rolledBack discards the JoinGroup and SyncGroup requests that failed in a rollback. A group whose assignment could not be stored rebalances, as in
// Apache Kafka (GroupMetadataManager.classicGroupSyncToClassicGroup). Otherwise, members that sync later would wait for an assignment that the leader
// never resends.
func (t *step) rolledBack(requests []logcore.Failed) {
	failed := map[logcore.Token]bool{}
	unassigned := map[string]bool{} // for each affected group, whether the leader's SyncGroup failed
	var affected []string
	for _, r := range requests {
		event, _ := r.Event.(ClientRequest)
		id, assigns := t.waitsIn(event.Body)
		if _, seen := unassigned[id]; !seen {
			affected = append(affected, id)
		}
		failed[r.Token], unassigned[id] = true, unassigned[id] || assigns
	}
	for _, id := range affected {
		g := t.edit(id)
		if g == nil {
			continue
		}
		for _, m := range g.all() {
			t.clearFailed(g, m, failed)
		}
		if unassigned[id] {
			t.addCause(id, rebalancelog.Cause{Why: rebalancelog.WriteFailed})
			t.prepareRebalance(g)
		}
	}
}

// waitsIn returns the group in which a request may wait, or "" for requests that never wait. assigns reports whether the request carries
// the assignment that the group is waiting for.
func (t *step) waitsIn(q kmsg.Request) (id string, assigns bool) {
	switch q := q.(type) {
	case *kmsg.JoinGroupRequest:
		return q.Group, false
	case *kmsg.SyncGroupRequest:
		g, ok := t.groups.Get(q.Group)
		return q.Group, ok && g.phase == CompletingRebalance && g.leader == q.MemberID && g.validateSync(q) == errcode.None
	}
	return "", false
}

// clearFailed clears a member's failed tokens and restarts its session, which was suspended while the member waited.
func (t *step) clearFailed(g *group, m *member, failed map[logcore.Token]bool) {
	switch {
	case failed[m.join]:
		t.resetSession(g, g.change(m, func(m *member) { m.join = 0 }))
	case failed[m.sync]:
		t.resetSession(g, g.change(m, func(m *member) { m.sync = 0 }))
	}
}
