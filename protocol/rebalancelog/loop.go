package rebalancelog

import (
	"maps"
	"slices"
)

const (
	// loopWindowMs is the time window for detecting a rebalance loop. loopMinRebalances is the number of rebalances in that window that indicates a loop, and
	// loopMinCaused is the number that one client must have caused to be reported. A rolling restart stays below these thresholds, unless all members have
	// the same client ID and address.
	loopWindowMs      = 10 * 60 * 1000
	loopMinRebalances = 6
	loopMinCaused     = 3
)

// RebalanceLoop describes a rebalance loop: a group that rebalances repeatedly, mostly because of one member.
type RebalanceLoop struct {
	Group string `json:"group"`
	// Rebalances is the number of rebalances since SinceMs. Blamed is the number that the member caused.
	Rebalances int   `json:"rebalances"`
	Blamed     int   `json:"blamed"`
	SinceMs    int64 `json:"since_ms"`
	// Cause is the member's latest cause of its most frequent kind.
	Cause Cause `json:"cause"`
	// Returns is set if the member rejoined with its previous member ID. This means that its process stayed alive while it was out of the group.
	Returns bool `json:"returns,omitempty"`
}

// DetectLoop reports whether the group is in a rebalance loop.
func (p *History) DetectLoop(nowMs int64) (RebalanceLoop, bool) {
	first := slices.IndexFunc(p.Rebalances, func(r Rebalance) bool { return r.AtMs >= nowMs-loopWindowMs })
	if first < 0 || len(p.Rebalances)-first < loopMinRebalances {
		return RebalanceLoop{}, false
	}
	recent, suspects := p.Rebalances[first:], map[string]*suspect{}
	for i := range recent {
		for _, c := range recent[i].Causes {
			if c.Member == "" {
				continue
			}
			if suspects[c.MemberName()] == nil {
				suspects[c.MemberName()] = &suspect{in: map[int]bool{}, by: map[Why]int{}, last: map[Why]Cause{}, gone: map[string]bool{}}
			}
			suspects[c.MemberName()].note(i, c)
		}
	}
	worst := &suspect{}
	for _, who := range slices.Sorted(maps.Keys(suspects)) {
		if len(suspects[who].in) > len(worst.in) {
			worst = suspects[who]
		}
	}
	if len(worst.in) < loopMinCaused || len(worst.in)*2 < len(recent) {
		return RebalanceLoop{}, false
	}
	return RebalanceLoop{
		Rebalances: len(recent), Blamed: len(worst.in), SinceMs: recent[0].AtMs, Cause: worst.cause(), Returns: worst.returns,
	}, true
}

// suspect accumulates the causes attributed to one client.
type suspect struct {
	in      map[int]bool // indexes of the rebalances that the client was involved in
	by      map[Why]int
	last    map[Why]Cause
	gone    map[string]bool // member IDs that have had a cause other than joining
	returns bool
}

func (s *suspect) note(rebalance int, c Cause) {
	s.in[rebalance] = true
	s.by[c.Why]++
	s.last[c.Why] = c
	if c.Why == Joined {
		s.returns = s.returns || s.gone[c.Member]
	} else {
		s.gone[c.Member] = true
	}
}

// cause returns the client's most frequent kind of cause. It prefers any other cause to Joined, because the reason for leaving is more informative
// than the rejoin.
func (s *suspect) cause() Cause {
	best := Joined
	for _, why := range []Why{RebalanceTimeout, TimedOut, Left, Changed, LeaderRequested} {
		if s.by[why] > 0 && (best == Joined || s.by[why] > s.by[best]) {
			best = why
		}
	}
	return s.last[best]
}
