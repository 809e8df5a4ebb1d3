package admin_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/reassign"
	"kvorum/broker/kvorumtest"
)

// slowRate is a throttle rate at which 4 MB cannot be copied during a test, even on a slow machine. The test brokers measure the rate over half a
// minute.
const slowRate = 1000

// startThreeBrokers starts a cluster of three brokers and connects to it.
func startThreeBrokers(ctx context.Context, t *testing.T, opts ...kvorumtest.Option) (*kvorumtest.Cluster, *admin.Cluster) {
	t.Helper()
	brokers := kvorumtest.StartCluster(t, 3, append(opts, kvorumtest.Property("replication.quota.window.size.seconds", "3"))...)
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{brokers.Bootstrap}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return brokers, c
}

// createOn creates a topic with two partitions on the given replicas.
func createOn(ctx context.Context, t *testing.T, c *admin.Cluster, topic string, replicas ...int32) {
	t.Helper()
	_, a := c.Admin()
	if _, err := a.CreateTopic(ctx, 2, int16(len(replicas)), nil, topic); err != nil {
		t.Fatal(err)
	}
	finish(ctx, t, c, start(ctx, t, c, topic, 0, 0, replicas...))
	finish(ctx, t, c, start(ctx, t, c, topic, 1, 0, replicas...))
}

// noise returns 8 MB of incompressible record values, which must not be modified.
var noise = sync.OnceValue(func() [][]byte {
	data := make([]byte, 8_000_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // It never fails.
	return slices.Collect(slices.Chunk(data, 100_000))
})

// fill is like createOn, and writes 4 MB to each partition. A follower needs four fetches for that, and a throttle lets only the first one through.
func fill(ctx context.Context, t *testing.T, c *admin.Cluster, topic string, replicas ...int32) {
	t.Helper()
	createOn(ctx, t, c, topic, replicas...)
	var records []*kgo.Record
	for n, value := range noise() {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, n), Value: value})
	}
	client, _ := c.Admin()
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// twoTopics starts three brokers with two filled topics: a on brokers 1 and 2, and b on the given brokers.
func twoTopics(t *testing.T, b ...int32) (context.Context, *kvorumtest.Cluster, *admin.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	brokers, c := startThreeBrokers(ctx, t)
	fill(ctx, t, c, "a", 1, 2)
	fill(ctx, t, c, "b", b...)
	return ctx, brokers, c
}

