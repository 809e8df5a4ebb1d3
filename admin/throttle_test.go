package admin_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/health"
	"kvorum/admin/kafkatools"
	"kvorum/admin/reassign"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/testkit/testtier"
)

// TestWildcardThrottlesArePreserved checks that a throttled reassignment preserves a topic's * throttle lists and the brokers' existing rates.
func TestWildcardThrottlesArePreserved(t *testing.T) {
	t.Parallel()
	ctx, _, c := twoTopics(t, 1, 2)
	_, a := c.Admin()
	set(ctx, t, c, map[string]string{"leader.replication.throttled.replicas": "*", "follower.replication.throttled.replicas": "*"}, "a")
	rate := "5000000000"
	standing := []string{"a leader.replication.throttled.replicas=*", "a follower.replication.throttled.replicas=*"}
	want := func(when string, want ...string) { t.Helper(); wantThrottles(ctx, t, c, when, want...) }
	move := func(to ...int32) {
		t.Helper()
		finish(ctx, t, c, start(ctx, t, c, "a", 0, 1<<40, to...))
		if err := reassign.Unthrottle(ctx, c, []string{"a"}); err != nil {
			t.Fatal(err)
		}
	}
	move(3, 2)
	want("moved", standing...)

	if _, err := a.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: &rate}}, 1, 2, 3); err != nil {
		t.Fatal(err)
	}
	kept := append(slices.Clone(standing), "1 leader.replication.throttled.rate="+rate)
	want("rates set", kept...)
	move(1, 2)
	want("moved with existing rates", kept...)

	// Health reports the throttle that a killed process leaves behind. Removing it preserves the user's list.
	if err := reassign.Throttle(ctx, c, []reassign.Move{{Topic: "b", Partition: 1, From: []int32{1, 2}, To: []int32{1, 3}}}, 1000); err != nil {
		t.Fatal(err)
	}
	wantProblems(ctx, t, c, "throttled and not moving: b-1")
	if err := reassign.UnthrottleAll(ctx, c); err != nil {
		t.Fatal(err)
	}
	want("all throttles removed", standing...)
	wantProblems(ctx, t, c)
}

// TestReplacedThrottlesCanBeRestored checks that ReplaceThrottles writes the same values as Apache Kafka's tool, even for a move that copies no data.
func TestReplacedThrottlesCanBeRestored(t *testing.T) {
	t.Parallel()
	ctx, _, c := twoTopics(t, 1, 2)
	const leaders, followers, rate = "a leader.replication.throttled.replicas=", "a follower.replication.throttled.replicas=",
		"1 leader.replication.throttled.rate="
	want := func(when string, err error, want ...string) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		wantThrottles(ctx, t, c, when, want...)
	}
	moves := []reassign.Move{{Topic: "a", From: []int32{1, 2}, To: []int32{1, 3}}, {Topic: "a", Partition: 1, From: []int32{1, 2}, To: []int32{2, 1}}}
	client, _ := c.Admin()
	tools := kafkatools.NewCluster(client, admin.Access{Timeout: time.Minute})
	restore := tools.SaveThrottles(ctx, []string{"a"})
	want("set", tools.ReplaceThrottles(ctx, moves, 1000), leaders+"0:1,0:2,1:1,1:2", followers+"0:3", rate+"1000")
	want("replaced", tools.ReplaceThrottles(ctx, moves[1:], 2000), leaders+"1:1,1:2", rate+"2000")
	want("restored", restore(ctx))
	want("set again", tools.ReplaceThrottles(ctx, moves[1:], 2000), leaders+"1:1,1:2", rate+"2000")
	want("cleared", tools.ClearThrottles(ctx, []string{"a"}))

	err := tools.ClearThrottles(ctx, []string{"missing"})
	if !errors.Is(err, kerr.UnknownTopicOrPartition) || kafkatools.BrokerMessage(err) != "The topic 'missing' does not exist." {
		t.Errorf("missing topic: got %v with broker message %q", err, kafkatools.BrokerMessage(err))
	}
}

