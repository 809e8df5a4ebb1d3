package partitions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

const (
	// reassignPollInterval is the interval for polling the reassignments. sizePollInterval is the interval for polling the amount of data copied, which requires a
	// request to every broker.
	reassignPollInterval = 300 * time.Millisecond
	sizePollInterval     = time.Second
	// maxPollFailureTime is how long requests may keep failing before the wait gives up. It is long enough for a controller failover or a broker restart.
	maxPollFailureTime = time.Minute
)

// Waiter waits for reassignments to complete.
type Waiter struct {
	Cluster *admin.Cluster
	Moves   []reassign.Move
	// Pending lists the reassignments that have not started. At most MaxConcurrent run concurrently.
	Pending       []reassign.Move
	MaxConcurrent int
	Topics        []string // topics to unthrottle at the end; empty means all
}

// Wait waits until all reassignments have completed and removes their throttle. If the wait ends early, the reassignments continue, and the error
// explains how to proceed.
func (w *Waiter) Wait(ctx context.Context, cmd *cobra.Command, verbose bool) error {
	start := time.Now()
	err := w.follow(ctx, cmd)
	ended := err == nil
	if ended {
		err = w.finish(ctx)
	}
	switch {
	case ctx.Err() != nil:
		err = errors.New("interrupted")
	case ended && err == nil && verbose:
		took := time.Since(start)
		output.Fprintf(cmd.OutOrStdout(), "\n%s reassigned in %v%s\n", output.PartitionCount(len(w.Moves)), took.Round(time.Second/10), copiedText(w.Moves, took))
		return w.reportNonPreferredLeaders(ctx, cmd)
	case ended:
		return err
	}
	if len(w.Pending) > 0 {
		hint := " (run the same command to start them after the others complete)"
		if errors.Is(err, reassign.ErrOvertaken) {
			hint = ""
		}
		err = fmt.Errorf("%w, %s not started%s", err, output.PartitionCount(len(w.Pending)), hint)
		if failed := reassign.Unthrottle(context.WithoutCancel(ctx), w.Cluster, TopicsOf(w.Pending)); failed != nil {
			err = fmt.Errorf("%w; they are still throttled: %w", err, failed)
		}
	}
	return fmt.Errorf("%w: the reassignments continue and keep any throttle: `kvorum partitions wait` resumes waiting and removes the throttle at the end, "+
		"`status` shows their progress, and `cancel` restores the original replicas", err)
}

// follow shows the progress until none of the reassignments is in progress.
func (w *Waiter) follow(ctx context.Context, cmd *cobra.Command) error {
	p := output.NewProgress(cmd)
	defer p.End()
	reassignProgress := newReassignProgress(w.Moves)
	line := ""
	for lastResponse, measured := time.Now(), (time.Time{}); ; {
		left, err := reassign.Moves(ctx, w.Cluster)
		if err == nil {
			lastResponse = time.Now()
			left = reassignProgress.own(left)
			if err := w.startMore(ctx, len(left)); err != nil {
				return err
			}
			if len(left) == 0 && len(w.Pending) == 0 {
				return nil
			}
			if time.Since(measured) >= sizePollInterval && reassign.Measure(ctx, w.Cluster, left) == nil {
				measured = time.Now()
				line = reassignProgress.line(left, w.Pending, measured)
			}
			p.Update("%s", line)
		} else if time.Since(lastResponse) > maxPollFailureTime {
			return err
		}
		if !clock.Sleep(ctx, reassignPollInterval) {
			return ctx.Err()
		}
	}
}

// startMore starts further reassignments as earlier ones complete.
func (w *Waiter) startMore(ctx context.Context, left int) error {
	n := min(w.MaxConcurrent-left, len(w.Pending))
	if n <= 0 {
		return nil
	}
	if err := reassign.Continue(ctx, w.Cluster, w.Moves, w.Pending, n); err != nil {
		return err
	}
	w.Pending = w.Pending[n:]
	return nil
}

// finish removes the throttle of the finished reassignments. It returns an error if any of them did not end as planned.
func (w *Waiter) finish(ctx context.Context) error {
	undone, err := reassign.Undone(ctx, w.Cluster, w.Moves)
	if err != nil {
		return err
	}
	if err := reassign.Unthrottle(ctx, w.Cluster, w.Topics); err != nil {
		return fmt.Errorf("the reassignments finished, but their throttle was not removed: %w; remove it with `kvorum partitions throttle off`", err)
	}
	if len(undone) == 0 {
		return nil
	}
	m := undone[0]
	if len(m.From) == 0 {
		return fmt.Errorf("%d of %s did not get the requested replicas: %s was deleted during the reassignment",
			len(undone), output.PartitionCount(len(w.Moves)), output.PartitionName(m.Topic, m.Partition))
	}
	return fmt.Errorf("%d of %s did not get the requested replicas: the reassignment of %s was canceled or replaced, and its replicas are %s instead of %s",
		len(undone), output.PartitionCount(len(w.Moves)), output.PartitionName(m.Topic, m.Partition), output.IDs(m.From), output.IDs(m.To))
}

// reportNonPreferredLeaders reports how many of the reassigned partitions are not led by their preferred replica. If auto.leader.rebalance.enable is true,
// leadership moves automatically later.
func (w *Waiter) reportNonPreferredLeaders(ctx context.Context, cmd *cobra.Command) error {
	plan, err := reassign.PlanElect(ctx, w.Cluster, TopicsOf(w.Moves), false)
	if err != nil {
		return err
	}
	plan = slices.DeleteFunc(plan, func(e reassign.Election) bool {
		return !slices.ContainsFunc(w.Moves, func(m reassign.Move) bool { return m.Topic == e.Topic && m.Partition == e.Partition })
	})
	if len(plan) > 0 {
		output.Fprintf(cmd.OutOrStdout(), "%s not led by the preferred replica yet: run `kvorum partitions elect` to move leadership now\n",
			output.PartitionCount(len(plan)))
	}
	return nil
}
