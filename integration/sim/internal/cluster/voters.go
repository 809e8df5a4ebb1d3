package cluster

import (
	"slices"

	"kvorum/internal/kafka"
	quorum "kvorum/quorum/core"
	"kvorum/quorum/voters"
)

// Invariants of a dynamic quorum:
//
//	NoMetadataIsLost       the leader has all committed commands
//	OneQuorumDecides       no earlier leader has a majority that has not seen the latest term
//	VotersAreInVoterSet    brokers can find the leader: every Raft voter is in the voter set, except one that is being removed
//	VotersAreReachable     the quorum changes only if a majority of the resulting voters is reachable and a new voter is caught up
//	RemovedVotersStayOut   a controller whose removal was acknowledged never votes again
//	QuorumChangeResponses  a retry of a completed change succeeds

// noteVoters records the voter set in a controller's state.
func (q *changingQuorum) noteVoters(s *quorum.State) {
	if s.Voters == nil || s.End <= q.voterSetEnd {
		return
	}
	voterSet := voters.Directories{}
	for _, v := range s.Voters.Voters {
		voterSet[v.VoterID], q.before[v.VoterID] = v.VoterDirectoryID, true
	}
	change, changed := voters.Between(q.voterSet, voterSet)
	q.voterSet, q.voterSetEnd = voterSet, s.End
	if changed {
		if !change.Added {
			q.dropped[change.Node] = q.w.controllers[change.Node-firstController].replica()
		}
		q.w.Tracef("voter set now has %d controllers (controller %d, added=%t)", len(voterSet), change.Node, change.Added)
		if l := q.leader(); l != nil {
			q.fireKill(votersWritten, l, change.Node)
		}
	}
}

// checkLeaders checks that no earlier leader can still commit.
func (q *changingQuorum) checkLeaders(latest *controllerNode) {
	for _, o := range q.w.controllers {
		if o == latest || !o.up || o.raftState.leaderTerm == 0 {
			continue
		}
		voting, still := q.upTo(o.raftState.logLen).voting, 0
		for _, r := range voting {
			if v := q.w.controllers[r.Node-firstController]; v.replica() == r && v.raftState.term <= o.raftState.leaderTerm {
				still++
			}
		}
		if 2*still > len(voting) {
			q.w.Failf("OneQuorumDecides", "controller %d leads term %d, but %d of the %d voters known to controller %d still follow it in term %d",
				latest.id, latest.raftState.leaderTerm, still, len(voting), o.id, o.raftState.leaderTerm)
		}
	}
}

// checkMembership checks the Raft membership after each change.
func (q *changingQuorum) checkMembership() {
	dropped := 0
	for _, r := range q.latest().voting {
		switch {
		case !q.before[r.Node]:
			q.w.Failf("VotersAreInVoterSet", "controller %d is a voter but was never in a voter set", r.Node)
		case q.removed[r]:
			q.w.Failf("RemovedVotersStayOut", "controller %d is a voter although its removal was acknowledged", r.Node)
		}
		if _, listed := q.voterSet[r.Node]; !listed {
			dropped++
		}
	}
	if dropped > 1 {
		q.w.Failf("VotersAreInVoterSet", "%d voters are not in the voter set", dropped)
	}
}

// checkStep checks that the active controller has had recent contact with a majority of the resulting voters.
func (q *changingQuorum) checkStep(by *controllerNode, step voters.Step) {
	now, target := q.upTo(by.raft.Applied()), step.Controller
	voting := without(now.voting, target)
	switch step.Action {
	case voters.Promote:
		voting = append(voting, replica{Controller: target})
		if !by.recentContact(target.Node) {
			q.w.Failf("VotersAreReachable", "controller %d promotes controller %d without recent contact", by.id, target.Node)
		}
	case voters.Remove:
		if _, votes := find(now.voting, target); !votes {
			return
		}
	default:
		return
	}
	reachable := 0
	for _, r := range voting {
		if by.recentContact(r.Node) {
			reachable++
		}
	}
	if 2*reachable <= len(voting) {
		q.w.Failf("VotersAreReachable", "controller %d attempts to %s %d, but has recent contact with only %d of the %d resulting voters",
			by.id, step.Action, target.Node, reachable, len(voting))
	}
}

// recentContact reports whether this active controller has received a fetch from another controller within the last two seconds.
func (c *controllerNode) recentContact(id kafka.NodeID) bool {
	at := c.raftState.lastContact[id-firstController]
	return id == c.id || at > 0 && c.w.Now-at <= 2000
}

// checkResponse checks that an acknowledged change has taken effect.
func (q *changingQuorum) checkResponse(did voterChange) {
	votes := slices.ContainsFunc(q.latest().voting, func(r replica) bool { return r.Controller == did.target.Controller })
	if did.add != votes {
		q.w.Failf("QuorumChangeResponses", "change of controller %d was acknowledged (add=%t), but voter=%t", did.target.Node, did.add, votes)
	}
	q.w.Event("quorum changed")
	if !did.add && q.dropped[did.target.Node] == did.target { // otherwise it has been reformatted, and its previous replica was the one removed
		q.removed[did.target] = true
	}
}

// isStable reports whether no change is outstanding: the Raft membership matches the voter set, and one of its voters is the leader.
func (q *changingQuorum) isStable() bool {
	l, voting := q.leader(), q.latest().voting
	if q.operator.pending != nil || len(q.operator.has) != q.operator.goal || l == nil || len(voting) != len(q.voterSet) || len(voting) != q.operator.goal {
		return false
	}
	for _, r := range voting {
		if q.voterSet[r.Node] != r.Directory {
			return false
		}
	}
	_, listed := q.voterSet[l.id]
	return listed
}
