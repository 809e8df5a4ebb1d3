package quorum

import (
	"maps"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/quorum/skew"
)

// RelayProblems makes this controller send the result of source to the active controller while it is a standby. source must not block. Call
// RelayProblems before Run.
func (c *Controller) RelayProblems(source func() []problem.Problem) { c.relayed = source }

// FollowerProblems returns what the active controller has learned from the fetches of other nodes: clock skew, and the problems that those
// nodes relay. Safe for concurrent use.
func (c *Controller) FollowerProblems() (all []problem.Problem) {
	if !c.State().Active {
		return nil
	}
	r, self, offsets := &c.clocks, c.cfg.Core.Self, map[kafka.NodeID]time.Duration{}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(r.byNode)) {
		if report := r.byNode[node]; node != self && report.hasClock && time.Since(report.received) <= clockReportTimeout {
			all, offsets[node] = append(all, report.problems...), report.skew.Offset()
		}
	}
	return append(all, skew.Problems(self, offsets)...)
}
