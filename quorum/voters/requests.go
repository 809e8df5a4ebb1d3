package voters

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// MayAdd returns the reason why a controller cannot become a voter, or nil if it can. As in AddRaftVoter, transient conditions are reported as
// REQUEST_TIMED_OUT.
func (q *Quorum) MayAdd(c Controller) *errcode.Error {
	if directory, named := q.VoterSet[c.Node]; named {
		return errcode.New(errcode.DuplicateVoter, "controller %d is already in the voter set, with directory %s", c.Node, directory)
	}
	if err := q.unfinished(kafka.NoNode); err != nil {
		return err
	}
	switch {
	case !q.Observers.has(c):
		return errcode.New(errcode.RequestTimedOut, "%v is not an observer of the quorum yet; format it to join this cluster and start it first", c)
	case !q.CaughtUp(c):
		return errcode.New(errcode.RequestTimedOut, "%v has not caught up with the log yet", c)
	}
	return q.checkMajority(q.Voting.with(c), "with")
}

// MayRemove returns the reason why a controller cannot be removed, or nil if it can. See MayAdd for the error codes.
func (q *Quorum) MayRemove(c Controller) *errcode.Error {
	if !q.VoterSet.has(c) {
		return errcode.New(errcode.VoterNotFound, "%v is not in the voter set, which contains %v", c, q.VoterSet.each())
	}
	if len(q.VoterSet) == 1 {
		return errcode.New(errcode.InvalidRequest, "controller %d is the only voter; add another controller first", c.Node)
	}
	if err := q.unfinished(c.Node); err != nil {
		return err
	}
	if !q.Voting.has(c) {
		return nil // the controller was lost or was never promoted
	}
	return q.checkMajority(q.Voting.without(c.Node), "without")
}

// Repeats reports whether a request asks for the change that has already been written. Such a retry completes when the Raft membership matches.
// Neither the original nor the retry may be rejected because of the other's effects.
func (q *Quorum) Repeats(wanted Change) bool {
	return q.RecentChange != nil && *q.RecentChange == wanted && !planted.Is(planted.ForgetChange)
}

// unfinished returns an error if an earlier change is still in progress. It ignores a pending addition of the node except.
func (q *Quorum) unfinished(except kafka.NodeID) *errcode.Error {
	for _, c := range q.Voting.each() {
		directory, named := q.VoterSet[c.Node]
		if !named {
			return errcode.New(errcode.RequestTimedOut, "controller %d is still being removed", c.Node)
		}
		if directory != c.Directory {
			return errcode.New(errcode.RequestTimedOut, "controller %d has been replaced, but the voter set has not been updated yet", c.Node)
		}
	}
	for _, c := range q.Observers.each() {
		if c.Node != except && q.VoterSet.has(c) {
			return errcode.New(errcode.RequestTimedOut, "controller %d is still being added", c.Node)
		}
	}
	return nil
}

// checkMajority rejects a change after which the caught-up voters would not form a majority.
func (q *Quorum) checkMajority(voters Directories, how string) *errcode.Error {
	n, majority := q.caughtUp(voters)
	if majority || planted.Is(planted.RemoveWithoutMajority) {
		return nil
	}
	return errcode.New(errcode.RequestTimedOut, "%s this controller, only %d of %d voters would be running and caught up, which is not a majority, so no "+
		"metadata could be changed; start the other controllers first", how, n, len(voters))
}