func plan(ctx context.Context, t *testing.T, c *admin.Cluster, topic string, partition int32, to ...int32) []reassign.Move {
	t.Helper()
	for {
		moves, err := reassign.PlanMoves(ctx, c, map[string]map[int32][]int32{topic: {partition: to}})
		if err == nil {
			return moves
		}
		if !strings.Contains(err.Error(), "does not exist") || ctx.Err() != nil { // the client's metadata may predate the topic
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func start(ctx context.Context, t *testing.T, c *admin.Cluster, topic string, partition int32, rate int64, to ...int32) []reassign.Move {
	t.Helper()
	moves := plan(ctx, t, c, topic, partition, to...)
	if _, err := reassign.Start(ctx, c, moves, 0, rate); err != nil {
		t.Fatal(err)
	}
	return moves
}

// finish waits until the reassignments have completed as planned.
func finish(ctx context.Context, t *testing.T, c *admin.Cluster, moves []reassign.Move) {
	t.Helper()
	for {
		left, err := reassign.Moves(ctx, c)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(left, func(l reassign.Moving) bool {
			return slices.ContainsFunc(moves, func(m reassign.Move) bool { return m.Topic == l.Topic && m.Partition == l.Partition })
		}) {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	for !allKnow(ctx, t, c, moves) {
		time.Sleep(10 * time.Millisecond)
	}
	if undone, err := reassign.Undone(ctx, c, moves); err != nil || len(undone) > 0 {
		t.Fatalf("reassignments did not complete as planned: %+v: %v", undone, err)
	}
}

// allKnow reports whether every live broker shows the reassigned replicas. The next request may go to any broker, and some may lag.
func allKnow(ctx context.Context, t *testing.T, c *admin.Cluster, moves []reassign.Move) bool {
	t.Helper()
	client, a := c.Admin()
	live, err := a.ListBrokers(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range live {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(int(b.NodeID)))
		if ctx.Err() != nil {
			t.Fatal(ctx.Err())
		}
		if err != nil {
			return false // the broker may have just stopped
		}
		shown := map[string][]int32{}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				shown[fmt.Sprint(*topic.Topic, p.Partition)] = p.Replicas
			}
		}
		if slices.ContainsFunc(moves, func(m reassign.Move) bool { return !slices.Equal(shown[fmt.Sprint(m.Topic, m.Partition)], m.To) }) {
			return false
		}
	}
	return true
}

// TestThrottledMoves checks that a reassignment in progress is listed with its progress, that other reassignments start and end without removing its
// throttle, that canceling restores the original replicas, and that no throttle remains at the end.
func TestThrottledMoves(t *testing.T) {
	t.Parallel()
	ctx, _, c := twoTopics(t, 1, 2)
	start(ctx, t, c, "a", 0, slowRate, 3, 2)
	moving, err := reassign.MovesOf(ctx, c, []string{"a"})
	for err == nil && len(moving) == 1 && moving[0].Bytes < 0 { // sizes are omitted if a broker responds late
		moving, err = reassign.MovesOf(ctx, c, []string{"a"})
	}
	if err != nil || len(moving) != 1 {
		t.Fatalf("in progress: %+v: %v", moving, err)
	}
	if m := moving[0]; !slices.Equal(m.Move().From, []int32{2, 1}) || !slices.Equal(m.Move().To, []int32{3, 2}) || m.Bytes < 3e6 ||
		m.Copied >= m.Bytes || len(m.CaughtUp) > 0 {
		t.Errorf("in progress: %+v", m)
	}
	wantProblems(ctx, t, c) // a reassignment is not a health problem
	throttles := func(want ...string) { t.Helper(); wantThrottles(ctx, t, c, "then", want...) }
	first := []string{"a leader.replication.throttled.replicas=00:1,00:2", "a follower.replication.throttled.replicas=00:3"}
	rates := []string{"1 leader.replication.throttled.rate=01000"}
	throttles(slices.Concat(first, rates)...)

	// Start and cancel reassignments of another partition and of another topic.
	start(ctx, t, c, "a", 1, slowRate, 3, 2)
	start(ctx, t, c, "b", 0, slowRate, 3, 2)
	both := []string{"a leader.replication.throttled.replicas=00:1,00:2,01:1,01:2", "a follower.replication.throttled.replicas=00:3,01:3"}
	throttles(slices.Concat(both, []string{"b leader.replication.throttled.replicas=00:1,00:2", "b follower.replication.throttled.replicas=00:3"}, rates)...)
	for _, m := range [][]reassign.Move{plan(ctx, t, c, "a", 1, 3, 2), plan(ctx, t, c, "b", 0, 3, 2)} {
		if err := reassign.CancelMoves(ctx, c, []reassign.Moving{{Topic: m[0].Topic, Partition: m[0].Partition}}); err != nil {
			t.Fatal(err)
		}
		if err := reassign.Unthrottle(ctx, c, []string{m[0].Topic}); err != nil {
			t.Fatal(err)
		}
	}
	b := []reassign.Move{{Topic: "b", To: []int32{3, 2}}}
	if undone, err := reassign.Undone(ctx, c, b); err != nil || len(undone) != 1 || !slices.Equal(undone[0].From, []int32{2, 1}) {
		t.Errorf("after canceling: got %+v: %v", undone, err)
	}
	throttles(slices.Concat(first, rates)...)

	// The rollback target of a reassignment in progress is its original replicas, not the intermediate ones.
	replanned := plan(ctx, t, c, "a", 0, 3, 2)
	if len(replanned) != 1 || !slices.Equal(replanned[0].From, []int32{2, 1}) || replanned[0].Replaces != nil {
		t.Errorf("same target: got plan %+v", replanned)
	}
	if other := plan(ctx, t, c, "a", 0, 1, 3); len(other) != 1 || !slices.Equal(other[0].Replaces, []int32{3, 2}) {
		t.Errorf("different target: got plan %+v", other)
	}
	if err := reassign.Throttle(ctx, c, replanned, 1<<40); err != nil {
		t.Fatal(err)
	}
	finish(ctx, t, c, replanned)
	if err := reassign.Unthrottle(ctx, c, []string{"a"}); err != nil {
		t.Fatal(err)
	}
	throttles()
}

// throttles returns the throttle configs of topics a and b and of broker 1.
func throttles(ctx context.Context, t *testing.T, c *admin.Cluster) []string {
	t.Helper()
	_, a := c.Admin()
	var found []string
	configs, err := a.DescribeTopicConfigs(ctx, "a", "b")
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"a", "b"} {
		r, err := configs.On(topic, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"leader.replication.throttled.replicas", "follower.replication.throttled.replicas"} {
			for _, f := range r.Configs {
				if f.Key == key && f.MaybeValue() != "" {
					found = append(found, fmt.Sprintf("%s %s=%s", topic, f.Key, f.MaybeValue()))
				}
			}
		}
	}
	all, err := cluster.BrokerConfigs(ctx, c, 1)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		if f.Key == "leader.replication.throttled.rate" && f.Source == "DYNAMIC_BROKER_CONFIG" {
			found = append(found, fmt.Sprintf("1 %s=%s", f.Key, f.Value))
		}
	}
	return found
}

// TestReorderWhileMoving checks that maintenance and balancing fail instead of replacing a reassignment in progress.
func TestReorderWhileMoving(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	_, c := startThreeBrokers(ctx, t)
	fill(ctx, t, c, "a", 1, 2)
	start(ctx, t, c, "a", 0, slowRate, 1, 3)
	m, err := reassign.PlanMaintenance(ctx, c, 1, true)
	if err != nil || len(m.Reordered) != 2 {
		t.Fatalf("planned %+v: %v", m, err)
	}
	if err := reassign.Reorder(ctx, c, m, func(int) {}); err == nil || !strings.Contains(err.Error(), "a-0 is being reassigned") {
		t.Errorf("Reorder: got %v", err)
	}
	if _, err := reassign.PlanBalance(ctx, c, reassign.Balance{}); err == nil || !strings.Contains(err.Error(), "a-0 is being reassigned") {
		t.Errorf("PlanBalance: got %v", err)
	}
}

// TestDeadBroker checks that a dead broker's replicas are reassigned only on request, and that such a reassignment can be throttled.
func TestDeadBroker(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	brokers, c := startThreeBrokers(ctx, t)
	fill(ctx, t, c, "a", 2, 3)
	brokers.Stop(3)
	client, _ := c.Admin()
	for id := 1; id < 3; { // wait until the other brokers know that it is fenced
		known, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(id))
		if err != nil {
			t.Fatal(err)
		}
		if len(known.Brokers) == 2 {
			id++
			continue
		}
		time.Sleep(10 * time.Millisecond)
	}
	if _, err := reassign.PlanBalance(ctx, c, reassign.Balance{Topics: []string{"a"}}); err == nil ||
		!strings.Contains(err.Error(), "broker 3 has replicas and is down") || strings.Contains(err.Error(), "--") {
		t.Errorf("PlanBalance while broker 3 is down: got %v", err)
	}
	balance := reassign.Balance{Topics: []string{"a"}, Without: []int32{3}, Bytes: true}
	balanced, err := reassign.PlanBalance(ctx, c, balance)
	for err == nil && balanced.After[0].Bytes < 7e6 && ctx.Err() == nil { // sizes are omitted if a broker responds late
		balanced, err = reassign.PlanBalance(ctx, c, balance)
	}
	if err != nil {
		t.Fatal(err)
	}
	before, after := balanced.Before, balanced.After
	if len(before) != 3 || before[2].Replicas != 2 || before[0].Replicas != 0 || len(after) != 3 || after[0].Replicas != 2 ||
		after[0].Bytes < 7e6 || after[0].First != 1 || after[2].Replicas != 0 {
		t.Errorf("from %+v to %+v", before, after)
	}
	moves, err := reassign.PlanMoves(ctx, c, balanced.Wanted)
	if err != nil || len(moves) != 2 {
		t.Fatalf("planned %+v: %v", moves, err)
	}
	if _, err := reassign.Start(ctx, c, moves, 0, 1<<40); err != nil {
		t.Fatal(err)
	}
	finish(ctx, t, c, moves)
}

