package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"kvorum/admin/cluster"
	"kvorum/admin/reassign"
	"kvorum/broker/kvorumtest"
)

func TestCordonedBrokerKeepsItsReplicasAndReceivesNone(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, c := startThreeBrokers(ctx, t, kvorumtest.Topics(kvorumtest.Topic{Name: "old", Partitions: 3, Replicas: 3}))
	_, client := c.Admin()
	if err := cluster.AlterBrokerConfigs(ctx, c, 3, map[string]string{"cordoned.log.dirs": "*"}, nil, false); err != nil {
		t.Fatal(err)
	}
	for { // The controller learns of the cordon from a heartbeat.
		probe, err := client.ValidateCreateTopics(ctx, 1, 3, nil, "probe")
		if err != nil {
			t.Fatal(err)
		}
		if probe.Error() != nil {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if _, err := client.CreateTopic(ctx, 6, 1, nil, "new"); err != nil {
		t.Fatal(err)
	}

	if dirs, err := cluster.LogDirs(ctx, c, []int32{2, 3}); err != nil || len(dirs) != 2 || dirs[0].Cordoned || !dirs[1].Cordoned {
		t.Errorf("got log directories %+v and error %v, want only broker 3 cordoned", dirs, err)
	}
	maintenance, err := reassign.PlanMaintenance(ctx, c, 1, true)
	if err != nil || len(maintenance.Reordered) == 0 {
		t.Fatalf("got maintenance plan %+v and error %v", maintenance, err)
	}
	if err := reassign.Reorder(ctx, c, maintenance, func(int) {}); err != nil {
		t.Errorf("maintenance of another broker: %v", err)
	}
	plan, err := reassign.PlanBalance(ctx, c, reassign.Balance{})
	if err != nil {
		t.Fatal(err)
	}
	if load := plan.After[2]; load.Broker != 3 || load.Replicas != 3 {
		t.Errorf("got load %+v after balancing, want broker 3 to keep its 3 replicas", load)
	}

	_, resize := reassign.PlanBalance(ctx, c, reassign.Balance{Topics: []string{"new"}, Replicas: 3})
	_, move := reassign.PlanMoves(ctx, c, map[string]map[int32][]int32{"new": {0: {3}}})
	unplanned := reassign.Begin(ctx, c, []reassign.Move{{Topic: "new", To: []int32{3}}})
	for name, err := range map[string]error{"PlanBalance": resize, "PlanMoves": move, "Begin": unplanned} {
		if err == nil || !strings.Contains(err.Error(), "are cordoned") {
			t.Errorf("%s with a new replica on broker 3: got %v", name, err)
		}
	}
}
