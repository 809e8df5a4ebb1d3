package voters

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Action is the operation that a Step performs.
type Action int8

// Step actions.
const (
	Nothing  Action = iota // no step is needed, or none is safe now
	Begin                  // enable dynamic reconfiguration on all controllers
	Promote                // promote a Raft observer to voter
	Remove                 // remove a member from the Raft group
	HandOver               // transfer leadership to another controller
)

// String returns the name of the action.
func (a Action) String() string {
	return [...]string{"nothing", "begin", "promote", "remove", "hand over"}[a]
}

// Step is one Raft membership change or leadership transfer. Every step is safe to repeat.
type Step struct {
	Action Action
	// Controller is the target of the step. For Begin, it is the controller that is about to be added or removed.
	Controller Controller
}

// Next returns the next step that moves the Raft membership toward the voter set. The action is Nothing if no step is needed or none is currently
// safe. The voter set must be committed.
//
// Invariant: every Raft voter is in the voter set, except for at most one that is being removed. Brokers can therefore find any leader. A leader that
// has been removed from the voter set transfers leadership before any other step.
func (q *Quorum) Next() Step {
	if len(q.VoterSet) == 0 {
		return Step{}
	}
	if _, named := q.VoterSet[q.Self]; !named && !planted.Is(planted.LeadAfterRemoval) {
		return q.handOver(q.Self)
	}
	for _, c := range q.Voting.each() {
		if _, named := q.VoterSet[c.Node]; !named && c.Node != q.Self && q.hasMajority(q.Voting.without(c.Node)) {
			return Step{Remove, c}
		}
	}
	for _, c := range q.Observers.each() {
		if q.mayVote(c) && q.hasMajority(q.Voting.with(c)) {
			return Step{Promote, c}
		}
	}
	return Step{}
}

// First returns the step that must be completed before writing a voter set without the given controller.
//
// If the controller is the leader, it transfers leadership, and the client retries on the new leader. The voter set is then written by a controller
// that stays, and the Raft membership follows promptly. With two voters, nothing can commit without both until the Raft membership has changed.
//
// If the controller is still an observer, it is removed from Raft first. Otherwise a delayed promotion could make it a voter after its removal,
// possibly long after it has stopped.
func (q *Quorum) First(removed Controller) Step {
	switch {
	case removed.Node == q.Self && !planted.Is(planted.LeadAfterRemoval):
		return q.handOver(removed.Node)
	case q.Observers.has(removed) && !planted.Is(planted.LatePromotion):
		return Step{Remove, removed}
	}
	return Step{}
}

// hasMajority reports whether a majority of the given voters is caught up.
func (q *Quorum) hasMajority(voters Directories) bool {
	_, majority := q.caughtUp(voters)
	return majority || planted.Is(planted.RemoveWithoutMajority)
}

// mayVote reports whether an observer may be promoted now. Promoting a lagging observer would stall the quorum: with two voters, nothing can commit
// without it.
func (q *Quorum) mayVote(c Controller) bool {
	if _, taken := q.Voting[c.Node]; taken {
		return false
	}
	return (q.VoterSet.has(c) || planted.Is(planted.PromoteBeforeRecord)) && (q.CaughtUp(c) || planted.Is(planted.PromoteBehind))
}

// handOver returns a step that transfers leadership to a caught-up voter that stays in the voter set. If there is none, it returns no step, because a
// removed leader is better than no leader.
func (q *Quorum) handOver(removed kafka.NodeID) Step {
	for _, c := range q.Voting.each() {
		if c.Node != removed && q.VoterSet.has(c) && q.CaughtUp(c) {
			return Step{HandOver, c}
		}
	}
	return Step{}
}

// Removed reports whether a node is neither in the voter set nor a Raft voter.
func (q *Quorum) Removed(node kafka.NodeID) bool {
	_, named := q.VoterSet[node]
	_, votes := q.Voting[node]
	return !named && !votes
}

// Added reports whether a controller is both in the voter set and a Raft voter.
func (q *Quorum) Added(c Controller) bool { return q.VoterSet.has(c) && q.Voting.has(c) }
