// Package skew detects clock skew from the wall-clock times that nodes send with each fetch of the metadata log.
//
// A node reads its clock for a fetch after the controller has received the previous fetch, and before the controller receives this one. The offset of
// the node's clock therefore lies in an interval. A slow network or a paused process only widens that interval, so it cannot look like skew.
//
//kvorum:pure
package skew

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

const (
	// toleranceMs is far above the error of NTP, and far below what breaks OAuth tokens or Kerberos tickets.
	toleranceMs = 5000
	// confirmation is how long all fetches must agree. A controller that resumes after a pause receives several abandoned fetches at the same time.
	confirmation = 3 * time.Second
)

// Estimate tracks the offset of one node's clock from the controller's clock. The zero value has seen no fetch.
type Estimate struct {
	received time.Time // the arrival of the latest fetch
	offsetMs int64     // the estimated offset, or 0 if the clock may be within the tolerance
	since    time.Time // the arrival of the first of the consecutive fetches that proved an offset
}

// Observe records a fetch that carried the time sentMs.
func (e *Estimate) Observe(sentMs int64, received time.Time) {
	least := sentMs - received.UnixMilli()
	most := least + received.Sub(e.received).Milliseconds()
	if e.offsetMs == 0 {
		e.since = received
	}
	if e.received, e.offsetMs = received, 0; least > toleranceMs || most < -toleranceMs {
		e.offsetMs = least // Most of the interval is the pause between the two fetches.
	}
}

// Offset returns how far the node's clock is ahead. It is negative if the clock is behind, and 0 if no skew is confirmed.
func (e *Estimate) Offset() time.Duration {
	if e.received.Sub(e.since) < confirmation {
		return 0
	}
	return time.Duration(e.offsetMs) * time.Millisecond
}

// Problems reports the nodes whose clocks differ from the median clock, which may include the controller self. offsets holds the other nodes.
func Problems(self kafka.NodeID, offsets map[kafka.NodeID]time.Duration) (all []problem.Problem) {
	nodes := append(slices.Sorted(maps.Keys(offsets)), self)
	slices.SortStableFunc(nodes, func(a, b kafka.NodeID) int { return cmp.Compare(offsets[a], offsets[b]) })
	reference := nodes[len(nodes)/2]
	for _, id := range nodes {
		offset, direction := offsets[id]-offsets[reference], "ahead of"
		if offset < 0 {
			direction = "behind"
		}
		if offset.Abs().Milliseconds() > toleranceMs {
			all = append(all, problem.Problem{
				Kind:    problem.ClockSkew,
				Summary: fmt.Sprintf("clock skew: node %d is about %v %s node %d", id, offset.Abs().Round(time.Second), direction, reference),
				Impact:  "the nodes disagree on timestamps, and on when tokens, Kerberos tickets, certificates and transactions expire",
				Remedy:  "synchronize the clocks of all nodes with NTP; no restart is needed",
			})
		}
	}
	return all
}
