package quorum

import (
	"maps"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/protocol"
	"kvorum/quorum/skew"
)

// RelayProblems makes this controller send its problems to the active controller while it is a standby. source must not block, and returns false if the
// node reports its problems in another way. Call RelayProblems before Run.
func (c *Controller) RelayProblems(source func() ([]problem.Problem, bool)) { c.relayed = source }

// RelayedProblems returns the problems that other nodes have recently sent to this one. Safe for concurrent use.
func (c *Controller) RelayedProblems() (all []problem.Problem, relays protocol.ProblemRelays) {
	c.eachRecentReport(func(node kafka.NodeID, report clockReport) {
		all = append(all, report.problems...)
		if report.complete {
			relays.Complete = append(relays.Complete, int32(node))
		} else {
			relays.Partial = append(relays.Partial, int32(node))
		}
	})
	return all, relays
}

// SkewProblems returns the clock skew that the active controller has seen in the fetches of other nodes. Safe for concurrent use.
func (c *Controller) SkewProblems() []problem.Problem {
	if !c.State().Active {
		return nil
	}
	offsets := map[kafka.NodeID]time.Duration{}
	c.eachRecentReport(func(node kafka.NodeID, report clockReport) { offsets[node] = report.skew.Offset() })
	return skew.Problems(c.cfg.Core.Self, offsets)
}

// DefaultsProblems returns the defaults on which the brokers differ, if this is the active controller. Safe for concurrent use.
func (c *Controller) DefaultsProblems() []problem.Problem {
	if state := c.State(); state.Active {
		return brokerdefaults.Problems(state.Image)
	}
	return nil
}

func (c *Controller) eachRecentReport(visit func(kafka.NodeID, clockReport)) {
	r := &c.clocks
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(r.byNode)) {
		if report := r.byNode[node]; node != c.cfg.Core.Self && report.hasClock && time.Since(report.received) <= clockReportTimeout {
			visit(node, report)
		}
	}
}