// TestUnreachableBroker checks that an unreachable but unfenced broker does not prevent planning for partitions on other brokers.
func TestUnreachableBroker(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	_, c := startThreeBrokers(ctx, t, kvorumtest.PropertyOf(3, "advertised.listeners", "PLAINTEXT://127.0.0.1:1"))
	_, a := c.Admin()
	for topic, on := range map[string]int32{"near": 1, "far": 3} {
		if _, err := a.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		err := reassign.Begin(ctx, c, plan(ctx, t, c, topic, 0, on))
		for err != nil && strings.Contains(err.Error(), "plan again") && ctx.Err() == nil {
			// the first topic's reassignment was still running when the second was planned
			err = reassign.Begin(ctx, c, plan(ctx, t, c, topic, 0, on))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	moves := plan(ctx, t, c, "near", 0, 2)
	for len(moves) == 1 && moves[0].Bytes < 0 && ctx.Err() == nil { // the other brokers may also respond late
		moves = plan(ctx, t, c, "near", 0, 2)
	}
	if len(moves) != 1 {
		t.Errorf("planned %+v", moves)
	}
}

// TestUnknownTopics checks that every call that takes topic names fails for an unknown topic instead of returning an empty plan.
func TestUnknownTopics(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := connected(ctx, t)
	none := []string{"nope"}
	_, balance := reassign.PlanBalance(ctx, c, reassign.Balance{Topics: none})
	_, elect := reassign.PlanElect(ctx, c, none, false)
	_, moves := reassign.MovesOf(ctx, c, none)
	for name, err := range map[string]error{"balance": balance, "elect": elect, "moves": moves} {
		if err == nil || !strings.Contains(err.Error(), "topic nope does not exist") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
