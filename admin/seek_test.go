package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/admin/health"
	"kvorum/admin/offsets"
	"kvorum/broker/kvorumtest"
)

// TestSeekOfANewGroup checks that a new group gets its first offsets, and that an outdated plan changes nothing.
func TestSeekOfANewGroup(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := connected(ctx, t)
	_, a := c.Admin()
	if _, err := a.CreateTopic(ctx, 2, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	to := groups.SeekTo{Listed: map[string]map[int32]int64{"orders": {0: 0, 1: 0}}}
	var plan []groups.Seek
	for err := error(nil); len(plan) == 0; { // wait until the broker knows the topic
		if plan, err = groups.PlanReset(ctx, c, "billing", nil, to); err != nil && (ctx.Err() != nil || !strings.Contains(err.Error(), "orders")) {
			t.Fatal(err)
		}
	}
	if len(plan) != 2 || plan[0].Old != -1 {
		t.Fatalf("planned %+v", plan)
	}
	if err := groups.ResetOffsets(ctx, c, "billing", plan); err != nil {
		t.Fatal(err)
	}
	if err := groups.ResetOffsets(ctx, c, "billing", plan); err == nil ||
		!strings.Contains(err.Error(), "now has offset 0 for orders-0, but the plan was to reset it from -1") {
		t.Errorf("applying the plan again: got %v", err)
	}
	if got, err := a.FetchOffsets(ctx, "billing"); err != nil || len(got["orders"]) != 2 {
		t.Errorf("%+v: %v", got, err)
	}
	start, err := offsets.ParsePosition("start", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := groups.PlanReset(ctx, c, "audit", nil, groups.SeekTo{At: &start}); err == nil || !strings.Contains(err.Error(), "specify the topics") {
		t.Errorf("without topics: %v", err)
	}
	if plan, err := groups.PlanReset(ctx, c, "audit", []string{"orders"}, groups.SeekTo{At: &start}); err != nil || len(plan) != 2 {
		t.Errorf("to the start: %+v: %v", plan, err)
	}
	to.Listed["orders"][7] = 0
	if _, err := groups.PlanReset(ctx, c, "audit", nil, to); err == nil || !strings.Contains(err.Error(), "topic orders has no partition 7") {
		t.Errorf("unknown partition: got %v", err)
	}
}

// TestHealthOfGroups checks that Health reports an offsets topic that cannot be created before any consumer needs it.
func TestHealthOfGroups(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	broker := kvorumtest.Start(t, kvorumtest.Property("offsets.topic.replication.factor", "3"))
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{broker}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	h, err := health.Check(ctx, c)
	if err != nil || h.Healthy || len(h.Findings) != 1 || h.Findings[0].Of != health.OfGroups ||
		!strings.Contains(h.Findings[0].Meaning, "replication factor of 3 exceeds the broker count of 1") {
		t.Errorf("%+v: %v", h, err)
	}
	_, a := c.Admin()
	if _, err := a.CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}, "__consumer_offsets"); err != nil {
		t.Fatal(err)
	}
	for ctx.Err() == nil {
		if h, err = health.Check(ctx, c); err == nil && h.Healthy {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Errorf("with the topic: %+v: %v", h, err)
}

func connected(ctx context.Context, t *testing.T) *admin.Cluster {
	t.Helper()
	broker := kvorumtest.Start(t)
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{broker}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
