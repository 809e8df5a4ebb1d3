package cluster

import (
	"fmt"
	"slices"

	"kvorum/integration/sim/internal/fault"
	"kvorum/internal/kafka"
	quorum "kvorum/quorum/core"
	"kvorum/quorum/raft/rules"
	"kvorum/quorum/voters"
)

// attempt is a Raft membership change that the active controller performs (quorum/raft). It reads the membership first, and the change is conditional
// on that membership, so a late change is rejected. The change may arrive long after the controller has timed out.
type attempt struct {
	by       *controllerNode
	instance int
	step     voters.Step
	read     int // the index of the membership that was read; -1 until then
	until    int64
	reported bool
}

// attemptMs is how long a controller waits for a membership change.
const attemptMs = 1000

func (q *changingQuorum) attempt(by *controllerNode, step voters.Step) {
	q.w.Tracef("controller %d attempts to %s %d", by.id, step.Action, step.Controller.Node)
	q.checkStep(by, step)
	q.attempts = append(q.attempts, &attempt{by: by, instance: by.starts, step: step, read: -1, until: q.w.Now + attemptMs})
	q.fireKill(beforeStep, by, step.Controller.Node)
}

// report reports the outcome of an attempt to its controller.
func (a *attempt) report(format string, args ...any) {
	if !a.reported && a.by.starts == a.instance && a.by.up {
		a.by.inbox = append(a.by.inbox, quorum.QuorumChanged{Problem: fmt.Sprintf(format, args...)})
	}
	a.reported = true
}

// advance advances one of the attempts.
func (q *changingQuorum) advance() {
	if len(q.attempts) == 0 || q.rnd.IntN(3) > 0 {
		return
	}
	i := q.rnd.IntN(len(q.attempts))
	a := q.attempts[i]
	if !a.reported && q.w.Now > a.until {
		a.report("timed out with unknown outcome")
		q.w.Event("membership change timed out")
	}
	if q.progress(a) {
		q.attempts = slices.Delete(q.attempts, i, i+1)
	}
}

// progress advances an attempt and reports whether it is finished.
func (q *changingQuorum) progress(a *attempt) bool {
	switch {
	case a.read < 0 && (a.reported || q.leader() != a.by || a.by.starts != a.instance):
		a.report("not the leader")
		return true
	case !q.canCommit():
		return false
	case a.read < 0:
		a.read = q.latest().at
		return q.begin(a)
	case a.reported && q.rnd.IntN(40) > 0:
		return q.rnd.IntN(400) == 0 // it is still in flight
	case a.read != q.latest().at:
		q.w.Event("late membership change rejected")
		a.report("membership has changed")
		return true
	}
	q.commit(a)
	return true
}

// begin checks whether a change can be made now, as quorum/raft does, and reports whether the attempt is finished.
func (q *changingQuorum) begin(a *attempt) bool {
	now, target := q.latest(), a.step.Controller
	switch a.step.Action {
	case voters.HandOver:
		if to := q.w.controllers[target.Node-firstController]; q.reaches(a.by, to) {
			to.raftState.logLen = max(to.raftState.logLen, a.by.raftState.logLen)
			q.w.Event("quorum leadership transferred")
			q.campaign(to)
		}
		a.report("")
	case voters.Begin:
		for _, r := range now.voting {
			if r.Node != target.Node && !q.reaches(a.by, q.w.controllers[r.Node-firstController]) {
				a.report("controller %d is unreachable", r.Node)
			}
		}
	case voters.Promote:
		if x, ok := find(now.following, target); !ok || !q.wouldDecide(a.by, append(slices.Clone(now.voting), x)) {
			a.report("cannot promote controller %d", target.Node)
		}
	case voters.Remove:
		if _, votes := find(now.voting, target); target.Node == a.by.id || votes && !q.wouldDecide(a.by, without(now.voting, target)) {
			a.report("cannot remove controller %d now", target.Node)
		}
	}
	return a.reported
}

// commit commits a membership change.
func (q *changingQuorum) commit(a *attempt) {
	now, target := q.latest(), a.step.Controller
	switch a.step.Action {
	case voters.Begin:
		if q.level == 0 {
			q.level = q.write(rules.ChangingQuorum)
		}
	case voters.Promote:
		if x, ok := find(now.following, target); ok {
			q.change(append(slices.Clone(now.voting), x), without(now.following, target))
			q.w.Event("controller promoted to voter")
		}
	case voters.Remove:
		if now.has(replica{target, q.w.controllers[target.Node-firstController].raftState.formatCount}) {
			q.change(without(now.voting, target), without(now.following, target))
			q.w.Event("controller removed")
		}
	}
	q.w.Tracef("raft: %s %d, %d voters now", a.step.Action, target.Node, len(q.latest().voting))
	a.report("")
	q.fireKill(afterStep, a.by, target.Node)
}

func find(among []replica, target voters.Controller) (replica, bool) {
	i := slices.IndexFunc(among, func(r replica) bool { return r.Controller == target })
	if i < 0 {
		return replica{}, false
	}
	return among[i], true
}

func without(all []replica, target voters.Controller) []replica {
	return slices.DeleteFunc(slices.Clone(all), func(r replica) bool { return r.Controller == target })
}

// wouldDecide reports whether a leader can reach a majority of the given voters.
func (q *changingQuorum) wouldDecide(l *controllerNode, voting []replica) bool {
	return 2*len(q.reachable(l, voting)) > len(voting)
}

// moment is a point during a quorum change at which a controller may be killed.
type moment int

const (
	votersWritten moment = iota // the new voter set is committed
	beforeStep                  // the Raft membership is about to change
	afterStep                   // the Raft membership has changed, but the controller has not processed the result
	changeAnswered
	moments
)

// killTrigger kills a controller at the next moment of a given kind.
type killTrigger struct {
	at         moment
	victimKind int
	lasts      int
}

func (q *changingQuorum) armKill(f fault.Fault) {
	q.killTrigger = &killTrigger{at: moment(f.A % int(moments)), victimKind: f.B % 3, lasts: f.Lasts}
}

// fireKill fires an armed trigger. It kills the active controller, the controller being added or removed, or a random one.
func (q *changingQuorum) fireKill(at moment, active *controllerNode, about kafka.NodeID) {
	t := q.killTrigger
	if t == nil || t.at != at || q.w.Healing {
		return
	}
	q.killTrigger = nil
	victim := q.w.controllers[q.rnd.IntN(manyControllers)]
	switch {
	case t.victimKind == 0:
		victim = active
	case t.victimKind == 1 && about >= firstController:
		victim = q.w.controllers[about-firstController]
	}
	// The victim dies before its next action, but not in the middle of the current one.
	q.w.After(0, func() {
		if end := q.w.downController(victim); end != nil {
			q.w.Event("controller killed during a quorum change")
			q.w.After(t.lasts, end)
		}
	})
}
