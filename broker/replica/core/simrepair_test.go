package core

import (
	"slices"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
)

// Damage makes the log of a starting broker unreadable, so the broker fetches a copy in its place.
func (s *sim) Damage(t *rapid.T) {
	s.t = t
	r := s.pick("broker", func(r *replica) bool { return followed(r) && r.recopy == nil })
	r.log, r.starts, r.hw, r.recopy, r.sideCopy = nil, nil, 0, new(RepairProgress), nil
	s.see(r, r.seen)
}

// advanceRepair continues a repair after a response from the leader, and exposes the copy once it is complete.
func (s *sim) advanceRepair(r *replica) {
	r.recopy.Fetched()
	leader := s.leaders[r.seen]
	if l := s.replicas[leader-1]; leader != kafka.NoLeader && l.leader != nil && l.leader.Epoch() == r.follower.Epoch() && r.recopy.NeedsLeaderEnd() {
		r.recopy.LeaderEnd(l.end())
	}
	if !r.recopy.Complete(r.end()) {
		return
	}
	r.recopy = nil
	s.repaired++
	if state, leader := s.now(); slices.Contains(state.ISR, r.id) && leader != r.id {
		s.checkComplete(r)
	}
}

// Copy copies a prefix of the leader's committed records into a repair copy alongside a follower's log.
func (s *sim) Copy(t *rapid.T) {
	s.t = t
	r := s.pick("follower", func(r *replica) bool { return followed(r) && r.recopy == nil })
	leader := s.leaders[r.seen]
	if leader == kafka.NoLeader || s.replicas[leader-1].leader == nil || s.replicas[leader-1].leader.Epoch() != r.follower.Epoch() {
		return
	}
	if l := s.replicas[leader-1]; l.hw > 0 {
		r.sideCopy = &replica{id: r.id}
		for _, e := range l.log[:rapid.IntRange(1, int(l.hw)).Draw(t, "copied")] {
			r.sideCopy.begin(e.epoch, r.sideCopy.end())
			r.sideCopy.log = append(r.sideCopy.log, e)
		}
	}
}

// Exchange replaces a log with its repair copy.
func (s *sim) Exchange(t *rapid.T) {
	s.t = t
	r := s.pick("follower", func(r *replica) bool { return followed(r) && r.recopy == nil && r.sideCopy != nil })
	c := r.sideCopy
	if c.end() < r.end() {
		if !TailFits(Position{End: c.end(), LastEpoch: c.lastEpoch()}, r.log[c.end()-1].epoch) {
			return
		}
		for _, e := range r.log[c.end():] {
			c.begin(e.epoch, c.end())
			c.log = append(c.log, e)
		}
	}
	r.log, r.starts, r.sideCopy = c.log, c.starts, nil
	s.repaired++
	if state, leader := s.now(); slices.Contains(state.ISR, r.id) && leader != r.id {
		s.checkComplete(r)
	}
}
