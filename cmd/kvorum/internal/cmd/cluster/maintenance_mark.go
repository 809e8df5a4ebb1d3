package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
	"kvorum/protocol/balancer"
)

// startMaintenance stops the balancer and then moves leadership off the broker. A client that cannot reach the balancer continues with a warning,
// because the balancer also recognizes maintenance by the replica order.
func startMaintenance(
	ctx context.Context, cmd *cobra.Command, c *admin.Cluster, m *reassign.Maintenance, maxWait time.Duration,
) (*reassign.Maintenance, error) {
	client := balancing.New(c)
	marked, err := client.MarkMaintenance(ctx, m.Broker)
	if err != nil {
		output.Fprintf(cmd.ErrOrStderr(), "warning: no maintenance mark was set for the balancer: %v\n", err)
	}
	if marked {
		if err := awaitBalancerMoves(ctx, cmd, client, m.Broker, maxWait); err != nil {
			return nil, err
		}
		if m, err = reassign.PlanMaintenance(ctx, c, m.Broker, true); err != nil { // The balancer's moves may have changed the replicas.
			return nil, err
		}
	}
	return executeMaintenance(ctx, cmd, c, m, true, maxWait)
}

// awaitBalancerMoves waits until the balancer has no move in progress that involves the broker. Reordering the replicas would replace such a move.
// If the status is not available, for example during a controller failover, it continues with a warning, because the reordering is safe regardless.
func awaitBalancerMoves(ctx context.Context, cmd *cobra.Command, client *balancing.Client, broker int32, maxWait time.Duration) error {
	p := output.NewProgress(cmd)
	defer p.End()
	for deadline := time.Now().Add(maxWait); ; {
		status, err := client.Status(ctx, 1)
		if err != nil {
			output.Fprintf(cmd.ErrOrStderr(), "warning: cannot check for moves of the balancer: %v\n", err)
			return nil
		}
		n := len(slices.DeleteFunc(status.Moving, func(m balancer.Moving) bool {
			return !slices.Contains(m.From, broker) && !slices.Contains(m.To, broker)
		}))
		if n == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return exit.UnhealthyError(fmt.Sprintf("the balancer is still moving %s of broker %d, and starts no further moves until %s: "+
				"run this command again when they have completed, or revert them with `kvorum partitions cancel`",
				output.PartitionCount(n), broker, endMaintenance(broker)))
		}
		p.Update("waiting for the balancer to finish moving %s of broker %d", output.PartitionCount(n), broker)
		if !clock.Sleep(ctx, pollInterval) {
			return fmt.Errorf("interrupted: the balancer starts no moves until %s", endMaintenance(broker))
		}
	}
}

// stopMaintenance restores the broker's share of leadership, and then lets the balancer continue. It removes the mark even if leadership could not be
// restored, because a balancer that is running restores it later.
func stopMaintenance(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, m *reassign.Maintenance, maxWait time.Duration) (*reassign.Maintenance, error) {
	broker := m.Broker
	if len(m.Reordered) > 0 { // Reordering fails for a partition that the balancer is moving, and a rolling restart must not wait for that move.
		status := balancing.Probe(ctx, c)()
		m.Reordered = slices.DeleteFunc(m.Reordered, func(r reassign.Move) bool { return balancing.GoalOf(status, r.Topic, r.Partition) != "" })
	}
	m, err := executeMaintenance(ctx, cmd, c, m, false, maxWait)
	found, failed := balancing.New(c).ClearMaintenance(ctx, broker)
	switch {
	case failed != nil && found:
		return nil, errors.Join(err, failed)
	case failed != nil && err == nil:
		output.Fprintf(cmd.ErrOrStderr(), "warning: cannot check for a maintenance mark of the balancer: %v\n", failed)
	}
	return m, err
}
