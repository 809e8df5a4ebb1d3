package streams

import (
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/planted"
)

// reconciler performs one reconciliation step of a member (CurrentAssignmentBuilder). A member must first revoke the tasks that are not in its
// target, and receives new tasks only after that.
type reconciler struct {
	g      *Group
	m      *Member
	target Roles
	owned  *Roles // tasks that the member reports as owned; nil if not reported

	// retained holds the member's tasks that are in the target, revoked holds those that are not, and added holds the tasks that it receives in this
	// step. blocked is set if other target tasks have not been released yet.
	retained, revoked, added Roles
	blocked                  bool
}

// reconcile advances a member toward its target and writes its new state.
func (g *Group) reconcile(t *kind.Turn, m *Member, owned *Roles) *Member {
	if m.reconciled(g.target.Epoch) {
		return m
	}
	s := reconciler{g: g, m: m, target: g.target.Of.Find(m.ID), owned: owned}
	next := s.next()
	if next.sameAssignment(m) {
		return m
	}
	t.Write(kind.Key{Type: typeCurrent, Group: g.id, Part: m.ID}, next.current())
	if next.State == Unrevoked {
		t.SetTimer(RebalanceTimer, m.ID, next.RebalanceTimeoutMs)
	} else {
		t.StopTimer(RebalanceTimer, m.ID)
	}
	return g.member(m.ID)
}

func (s *reconciler) next() *Member {
	switch s.m.State {
	case Unrevoked:
		if s.owns(s.m.Revoking) {
			return s.m
		}
		return s.advance(s.m.Epoch + 1)
	case unknown:
		return s.advance(s.g.target.Epoch)
	default:
		return s.advance(s.m.Epoch)
	}
}

// waitingMembers returns the number of members that are waiting for the same thing as m: the next target assignment, missing topics, or a task
// transfer. It returns 0 if m is fully reconciled.
func (g *Group) waitingMembers(m *Member) int {
	switch {
	case g.target.Epoch < g.epoch, g.layout.Problem != nil:
		return g.members.Len()
	case m.State != Stable:
		return g.unreconciled
	}
	return 0
}

// owns reports whether the member still owns any of the tasks in the same role. A member that did not report its tasks is assumed to own them.
func (s *reconciler) owns(tasks Roles) bool { return s.owned == nil || s.owned.intersects(tasks) }

// advance returns the member's state after this step. epoch is the member epoch to use if the member must revoke tasks first.
func (s *reconciler) advance(epoch int32) *Member {
	s.classify()
	s.convert(Active, Standby)
	s.convert(Standby, Warmup)
	s.convert(Warmup, Standby)
	revokes := s.promote()
	next := *s.m
	if revokes {
		next.State, next.Assigned, next.Revoking = Unrevoked, s.retained, s.revoked
		next.SetEpoch(epoch)
		return &next
	}
	for role := range roles {
		next.Assigned[role] = with(s.retained[role], s.added[role]...)
	}
	if next.State, next.Revoking = Stable, (Roles{}); s.blocked {
		next.State = Unreleased
	}
	next.SetEpoch(s.g.target.Epoch)
	return &next
}

// classify compares the member's tasks with its target and sorts them into retained, revoked and added.
func (s *reconciler) classify() {
	for role := range roles {
		for _, t := range s.m.Assigned[role] {
			if has(s.target[role], t) {
				s.retained[role] = append(s.retained[role], t)
			} else {
				s.revoked[role] = append(s.revoked[role], t)
			}
		}
		for _, t := range s.target[role] {
			if has(s.m.Assigned[role], t) {
				continue
			}
			if s.isBlocked(role, t) {
				s.blocked = true
				continue
			}
			if role == Active {
				t.Epoch = s.g.target.Epoch
			}
			s.added[role] = append(s.added[role], t)
		}
	}
}

// isBlocked reports whether a task must be released before the member can receive it in the given role. A task is active on one member at a time, and a
// process has at most one copy of it. If the member itself has the task in another role, the role changes in place, so that the state store stays
// open.
func (s *reconciler) isBlocked(role Role, t Task) bool {
	if planted.Is(planted.AssignUnrevokedTasks) {
		return false
	}
	if role == Active && s.g.held(Active, t) {
		return true
	}
	for other := range roles {
		changes := has(s.m.Assigned[other], t) && (other != Active || role == Standby)
		if !changes && s.g.held(other, t, s.m.Process) {
			return true
		}
	}
	return false
}

// convert immediately changes the role of tasks that the member already has. A task that was active must still be revoked before another member runs
// it.
func (s *reconciler) convert(from, to Role) {
	for _, t := range s.m.Assigned[from] {
		if !has(s.added[to], t) {
			continue
		}
		s.added[to], s.retained[to] = without(s.added[to], t), with(s.retained[to], t.withoutEpoch())
		if from != Active {
			s.revoked[from] = without(s.revoked[from], t)
		}
	}
}

// promote lets the member keep the standby and warm-up tasks that will become active on it, until they do. That requires other members to release the
// active task and this member to finish revoking. promote reports whether the member must revoke tasks.
func (s *reconciler) promote() (revokes bool) {
	for _, role := range []Role{Standby, Warmup} {
		s.revoked[role] = slices.DeleteFunc(s.revoked[role], func(t Task) bool { return has(s.target[Active], t) })
	}
	revokes = !s.revoked.empty() && s.owns(s.revoked)
	for _, role := range []Role{Standby, Warmup} {
		for _, t := range s.m.Assigned[role] {
			if has(s.target[Active], t) && (revokes || !has(s.added[Active], t)) && !has(s.retained[role], t) {
				s.retained[role] = with(s.retained[role], t)
			}
		}
	}
	return revokes
}
