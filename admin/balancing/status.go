package balancing

import (
	"slices"

	"kvorum/protocol/balancer"
)

// The functions in this file accept a nil status, as Probe returns it.

// DecommissionOf returns the decommission of a broker, or nil if there is none.
func DecommissionOf(s *balancer.Status, broker int32) *balancer.Decommission {
	if s == nil {
		return nil
	}
	if i := slices.IndexFunc(s.Decommissions, func(d balancer.Decommission) bool { return d.Broker == broker }); i >= 0 {
		return &s.Decommissions[i]
	}
	return nil
}

// Draining reports whether a decommission of the broker is in progress.
func Draining(s *balancer.Status, broker int32) bool {
	d := DecommissionOf(s, broker)
	return d != nil && d.State != balancer.DecommissionDone
}

// Marked reports whether the broker has a maintenance mark, or the balancer has inferred its maintenance from an operator's reassignments.
func Marked(s *balancer.Status, broker int32) bool {
	return s != nil && slices.ContainsFunc(s.Maintenance, func(m balancer.Maintenance) bool { return m.Broker == broker })
}

// Executes reports whether the balancer runs its plans, as opposed to only reporting them. A pause does not change the result.
//
// Unstable: Executes is exported only for kvorum's own packages.
func Executes(s *balancer.Status) bool {
	return s != nil && (s.Mode == balancer.ModeAuto ||
		slices.ContainsFunc(s.Decommissions, func(d balancer.Decommission) bool { return d.State != balancer.DecommissionDone }))
}

// GoalOf returns the goal for which the balancer is moving a partition, or "" if the balancer is not moving it.
//
// Unstable: GoalOf is exported only for kvorum's own packages.
func GoalOf(s *balancer.Status, topic string, partition int32) string {
	if s == nil {
		return ""
	}
	if i := slices.IndexFunc(s.Moving, func(m balancer.Moving) bool { return m.Topic == topic && m.Partition == partition }); i >= 0 {
		return s.Moving[i].Goal
	}
	return ""
}
