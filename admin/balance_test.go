package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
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
	for _, o := range []reassign.Balance{{}, {AllGoals: true}} {
		plan, err := reassign.PlanBalance(ctx, c, o)
		if err != nil {
			t.Fatal(err)
		}
		moves, err := reassign.PlanMoves(ctx, c, plan.Wanted)
		if err != nil || len(moves) != 2 || slices.ContainsFunc(moves, func(m reassign.Move) bool { return m.Topic != "pinned" || m.To[0] != 2 }) {
			t.Errorf("%+v: got moves %+v and error %v, want broker 2 to lead the other two partitions of pinned", o, moves, err)
		}
		if !slices.ContainsFunc(plan.Warnings, func(w string) bool { return strings.Contains(w, "topic excluded is not balanced") }) {
			t.Errorf("%+v: got warnings %q", o, plan.Warnings)
		}
	}
	plan, err := reassign.PlanBalance(ctx, c, reassign.Balance{Topics: []string{"excluded"}, Without: []int32{3}})
	if err != nil || plan.Before[2].Replicas != 2 || plan.After[2].Replicas != 0 {
		t.Errorf("draining an excluded topic: got %+v and error %v", plan, err)
	}
}

// TestPlansKnowTheRacksOfFencedBrokers stops the empty broker 3, which is the only one that could take over from broker 2 in its rack.
func TestPlansKnowTheRacksOfFencedBrokers(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var racks []kvorumtest.Option
	for i, rack := range []string{"a", "b", "b", "a"} {
		racks = append(racks, kvorumtest.PropertyOf(i+1, "broker.rack", rack))
	}
	brokers := kvorumtest.StartCluster(t, 4, racks...)
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{brokers.Bootstrap}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	createOn(ctx, t, c, "orders", 1, 2)
	brokers.Stop(3)

	for name, plan := range map[string]func() (any, error){
		"PlanBalance": func() (any, error) { return reassign.PlanBalance(ctx, c, reassign.Balance{Without: []int32{2}}) },
		"PlanDrain":   func() (any, error) { return balancing.PlanDrain(ctx, c, 2) },
	} {
		// The brokers learn a little later that broker 3 is fenced.
		for got, err := plan(); err == nil || !strings.Contains(err.Error(), "decommission broker 3"); got, err = plan() {
			if ctx.Err() != nil {
				t.Fatalf("%s: got %+v and error %v, want an error that names broker 3", name, got, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	plan, err := reassign.PlanBalance(ctx, c, reassign.Balance{Without: []int32{2, 3}})
	if err != nil || !slices.Contains(plan.Wanted["orders"][0], 4) {
		t.Errorf("draining the whole rack: got %+v and error %v, want a replica on broker 4", plan, err)
	}
}
