package rebalancelog

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// maxRebalances limits the number of rebalances in a group's history. It is large enough to detect a rebalance loop.
	maxRebalances = 20
	// maxCauses limits the causes that are stored for one rebalance. Further causes are only counted, for example when 1,000 members start.
	maxCauses = 5
)

// Rebalance describes one change of a group's assignment.
type Rebalance struct {
	AtMs int64 `json:"time_ms"` // coordinator's wall clock time
	// Epoch is the generation of a classic group, or the assignment epoch of other groups.
	Epoch   int32 `json:"epoch"`
	Members int   `json:"members"` // group size at the time
	// Causes lists the first causes, and More counts the rest.
	Causes []Cause `json:"causes"`
	More   int     `json:"more_causes,omitempty"`
}

// Reason summarizes the causes in one sentence.
func (r *Rebalance) Reason() string {
	all := make([]string, len(r.Causes))
	for i, c := range r.Causes {
		all[i] = c.String()
	}
	if r.More > 0 {
		all = append(all, fmt.Sprintf("and %d more", r.More))
	}
	return strings.Join(all, "; ")
}

// History is the immutable rebalance history of one group. A new group has a nil history.
type History struct {
	// Rebalances lists the most recent rebalances, oldest first.
	Rebalances []Rebalance
	next       Rebalance // maxCauses collected so far for the next rebalance
}

// With returns a copy of the history with one more cause for the next rebalance.
func (p *History) With(c Cause) *History {
	var with History
	if p != nil {
		with = *p
	}
	if len(with.next.Causes) == maxCauses {
		with.next.More++
		return &with
	}
	with.next.Causes = append(slices.Clip(with.next.Causes), c.bounded())
	return &with
}

// Pending reports whether any cause has been recorded for the next rebalance.
func (p *History) Pending() bool { return p != nil && len(p.next.Causes) > 0 }

// Done completes a rebalance with the pending causes. It returns the new history and the rebalance.
func (p *History) Done(atMs int64, epoch int32, members int) (*History, Rebalance) {
	var before History
	if p != nil {
		before = *p
	}
	done := before.next
	done.AtMs, done.Epoch, done.Members = atMs, epoch, members
	old := before.Rebalances[max(len(before.Rebalances)+1-maxRebalances, 0):]
	return &History{Rebalances: append(slices.Clip(old), done)}, done
}

// LastMs returns the time of the latest rebalance, or 0 if there is none.
func (p *History) LastMs() int64 {
	if n := len(p.Rebalances); n > 0 {
		return p.Rebalances[n-1].AtMs
	}
	return 0
}
