package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/quorum/raft/internal/membership"
)

// Succession is what a joining controller does if a voter has the same node ID (docs/internals/design/0034-manifests-losses-and-histories.md).
type Succession uint8

const (
	// WaitForOperator keeps asking to join as an observer.
	WaitForOperator Succession = iota
	// ReplaceVoter makes Start return a QuorumExistsError.
	ReplaceVoter
	// ReplaceStoppedVoter is like ReplaceVoter if the voter is not running, and like Yield if it keeps running.
	ReplaceStoppedVoter
	// Yield makes Start return ErrSuperseded.
	Yield
)

// supersedeAfter is how long a voter must seem to run before a controller yields to it. A voter that has just stopped still seems to run for 2 seconds.
const supersedeAfter = 10 * time.Second

// ErrSuperseded means that the node is a voter with another directory.
var ErrSuperseded = errors.New("another directory has replaced this one")

// successorWatch finds out whether another process keeps running as this node.
type successorWatch struct{ since, last time.Time }

// outlasts records the failure of an attempt, and reports whether that process has prevented the attempts for supersedeAfter.
func (w *successorWatch) outlasts(err error) bool {
	if !errors.Is(err, errStillRunning) {
		return false
	}
	if time.Since(w.last) > supersedeAfter/2 { // Other failures in between say nothing, but after a long gap the process may have been stopped.
		w.since = time.Now()
	}
	w.last = time.Now()
	return time.Since(w.since) >= supersedeAfter
}

// checkSuccession applies the Succession to the result of a request to join. It returns the error with which Start ends, or nil if the controller should
// keep asking.
func (h *Host) checkSuccession(ctx context.Context, w *successorWatch, e membership.Exchange, err error) error {
	rule := h.cfg.IfVoterExists
	voters := fmt.Sprintf("node %d reports the voters %v", e.Self.NodeID, e.Members)
	replace := &QuorumExistsError{Cause: fmt.Errorf("%w: %s", membership.ErrQuorumExists, voters)}
	listed := err == nil && e.Settled && slices.ContainsFunc(e.Members, func(r Replica) bool { return r.NodeID == h.self.NodeID })
	// Only the leader's response counts, because a follower may still list this controller's own removed replica. A redirect to this node means that the
	// other process is the leader.
	confirmed := listed && strings.Contains(e.Why, isVoter) || errors.Is(err, errStillRunning)
	switch {
	case rule == ReplaceVoter && listed:
		return replace
	case rule == ReplaceVoter, rule == WaitForOperator, !confirmed:
		return nil
	case rule == ReplaceStoppedVoter && err == nil:
		if err = h.checkPredecessorStopped(ctx, e); err == nil {
			return replace
		}
	}
	if rule == Yield || w.outlasts(err) {
		return fmt.Errorf("%w: %s", ErrSuperseded, voters)
	}
	return nil
}
