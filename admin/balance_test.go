package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
)

func TestPlanBalanceHonorsTopicConfigs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, c := startThreeBrokers(ctx, t,
		kvorumtest.PropertyOf(1, "broker.rack", "a"), kvorumtest.PropertyOf(2, "broker.rack", "b"), kvorumtest.PropertyOf(3, "broker.rack", "c"),
		kvorumtest.Topics(
			kvorumtest.Topic{Name: "pinned", Partitions: 3, Replicas: 3, Configs: map[string]string{"kvorum.balancer.leader.racks": "b"}},
			kvorumtest.Topic{Name: "excluded", Partitions: 3, Replicas: 2,
				Configs: map[string]string{"kvorum.balancer.leader.racks": "b", "kvorum.balancer.exclude": "true"}}))
	for _, o := range []admin.Balance{{}, {AllGoals: true}} {
		plan, err := c.PlanBalance(ctx, o)
		if err != nil {
			t.Fatal(err)
		}
		moves, err := c.PlanMoves(ctx, plan.Wanted)
		if err != nil || len(moves) != 2 || slices.ContainsFunc(moves, func(m admin.Move) bool { return m.Topic != "pinned" || m.To[0] != 2 }) {
			t.Errorf("%+v: got moves %+v and error %v, want broker 2 to lead the other two partitions of pinned", o, moves, err)
		}
		if !slices.ContainsFunc(plan.Warnings, func(w string) bool { return strings.Contains(w, "topic excluded is not balanced") }) {
			t.Errorf("%+v: got warnings %q", o, plan.Warnings)
		}
	}
	plan, err := c.PlanBalance(ctx, admin.Balance{Topics: []string{"excluded"}, Without: []int32{3}})
	if err != nil || plan.Before[2].Replicas != 2 || plan.After[2].Replicas != 0 {
		t.Errorf("draining an excluded topic: got %+v and error %v", plan, err)
	}
}
