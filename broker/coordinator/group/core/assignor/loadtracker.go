package assignor

import (
	"cmp"
	"slices"
)

// loadTracker finds the least and the most loaded members while partitions move one at a time. Members are sorted by ascending load. A range of equally
// light members grows from the start of the list, and a range of equally heavy members grows from the end. Once every member of a range has been
// returned, the range's level rises or falls by one, and the range absorbs the members at the new level.
type loadTracker struct {
	load    []int // partition count of every member of the group
	members []int // members to compare, least loaded first

	lightEnd   int // the light range is members[:lightEnd]
	lightLevel int // load of each member of the light range before it is returned
	nextLight  int

	heavyStart, heavyEnd int // the heavy range is members[heavyStart:heavyEnd]
	heavyLevel           int
	nextHeavy            int
}

func newLoadTracker(load, members []int) *loadTracker {
	sorted := slices.Clone(members)
	slices.SortFunc(sorted, func(a, b int) int { return cmp.Or(cmp.Compare(load[a], load[b]), cmp.Compare(a, b)) })
	n := len(sorted)
	return &loadTracker{
		load: load, members: sorted, lightLevel: load[sorted[0]] - 1,
		heavyStart: n, heavyEnd: n, heavyLevel: load[sorted[n-1]] + 1, nextHeavy: n - 1,
	}
}

// difference returns the initial load difference between the most and the least loaded member.
func (s *loadTracker) difference() int {
	return s.load[s.members[len(s.members)-1]] - s.load[s.members[0]]
}

// lightest returns the member that should receive the next partition.
func (s *loadTracker) lightest() int {
	if s.nextLight >= s.lightEnd {
		s.lightLevel++
		for s.lightEnd < len(s.members) && s.load[s.members[s.lightEnd]] == s.lightLevel {
			s.lightEnd++
		}
		s.nextLight = 0
	}
	s.nextLight++
	return s.members[s.nextLight-1]
}

// heaviest returns the member that should give up the next partition, or noMember.
func (s *loadTracker) heaviest() int {
	if s.nextHeavy < s.heavyStart {
		if s.heavyEnd <= s.heavyStart && s.heavyStart > 0 {
			s.heavyLevel = s.load[s.members[s.heavyStart-1]] // every member of the range was excluded
		} else {
			s.heavyLevel--
		}
		for s.heavyStart > 0 && s.load[s.members[s.heavyStart-1]] == s.heavyLevel {
			s.heavyStart--
		}
		s.nextHeavy = s.heavyEnd - 1
	}
	if s.nextHeavy < 0 {
		return noMember
	}
	s.nextHeavy--
	return s.members[s.nextHeavy+1]
}

// exclude removes the member that heaviest last returned from the heavy range, because that member has no partition to give up.
func (s *loadTracker) exclude() {
	s.heavyEnd--
	at := s.nextHeavy + 1
	s.members[at], s.members[s.heavyEnd] = s.members[s.heavyEnd], s.members[at]
}

// balanced reports whether the levels of the two ranges differ by at most one.
func (s *loadTracker) balanced() bool { return s.heavyLevel-s.lightLevel <= 1 }
