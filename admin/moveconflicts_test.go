package admin_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/reassign"
)

// These tests check that a plan stops if another client has changed its partitions, and that the error shows the planned and the actual state. Each has
// its own cluster, because a step waits for the brokers to catch up before it rejects a plan.

// startHalfDonePlan starts a cluster in which create has put topic a on brokers 1 and 2. It plans to move a-0 to 1,3 and a-1 to 2,3, and completes the first
// move. later holds the second move.
func startHalfDonePlan(
	t *testing.T, create func(context.Context, *testing.T, *admin.Cluster, string, ...int32),
) (ctx context.Context, c *admin.Cluster, moves, later []reassign.Move) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	_, c = startThreeBrokers(ctx, t)
	create(ctx, t, c, "a", 1, 2)
	createOn(ctx, t, c, "b", 1, 3)
	moves, err := reassign.PlanMoves(ctx, c, map[string]map[int32][]int32{"a": {0: {1, 3}, 1: {2, 3}}})
	if err != nil {
		t.Fatal(err)
	}
	later, err = reassign.Start(ctx, c, moves, 1, 0)
	if err != nil || len(later) != 1 {
		t.Fatalf("%+v: %v", later, err)
	}
	finish(ctx, t, c, moves[:1])
	return ctx, c, moves, later
}

func wantOvertaken(t *testing.T, err error, words ...string) {
	t.Helper()
	if !errors.Is(err, reassign.ErrOvertaken) {
		t.Fatalf("got %v, want ErrOvertaken", err)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("want %q in the error %v", w, err)
		}
	}
}

func TestPlanIsRejectedIfACompletedStepWasReverted(t *testing.T) {
	t.Parallel()
	ctx, c, moves, later := startHalfDonePlan(t, createOn)
	finish(ctx, t, c, start(ctx, t, c, "a", 0, 0, 2, 1))
	wantOvertaken(t, reassign.Continue(ctx, c, moves, later, 1), "a-0", "reassigned to 1,3", "is now on 2,1")
}

func TestPlanIsRejectedIfItsPartitionWasReassigned(t *testing.T) {
	t.Parallel()
	ctx, c, _, later := startHalfDonePlan(t, createOn)
	finish(ctx, t, c, start(ctx, t, c, "a", 1, 0, 3, 1))
	wantOvertaken(t, reassign.Begin(ctx, c, later), "a-1", "at planning time was on 1,2", "is now on 3,1")
}

func TestPlanIsRejectedIfItsPartitionIsBeingReassigned(t *testing.T) {
	t.Parallel()
	ctx, c, _, later := startHalfDonePlan(t, fill)
	finish(ctx, t, c, start(ctx, t, c, "a", 1, 0, 3, 1))
	start(ctx, t, c, "a", 1, slowRate, 2, 1)
	wantOvertaken(t, reassign.Begin(ctx, c, later), "a-1", "at planning time was on 1,2", "being reassigned from", "to 2,1")
	moving, err := reassign.Moves(ctx, c)
	if err != nil || len(moving) != 1 || !slices.Equal(moving[0].Move().To, []int32{2, 1}) {
		t.Errorf("the other reassignment changed to %+v: %v", moving, err)
	}

	// A superseded reassignment cannot be canceled either.
	start(ctx, t, c, "a", 1, slowRate, 3, 2)
	wantOvertaken(t, reassign.CancelMoves(ctx, c, moving), "reassigned to 2,1", "to 3,2")
	if err := reassign.UnthrottleAll(ctx, c); err != nil {
		t.Fatal(err)
	}
	finish(ctx, t, c, []reassign.Move{{Topic: "a", Partition: 1, To: []int32{3, 2}}})
}

func TestPlanIsRejectedIfItsTargetBrokerWasDrained(t *testing.T) {
	t.Parallel()
	ctx, c, _, _ := startHalfDonePlan(t, createOn)
	finish(ctx, t, c, start(ctx, t, c, "a", 0, 0, 2, 1))
	onto := plan(ctx, t, c, "a", 0, 1, 3)
	finish(ctx, t, c, start(ctx, t, c, "b", 0, 0, 1, 2))
	finish(ctx, t, c, start(ctx, t, c, "b", 1, 0, 1, 2))
	wantOvertaken(t, reassign.Begin(ctx, c, onto), "a-0", "targets broker 3, which was drained after planning")
}
