package main

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// The balancer's slowest throttle keeps the moves of startBalancerCluster in progress until a test sets the fast one.
const (
	slowBalancer = "kvorum.balancer.throttle.bytes.per.second=1024"
	fastBalancer = "kvorum.balancer.throttle.bytes.per.second=1000000000"
)

// startBalancerCluster starts three brokers. The topic orders has six partitions of 3 MB, with replicas on brokers a and b.
func startBalancerCluster(t *testing.T, a, b int32) (*kvorumtest.Cluster, shell) {
	t.Helper()
	return startWithOrders(t, slices.Repeat([][]int32{{a, b}, {b, a}}, 3), 30, kvorumtest.Property("kvorum.balancer.interval.ms", "50"))
}

// TestBalancerFromAdviceToAuto follows an operator who finds an empty broker. Each subtest continues from the state that the previous one left.
func TestBalancerFromAdviceToAuto(t *testing.T) {
	t.Parallel()
	_, sh := startBalancerCluster(t, 1, 2)
	steps := []struct {
		name string
		run  func(*testing.T, shell)
	}{{"advise", checkAdvice}, {"pause", checkPause}, {"moving", checkMoving}, {"blame", checkBlame}, {"maintenance", checkMaintenanceMark}}
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.run(t, sh) }) {
			t.Fatal(sh.done(t, "cluster", "balancer", "status"))
		}
	}
}

func checkAdvice(t *testing.T, sh shell) {
	sh.awaitOutput(t, "cluster balancer status --moves 1", "balancer in advise mode", "(replica-count 4", "not listed", "kvorum.balancer.mode=auto")
	sh.awaitOutput(t, "cluster health", "healthy: 6 partitions, brokers 1,2,3\n", "advisory: the balancer recommends", "  orders-")
	sh.awaitOutput(t, "cluster health -o json", `"healthy": true`, `"kind": "balancer-plan"`, `"goal": "replica-count"`)

	file := filepath.Join(t.TempDir(), "plan.json")
	sh.done(t, "cluster", "balancer", "status", "--moves", "1", "--write-plan", file)
	var moves []struct{ To []int32 }
	if err := json.Unmarshal([]byte(sh.done(t, "partitions", "move", "--file", file, "--dry-run", "-o", "json")), &moves); err != nil || len(moves) < 4 {
		t.Errorf("the saved plan has the moves %v (%v), want at least the 4 that fill broker 3", moves, err)
	}

	sh.done(t, "cluster", "maintenance", "start", "--broker", "3")
	sh.awaitOutput(t, "cluster health", "advisory: broker 3 has been in maintenance")
	sh.done(t, "cluster", "maintenance", "stop", "--broker", "3")
}

func checkPause(t *testing.T, sh shell) {
	want(t, sh.done(t, "cluster", "balancer", "pause", "--dry-run"), "would pause")
	want(t, sh.done(t, "cluster", "balancer", "resume"), "balancer: not paused")
	want(t, sh.done(t, "cluster", "balancer", "pause", "--reason", "network work"), "balancer: paused")
	want(t, sh.done(t, "cluster", "balancer", "pause", "-o", "json"), `"changed": false`)
	sh.done(t, "cluster", "config", "set", "kvorum.balancer.mode=auto", slowBalancer)
	sh.awaitOutput(t, "cluster balancer status", "balancer in auto mode: paused", "network work", "kvorum cluster balancer resume")
	sh.awaitOutput(t, "cluster health -o json", `"kind": "balancer-paused"`)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stdout := &notifyingBuffer{first: interrupt}
	if code := run(ctx, strings.Fields("cluster balancer status --watch"), sh.vars, nil, stdout, t.Output()); code != exit.OK {
		t.Errorf("an interrupted watch exited with status %d", code)
	}
	want(t, stdout.all.String(), "--- ", "auto mode: paused")
}

func checkMoving(t *testing.T, sh shell) {
	want(t, sh.done(t, "cluster", "balancer", "resume"), "balancer: resumed")
	sh.awaitOutput(t, "cluster balancer status", "auto mode: moving", "MOVING", "throttle: 1.0 KiB/s per broker")
	sh.awaitOutput(t, "partitions status", "BALANCER GOAL", "replica-count", "the balancer is moving")
	sh.awaitOutput(t, "partitions status -o json", `"balancer_goal": "replica-count"`)
	sh.awaitMetadata(t)

	sh.done(t, "cluster", "maintenance", "stop", "--broker", "3") // It must skip the partitions that are moving to that broker.
	sh.done(t, "partitions", "throttle", "off")
	want(t, sh.done(t, "topic", "config", "describe", "orders"), ":3")
	want(t, sh.done(t, "cluster", "config", "describe", "--broker", "3"), "follower.replication.throttled.rate")

	sh.done(t, "cluster", "config", "set", fastBalancer)
	sh.awaitOutput(t, "cluster balancer status", "auto mode: nothing to move")
	sh.awaitIdle(t)
}

func checkBlame(t *testing.T, sh shell) {
	want(t, sh.done(t, "metadata", "blame", "/topics/orders"), "kvorum:balancer", "goal replica-count")
	if out := sh.done(t, "metadata", "blame", "/configs"); strings.Contains(out, "balancer.moves") || strings.Contains(out, "throttled") {
		t.Errorf("blame shows the balancer's bookkeeping:\n%s", out)
	}
	want(t, sh.done(t, "metadata", "blame", "/configs", "--all"), "balancer.moves", "follower.replication.throttled.replicas")
	want(t, sh.done(t, "metadata", "blame", "/configs/controller/balancer.moves"), "even share")
}

func checkMaintenanceMark(t *testing.T, sh shell) {
	sh.done(t, "cluster", "maintenance", "start", "--broker", "2")
	sh.awaitOutput(t, "cluster brokers", "up, in maintenance")
	sh.awaitOutput(t, "cluster maintenance status", "broker 2 has a maintenance mark")
	sh.awaitOutput(t, "cluster health", "advisory: broker 2 has been in maintenance", "kvorum cluster maintenance stop --broker 2")
	sh.done(t, "cluster", "maintenance", "stop", "--broker", "2")
	if out := sh.done(t, "cluster", "balancer", "status", "-o", "json"); strings.Contains(out, `"maintenance"`) {
		t.Errorf("the maintenance mark remains:\n%s", out)
	}
}