func TestMoveKeepsItsThrottleIfTheRequestMayTakeEffect(t *testing.T) {
	t.Parallel()
	ctx, brokers, c := twoTopics(t, 1, 2)
	moves := plan(ctx, t, c, "a", 0, 1, 3)
	timeouts := brokers.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.AlterPartitionAssignments}, Error: kerr.RequestTimedOut})
	removals := brokers.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.IncrementalAlterConfigs}, Delay: 1, Match: func(r kmsg.Request) bool {
		return r.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].Configs[0].Op == kmsg.IncrementalAlterConfigOpDelete
	}})
	if _, err := reassign.Start(ctx, c, moves, 0, 1000); !errors.Is(err, kerr.RequestTimedOut) || removals.Count() > 0 {
		t.Errorf("timed out: got %v and %d throttle removals", err, removals.Count())
	}
	timeouts.Remove()
	brokers.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.AlterPartitionAssignments}, Error: kerr.ClusterAuthorizationFailed})
	if _, err := reassign.Start(ctx, c, moves, 0, 1000); !errors.Is(err, kerr.ClusterAuthorizationFailed) || removals.Count() == 0 {
		t.Errorf("rejected: got %v and %d throttle removals", err, removals.Count())
	}
}

// wantThrottles waits until the throttles match want. Brokers apply config changes asynchronously.
func wantThrottles(ctx context.Context, t *testing.T, c *admin.Cluster, when string, want ...string) {
	t.Helper()
	for {
		got := throttles(ctx, t, c)
		if slices.Equal(got, want) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s: got throttles\n%s\nwant\n%s", when, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// wantProblems waits until Health reports exactly the given problems. Brokers apply config changes asynchronously, and a replica may lag briefly on a
// busy machine.
func wantProblems(ctx context.Context, t *testing.T, c *admin.Cluster, want ...string) {
	t.Helper()
	var found []string
	for {
		h, err := health.Check(ctx, c)
		if err != nil {
			t.Fatalf("health: %v, after %q", err, found)
		}
		found = nil
		for _, f := range h.Findings {
			found = append(found, f.Problem+": "+strings.Join(f.Partitions, " "))
		}
		if slices.Equal(found, want) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// set sets configs on topics.
func set(ctx context.Context, t *testing.T, c *admin.Cluster, configs map[string]string, topics ...string) {
	t.Helper()
	var changes []kadm.AlterConfig
	for key, value := range configs {
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	_, a := c.Admin()
	responses, err := a.AlterTopicConfigs(ctx, changes, topics...)
	if err != nil || len(responses) != len(topics) || responses[0].Err != nil {
		t.Fatalf("%+v: %v", responses, err)
	}
}

// TestUnthrottledMoveAfterThrottledMove checks that an unthrottled reassignment gets no throttle, even if the same partition was throttled earlier and
// other throttled reassignments are running.
func TestUnthrottledMoveAfterThrottledMove(t *testing.T) {
	t.Parallel()
	ctx, _, c := twoTopics(t, 1, 2)
	finish(ctx, t, c, start(ctx, t, c, "a", 0, 1<<40, 3, 2))
	start(ctx, t, c, "b", 0, slowRate, 3, 2)
	if err := reassign.Unthrottle(ctx, c, []string{"a"}); err != nil {
		t.Fatal(err)
	}
	others := []string{"b leader.replication.throttled.replicas=00:1,00:2", "b follower.replication.throttled.replicas=00:3",
		"1 leader.replication.throttled.rate=01000"}
	wantThrottles(ctx, t, c, "while another moves", others...)
	finish(ctx, t, c, start(ctx, t, c, "a", 0, 0, 1, 2))
	wantThrottles(ctx, t, c, "moved without a throttle", others...)
}

// TestThrottlesAfterKill checks that a second client can clean up the throttles of a killed one. It must restore the topic's own lists and remove the
// rates, even if the topic was deleted.
func TestThrottlesAfterKill(t *testing.T) {
	t.Parallel()
	ctx, brokers, c := twoTopics(t, 1, 2)
	set(ctx, t, c, map[string]string{"leader.replication.throttled.replicas": "1:2,0:1", "follower.replication.throttled.replicas": "1:2"}, "a")
	own := []string{"a leader.replication.throttled.replicas=1:2,0:1", "a follower.replication.throttled.replicas=1:2"}
	wantThrottles(ctx, t, c, "set", own...)
	moves := start(ctx, t, c, "a", 0, 1<<40, 3, 2)
	next := connectTo(t, brokers)
	if _, err := reassign.MovesOf(ctx, next, nil); err != nil {
		t.Fatal(err)
	}
	finish(ctx, t, next, moves)
	if err := reassign.Unthrottle(ctx, next, nil); err != nil {
		t.Fatal(err)
	}
	wantThrottles(ctx, t, c, "after the move", own...)

	start(ctx, t, c, "b", 0, slowRate, 3, 2)
	next = connectTo(t, brokers)
	if moving, err := reassign.MovesOf(ctx, next, nil); err != nil || len(moving) != 1 {
		t.Fatalf("%+v: %v", moving, err)
	}
	_, a := c.Admin()
	if _, err := a.DeleteTopics(ctx, "b"); err != nil {
		t.Fatal(err)
	}
	for moving, err := reassign.Moves(ctx, next); len(moving) > 0; moving, err = reassign.Moves(ctx, next) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := reassign.Unthrottle(ctx, next, nil); err != nil {
		t.Fatal(err)
	}
	wantThrottles(ctx, t, c, "after the topic is deleted", own...)
}

// TestThrottleOfWideTopic throttles more reassignments of one topic than its configs can list.
func TestThrottleOfWideTopic(t *testing.T) {
	if !testtier.Race { // With the race detector, this test would starve the other clusters of CPU time.
		t.Parallel()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // takes 20 s under the race detector, and longer on a busy machine
	defer cancel()
	brokers, c := startThreeBrokers(ctx, t)
	_, a := c.Admin()
	const partitions = 2100
	if _, err := a.CreateTopic(ctx, partitions, 2, nil, "a"); err != nil {
		t.Fatal(err)
	}
	if _, err := a.CreateTopic(ctx, 1, 1, nil, "b"); err != nil { // the throttles function also reads this topic
		t.Fatal(err)
	}
	set(ctx, t, c, map[string]string{"leader.replication.throttled.replicas": "7:1"}, "a")
	own := "a leader.replication.throttled.replicas=7:1"
	wantThrottles(ctx, t, c, "set", own)
	wanted := map[int32][]int32{}
	m, err := a.Metadata(ctx, "a")
	if err != nil {
		t.Fatal(err)
	}
	for id, p := range m.Topics["a"].Partitions {
		wanted[id] = []int32{6 - p.Replicas[0] - p.Replicas[1], p.Replicas[0]} // the third broker and one current replica
	}
	moves, err := reassign.PlanMoves(ctx, c, map[string]map[int32][]int32{"a": wanted})
	if err != nil || len(moves) != partitions {
		t.Fatalf("%d moves: %v", len(moves), err)
	}
	if _, err := reassign.Start(ctx, c, moves, 0, 1<<40); err != nil {
		t.Fatal(err)
	}
	next := connectTo(t, brokers)
	finish(ctx, t, next, moves)
	if err := reassign.UnthrottleAll(ctx, next); err != nil {
		t.Fatal(err)
	}
	wantThrottles(ctx, t, c, "after the moves", own)
}

// TestThrottleWithUnresponsiveBroker checks that Throttle fails for an unresponsive but unfenced broker, which could copy without a limit, and succeeds
// once the broker is fenced.
func TestThrottleWithUnresponsiveBroker(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	brokers, c := startThreeBrokers(ctx, t, kvorumtest.PropertyOf(3, "advertised.listeners", "PLAINTEXT://127.0.0.1:1"))
	moves := []reassign.Move{{Topic: "a", From: []int32{3}, To: []int32{1}}}
	_, a := c.Admin()
	for listed := false; !listed; { // the queried broker may learn of broker 3 late
		live, err := a.ListBrokers(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if listed = slices.Contains(live.NodeIDs(), 3); !listed {
			time.Sleep(10 * time.Millisecond)
		}
	}
	short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	if err := reassign.Throttle(short, c, moves, 1000); err == nil {
		t.Error("got no error although broker 3 is not throttled")
	}
	throttled := make(chan error, 1)
	go func() { throttled <- reassign.Throttle(ctx, c, moves, 1000) }()
	brokers.Stop(3)
	if err := <-throttled; err != nil {
		t.Errorf("after broker 3 stopped: got %v", err)
	}
}
