package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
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

// reassignWaiter waits for reassignments to complete.
type reassignWaiter struct {
	cluster *admin.Cluster
	moves   []admin.Move
	// later lists the reassignments that have not started. At most maxConcurrent run concurrently.
	later         []admin.Move
	maxConcurrent int
	topics        []string // topics to unthrottle at the end; empty means all
}

// wait waits until all reassignments have completed and removes their throttle. If the wait ends early, the reassignments continue, and the error
// explains how to proceed.
func (w *reassignWaiter) wait(ctx context.Context, cmd *cobra.Command, verbose bool) error {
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
		fprintf(cmd.OutOrStdout(), "\n%s reassigned in %v%s\n", partitionCount(len(w.moves)), took.Round(time.Second/10), copiedText(w.moves, took))
		return w.reportNonPreferredLeaders(ctx, cmd)
	case ended:
		return err
	}
	if len(w.later) > 0 {
		hint := " (run the same command to start them after the others complete)"
		if errors.Is(err, admin.ErrOvertaken) {
			hint = ""
		}
		err = fmt.Errorf("%w, %s not started%s", err, partitionCount(len(w.later)), hint)
		if failed := w.cluster.Unthrottle(context.WithoutCancel(ctx), topicsOf(w.later)); failed != nil {
			err = fmt.Errorf("%w; they are still throttled: %w", err, failed)
		}
	}
	return fmt.Errorf("%w: the reassignments continue and remain throttled: `kvorum partitions wait` resumes waiting and removes the throttle at the end, "+
		"`status` shows their progress, and `cancel` restores the original replicas", err)
}

// follow shows the progress until none of the reassignments is in progress.
func (w *reassignWaiter) follow(ctx context.Context, cmd *cobra.Command) error {
	p := newProgress(cmd)
	defer p.end()
	reassignProgress := newReassignProgress(w.moves)
	line := ""
	for lastResponse, measured := time.Now(), (time.Time{}); ; {
		left, err := w.cluster.Moves(ctx)
		if err == nil {
			lastResponse = time.Now()
			left = reassignProgress.own(left)
			if err := w.startMore(ctx, len(left)); err != nil {
				return err
			}
			if len(left) == 0 && len(w.later) == 0 {
				return nil
			}
			if time.Since(measured) >= sizePollInterval && w.cluster.Measure(ctx, left) == nil {
				measured = time.Now()
				line = reassignProgress.line(left, w.later, measured)
			}
			p.update("%s", line)
		} else if time.Since(lastResponse) > maxPollFailureTime {
			return err
		}
		if !clock.Sleep(ctx, reassignPollInterval) {
			return ctx.Err()
		}
	}
}

// startMore starts further reassignments as earlier ones complete.
func (w *reassignWaiter) startMore(ctx context.Context, left int) error {
	n := min(w.maxConcurrent-left, len(w.later))
	if n <= 0 {
		return nil
	}
	if err := w.cluster.Continue(ctx, w.moves, w.later, n); err != nil {
		return err
	}
	w.later = w.later[n:]
	return nil
}

// finish removes the throttle of the finished reassignments. It returns an error if any of them did not end as planned.
func (w *reassignWaiter) finish(ctx context.Context) error {
	undone, err := w.cluster.Undone(ctx, w.moves)
	if err != nil {
		return err
	}
	if err := w.cluster.Unthrottle(ctx, w.topics); err != nil {
		return fmt.Errorf("the reassignments finished, but their throttle was not removed: %w; remove it with `kvorum partitions throttle off`", err)
	}
	if len(undone) == 0 {
		return nil
	}
	m := undone[0]
	if len(m.From) == 0 {
		return fmt.Errorf("%d of %s did not get the requested replicas: %s was deleted during the reassignment",
			len(undone), partitionCount(len(w.moves)), partitionName(m.Topic, m.Partition))
	}
	return fmt.Errorf("%d of %s did not get the requested replicas: the reassignment of %s was canceled or replaced, and its replicas are %s instead of %s",
		len(undone), partitionCount(len(w.moves)), partitionName(m.Topic, m.Partition), ids(m.From), ids(m.To))
}

// reportNonPreferredLeaders reports how many of the reassigned partitions are not led by their preferred replica. If auto.leader.rebalance.enable is true,
// leadership moves automatically later.
func (w *reassignWaiter) reportNonPreferredLeaders(ctx context.Context, cmd *cobra.Command) error {
	plan, err := w.cluster.PlanElect(ctx, topicsOf(w.moves), false)
	if err != nil {
		return err
	}
	plan = slices.DeleteFunc(plan, func(e admin.Election) bool {
		return !slices.ContainsFunc(w.moves, func(m admin.Move) bool { return m.Topic == e.Topic && m.Partition == e.Partition })
	})
	if len(plan) > 0 {
		fprintf(cmd.OutOrStdout(), "%s not led by the preferred replica yet: run `kvorum partitions elect` to move leadership now\n", partitionCount(len(plan)))
	}
	return nil
}
