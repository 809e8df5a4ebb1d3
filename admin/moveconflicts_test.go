package admin_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"kvorum/admin"
)

// TestOutdatedPlansAreRejected checks that a plan stops if another client has changed its partitions, and that the error shows the planned and the actual
// state.
func TestOutdatedPlansAreRejected(t *testing.T) {
	ctx, _, c := twoTopics(t, 1, 3)
	rejected := func(what string, err error, words ...string) {
		t.Helper()
		if !errors.Is(err, admin.ErrOvertaken) {
			t.Fatalf("%s: %v", what, err)
		}
		for _, w := range words {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%s: want %q in the error %v", what, w, err)
			}
		}
	}
	wanted := map[string]map[int32][]int32{"a": {0: {1, 3}, 1: {2, 3}}}
	moves, err := c.PlanMoves(ctx, wanted)
	if err != nil {
		t.Fatal(err)
	}
	later, err := c.Move(ctx, moves, 1, 0)
	if err != nil || len(later) != 1 {
		t.Fatalf("%+v: %v", later, err)
	}
	finish(ctx, t, c, moves[:1])

	// Another client reassigns the partition that the first step moved.
	finish(ctx, t, c, start(ctx, t, c, "a", 0, 0, 2, 1))
	rejected("completed step was reverted", c.Continue(ctx, moves, later, 1), "a-0", "reassigned to 1,3", "is now on 2,1")

	// Another client reassigns the partition of the next step.
	finish(ctx, t, c, start(ctx, t, c, "a", 1, 0, 3, 1))
	rejected("reassigned after planning", c.Begin(ctx, later), "a-1", "at planning time was on 1,2", "is now on 3,1")
	start(ctx, t, c, "a", 1, slowRate, 2, 1)
	rejected("being reassigned", c.Begin(ctx, later), "a-1", "at planning time was on 1,2", "being reassigned from", "to 2,1")
	moving, err := c.Moves(ctx)
	if err != nil || len(moving) != 1 || !slices.Equal(moving[0].Move().To, []int32{2, 1}) {
		t.Errorf("the other reassignment changed to %+v: %v", moving, err)
	}
	seen := slices.Clone(moving)
	start(ctx, t, c, "a", 1, slowRate, 3, 2)
	rejected("canceling a superseded reassignment", c.CancelMoves(ctx, seen), "reassigned to 2,1", "to 3,2")
	if err := c.UnthrottleAll(ctx); err != nil {
		t.Fatal(err)
	}
	finish(ctx, t, c, []admin.Move{{Topic: "a", Partition: 1, To: []int32{3, 2}}})

	// Broker 3 is drained after a plan has chosen it for a new replica.
	onto := plan(ctx, t, c, "a", 0, 1, 3)
	finish(ctx, t, c, start(ctx, t, c, "a", 1, 0, 1, 2))
	finish(ctx, t, c, start(ctx, t, c, "b", 0, 0, 1, 2))
	finish(ctx, t, c, start(ctx, t, c, "b", 1, 0, 1, 2))
	rejected("target broker was drained", c.Begin(ctx, onto), "a-0", "targets broker 3, which was drained after planning")
}
