package reassign

import (
	"context"
	"maps"
	"slices"
	"strings"

	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/output"
)

// setThrottles sets the requested throttles for reassignments between brokers, including those already in progress, and for moves between log
// directories.
func (t *reassignTool) setThrottles(ctx context.Context, plan *reassignment, moving []reassign.Moving, now []placedPartition) error {
	output.Fprintln(t.Out, "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
	if t.throttle >= 0 {
		if err := t.Cluster.ReplaceThrottles(ctx, allMoves(plan, moving, now), t.throttle); err != nil {
			return executionFailed(java.ResponseException(err))
		}
		output.Fprintf(t.Out, "The inter-broker throttle limit was set to %d B/s\n", t.throttle)
	}
	if t.dirThrottle >= 0 {
		var brokers []int32
		for r := range plan.dirs {
			brokers = append(brokers, r.broker)
		}
		if err := t.Cluster.ThrottleLogDirs(ctx, brokers, t.dirThrottle); err != nil {
			return executionFailed(java.ResponseException(err))
		}
		output.Fprintf(t.Out, "The replica-alter-dir throttle limit was set to %d B/s\n", t.dirThrottle)
	}
	return nil
}

// allMoves returns the planned reassignments and the reassignments in progress. A partition that is in both moves from its original replicas to the
// planned replicas.
func allMoves(plan *reassignment, moving []reassign.Moving, now []placedPartition) []reassign.Move {
	moves := map[string]reassign.Move{}
	for _, p := range now {
		moves[p.name()] = reassign.Move{From: p.Replicas}
	}
	for _, m := range moving {
		moves[output.PartitionName(m.Topic, m.Partition)] = m.Move()
	}
	for _, p := range plan.partitions {
		moves[p.name()] = reassign.Move{Topic: p.Topic, Partition: p.Partition, From: moves[p.name()].From, To: p.Replicas}
	}
	return slices.Collect(maps.Values(moves))
}

// clearThrottles removes the throttle rates from all brokers and the throttled replica lists from the plan's topics, and prints what it removes.
func (t *reassignTool) clearThrottles(ctx context.Context, plan *reassignment) error {
	live, err := t.Admin.ListBrokers(ctx)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	brokers := append(live.NodeIDs(), plan.brokers()...)
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	topics := plan.topics()
	output.Fprintf(t.Out, "Clearing broker-level throttles on broker%s %s\n", plural(len(brokers)), java.JoinIDs(brokers))
	output.Fprintf(t.Out, "Clearing topic-level throttles on topic%s %s\n", plural(len(topics)), strings.Join(topics, ","))
	if err := t.Cluster.ClearThrottles(ctx, topics); err != nil {
		return executionFailed(java.ResponseException(err))
	}
	return nil
}
