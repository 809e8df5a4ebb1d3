package partitions

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/balancer"
)

// The functions in this file tell an operator how the controller's balancer affects a command. Their status argument is nil if it is not available.

const changeBalancerRate = "change its rate with `kvorum cluster config set kvorum.balancer.throttle.bytes.per.second=N`"

// movesWithOwners returns the reassignments of the given topics and, if there are any, the status that identifies the balancer's among them.
func movesWithOwners(ctx context.Context, c *admin.Cluster, topics []string) ([]reassign.Moving, *balancer.Status, error) {
	moving, err := reassign.MovesOf(ctx, c, topics)
	if err != nil || len(moving) == 0 {
		return moving, nil, err
	}
	return moving, balancing.Probe(ctx, c)(), nil
}

// countOfBalancer returns how many of the reassignments the balancer has started.
func countOfBalancer(moving []reassign.Moving, status *balancer.Status) (n int) {
	for _, m := range moving {
		if balancing.GoalOf(status, m.Topic, m.Partition) != "" {
			n++
		}
	}
	return n
}

// warnOfAutoMode warns that the result of a manual reassignment may not last.
func warnOfAutoMode(cmd *cobra.Command, status *balancer.Status) {
	if status != nil && status.Mode == balancer.ModeAuto {
		output.Fprintln(cmd.ErrOrStderr(), "warning: the balancer is in auto mode and may move these partitions again later: "+
			"to keep a topic in place, run `kvorum topic config set TOPIC kvorum.balancer.exclude=true`")
	}
}

// warnOfRestart warns that canceling the balancer's moves does not stop the balancer.
func warnOfRestart(cmd *cobra.Command, moving []reassign.Moving, status *balancer.Status) {
	if n := countOfBalancer(moving, status); n > 0 && status.State != balancer.StatePaused {
		output.Fprintf(cmd.ErrOrStderr(), "warning: the balancer started the reassignment of %s and may start it again: "+
			"`kvorum cluster balancer pause` prevents that\n", output.PartitionCount(n))
	}
}
