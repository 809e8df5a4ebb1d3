package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cmd/partitions"
	"kvorum/cmd/kvorum/internal/output"
)

// fromClient runs the decommission with Apache Kafka's requests. The reassignments in progress are its only state, so each run continues where an
// earlier one stopped.
func (d *decommission) fromClient(ctx context.Context) error {
	if d.cancel {
		return d.cancelFromClient(ctx)
	}
	drain, err := balancing.PlanDrain(ctx, d.cluster, d.report.Broker)
	if err != nil {
		return fmt.Errorf("decommission broker %d: %w", d.report.Broker, err)
	}
	moves := remainingMoves(drain)
	d.report.State, d.report.Replicas, d.report.Bytes = stageNone, len(moves)+len(drain.Blocked), bytesOf(moves)
	if len(drain.Blocked) > 0 {
		d.report.Bytes = -1
	}
	if len(drain.Moving) > 0 {
		d.report.State = stageDraining
	}
	switch {
	case d.dryRun && drain.Empty() && !drain.Listed:
		return fmt.Errorf("broker %d has no replicas and is not listed by `kvorum cluster brokers`", d.report.Broker)
	case d.dryRun:
		return d.preview(moves)
	case len(drain.Planned)+len(drain.Blocked) > 0 || drain.Empty() && !drain.Running:
		if err := d.confirm(ctx); err != nil {
			return err
		}
	}
	if !drain.Empty() {
		d.say("decommissioning broker %d from this client, because the cluster's balancer is not available: %s", d.report.Broker, d.work())
	}
	for !drain.Empty() { // A topic that is created during the drain can have replicas on the broker.
		if err := d.startDrain(ctx, drain); err != nil {
			return err
		}
		if d.noWait {
			d.detach()
			return nil
		}
		if drain, err = d.awaitDrain(ctx, drain); err != nil {
			return err
		}
	}
	return d.finishFromClient(ctx, drain)
}

// startDrain starts the planned reassignments. An explicit --throttle also applies to the reassignments of an earlier run.
func (d *decommission) startDrain(ctx context.Context, drain *balancing.Drain) error {
	if d.throttle > 0 && len(drain.Moving) > 0 {
		if err := reassign.Throttle(ctx, d.cluster, partitions.MovesOf(drain.Moving), int64(d.throttle)); err != nil {
			return err
		}
	}
	if len(drain.Planned) == 0 {
		return nil
	}
	_, err := reassign.Start(ctx, d.cluster, drain.Planned, 0, cmp.Or(int64(d.throttle), defaultDrainThrottle))
	return err
}

// awaitDrain waits for the reassignments that involve the broker, and returns the work that remains.
func (d *decommission) awaitDrain(ctx context.Context, drain *balancing.Drain) (*balancing.Drain, error) {
	moves := slices.Concat(remainingMoves(drain), partitions.MovesOf(drain.Blocked))
	w := partitions.Waiter{Cluster: d.cluster, Moves: moves, Topics: partitions.TopicsOf(moves)}
	err := w.Wait(ctx, d.cmd, false)
	if err == nil {
		drain, err = balancing.PlanDrain(ctx, d.cluster, d.report.Broker)
	}
	if err != nil && ctx.Err() != nil {
		return nil, d.detached(ctx, err)
	} else if err != nil {
		return nil, fmt.Errorf("decommission broker %d: %w", d.report.Broker, err)
	}
	return drain, nil
}

// finishFromClient unregisters an empty broker unless it is running. Only the balancer can keep a running broker from registering again.
func (d *decommission) finishFromClient(ctx context.Context, drain *balancing.Drain) error {
	if err := reassign.Unthrottle(ctx, d.cluster, nil); err != nil { // The reassignments of a run that did not wait have left their throttle.
		return fmt.Errorf("broker %d has no replicas, but the replication throttle was not removed: %w", d.report.Broker, err)
	}
	if drain.Running {
		d.report.State = stageDrained
		d.say("broker %[1]d has no replicas: stop it, then unregister it with `kvorum cluster decommission %[1]d`", d.report.Broker)
		d.sayVoter()
		return nil
	}
	if err := balancing.Unregister(ctx, d.cluster, d.report.Broker); err != nil {
		return err
	}
	d.report.State = stageDone
	d.say("broker %d is decommissioned: it has no replicas and is unregistered", d.report.Broker)
	d.sayVoter()
	return nil
}

// cancelFromClient cancels every reassignment that removes a replica from the broker.
func (d *decommission) cancelFromClient(ctx context.Context) error {
	moving, err := reassign.Moves(ctx, d.cluster)
	if err != nil {
		return err
	}
	if moving = slices.DeleteFunc(moving, func(m reassign.Moving) bool { return !slices.Contains(m.Removing, d.report.Broker) }); len(moving) == 0 {
		return d.nothingToCancel()
	}
	d.report.State, d.report.Replicas, d.report.Bytes = stageDraining, len(moving), -1
	if !d.dryRun {
		if err := errors.Join(reassign.CancelMoves(ctx, d.cluster, moving), reassign.Unthrottle(ctx, d.cluster, nil)); err != nil {
			return fmt.Errorf("cancel the decommission of broker %d: %w", d.report.Broker, err)
		}
	}
	d.canceled("the broker keeps the replicas of " + output.PartitionCount(len(moving)) + " whose reassignment has not completed")
	return nil
}

// remainingMoves returns the reassignments that take replicas off the broker, whether they are in progress or planned.
func remainingMoves(drain *balancing.Drain) []reassign.Move {
	moves := partitions.MovesOf(drain.Moving)
	for i, m := range drain.Moving {
		if m.Bytes >= 0 {
			moves[i].Bytes = m.Bytes / int64(max(len(m.Adding), 1))
		}
	}
	return append(moves, drain.Planned...)
}

// bytesOf returns the data that moves copy, or -1 if the size of any partition is unknown.
func bytesOf(moves []reassign.Move) (total int64) {
	for _, m := range moves {
		if m.Bytes < 0 {
			return -1
		}
		total += m.Bytes * int64(len(m.New()))
	}
	return total
}
