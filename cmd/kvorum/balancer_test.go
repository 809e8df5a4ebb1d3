package main

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/profiles"
)

// The balancer's slowest throttle keeps the moves of startBalancerCluster in progress until a test sets the fast one.
const (
	slowBalancer = "kvorum.balancer.throttle.bytes.per.second=1024"
	fastBalancer = "kvorum.balancer.throttle.bytes.per.second=1000000000"
)

// startBalancerCluster starts three brokers and creates a profile for them. The topic orders has six partitions of 3 MB, with replicas on brokers a and b.
func startBalancerCluster(t *testing.T, a, b int32) *kvorumtest.Cluster {
	t.Helper()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv(profiles.Variable, "")
	// The brokers share the disk of the test machine, which may be nearly full.
	cluster := kvorumtest.StartCluster(t, 3, kvorumtest.Property("kvorum.balancer.interval.ms", "50"),
		kvorumtest.Property("kvorum.balancer.disk.threshold.percent", "99"))
	done(t, "profile", "create", "test", "--brokers", cluster.Bootstrap)
	noise := rand.NewChaCha8([32]byte{}) // incompressible data
	orders := kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1}
	var records []*kgo.Record
	for p := range int32(6) {
		orders.ReplicaAssignment = append(orders.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{a, b}})
		a, b = b, a
		for range 30 {
			value := make([]byte, 100_000)
			noise.Read(value)
			records = append(records, &kgo.Record{Topic: "orders", Partition: p, Value: value})
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, orders)
	if _, err := create.RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return cluster
}

// wantFailure runs a command that must exit with status 1, and checks that its error contains the substrings.
func wantFailure(t *testing.T, line string, words ...string) {
	t.Helper()
	r := kvorum(t, strings.Fields(line)...)
	if r.code != exit.Failure {
		t.Fatalf("kvorum %s: %+v", line, r)
	}
	want(t, r.stderr, words...)
}

// TestBalancerFromAdviceToAuto follows an operator who finds an empty broker. Each subtest continues from the state that the previous one left.
func TestBalancerFromAdviceToAuto(t *testing.T) {
	startBalancerCluster(t, 1, 2)
	steps := []struct {
		name string
		run  func(*testing.T)
	}{{"advise", checkAdvice}, {"pause", checkPause}, {"moving", checkMoving}, {"blame", checkBlame}, {"maintenance", checkMaintenanceMark}}
	for _, step := range steps {
		if !t.Run(step.name, step.run) {
			t.Fatal(done(t, "cluster", "balancer", "status"))
		}
	}
}

func checkAdvice(t *testing.T) {
	awaitOutput(t, "cluster balancer status --moves 1", "balancer in advise mode", "(replica-count 4", "not listed", "kvorum.balancer.mode=auto")
	awaitOutput(t, "cluster health", "healthy: 6 partitions, brokers 1,2,3\n", "advisory: the balancer recommends", "  orders-")
	awaitOutput(t, "cluster health -o json", `"healthy": true`, `"kind": "balancer-plan"`, `"goal": "replica-count"`)

	file := filepath.Join(t.TempDir(), "plan.json")
	done(t, "cluster", "balancer", "status", "--moves", "1", "--write-plan", file)
	var moves []struct{ To []int32 }
	if err := json.Unmarshal([]byte(done(t, "partitions", "move", "--file", file, "--dry-run", "-o", "json")), &moves); err != nil || len(moves) < 4 {
		t.Errorf("the saved plan has the moves %v (%v), want at least the 4 that fill broker 3", moves, err)
	}

	done(t, "cluster", "maintenance", "start", "--broker", "3")
	awaitOutput(t, "cluster health", "advisory: broker 3 has been in maintenance")
	done(t, "cluster", "maintenance", "stop", "--broker", "3")
}

func checkPause(t *testing.T) {
	want(t, done(t, "cluster", "balancer", "pause", "--dry-run"), "would pause")
	want(t, done(t, "cluster", "balancer", "resume"), "balancer: not paused")
	want(t, done(t, "cluster", "balancer", "pause", "--reason", "network work"), "balancer: paused")
	want(t, done(t, "cluster", "balancer", "pause", "-o", "json"), `"changed": false`)
	done(t, "cluster", "config", "set", "kvorum.balancer.mode=auto", slowBalancer)
	awaitOutput(t, "cluster balancer status", "balancer in auto mode: paused", "network work", "kvorum cluster balancer resume")
	awaitOutput(t, "cluster health -o json", `"kind": "balancer-paused"`)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stdout := &notifyingBuffer{first: interrupt}
	if code := run(ctx, strings.Fields("cluster balancer status --watch"), nil, stdout, t.Output()); code != exit.OK {
		t.Errorf("an interrupted watch exited with status %d", code)
	}
	want(t, stdout.all.String(), "--- ", "auto mode: paused")
}

func checkMoving(t *testing.T) {
	want(t, done(t, "cluster", "balancer", "resume"), "balancer: resumed")
	awaitOutput(t, "cluster balancer status", "auto mode: moving", "MOVING", "throttle: 1.0 KiB/s per broker")
	awaitOutput(t, "partitions status", "BALANCER GOAL", "replica-count", "the balancer is moving")
	awaitOutput(t, "partitions status -o json", `"balancer_goal": "replica-count"`)
	awaitMetadata(t)

	done(t, "cluster", "maintenance", "stop", "--broker", "3") // It must skip the partitions that are moving to that broker.
	done(t, "partitions", "throttle", "off")
	want(t, done(t, "topic", "config", "describe", "orders"), ":3")
	want(t, done(t, "cluster", "config", "describe", "--broker", "3"), "follower.replication.throttled.rate")

	done(t, "cluster", "config", "set", fastBalancer)
	awaitOutput(t, "cluster balancer status", "auto mode: nothing to move")
	awaitIdle(t)
}

func checkBlame(t *testing.T) {
	want(t, done(t, "metadata", "blame", "/topics/orders"), "kvorum:balancer", "goal replica-count")
	if out := done(t, "metadata", "blame", "/configs"); strings.Contains(out, "balancer.moves") || strings.Contains(out, "throttled") {
		t.Errorf("blame shows the balancer's bookkeeping:\n%s", out)
	}
	want(t, done(t, "metadata", "blame", "/configs", "--all"), "balancer.moves", "follower.replication.throttled.replicas")
	want(t, done(t, "metadata", "blame", "/configs/controller/balancer.moves"), "even share")
}

func checkMaintenanceMark(t *testing.T) {
	done(t, "cluster", "maintenance", "start", "--broker", "2")
	awaitOutput(t, "cluster brokers", "up, in maintenance")
	awaitOutput(t, "cluster maintenance status", "broker 2 has a maintenance mark")
	awaitOutput(t, "cluster health", "advisory: broker 2 has been in maintenance", "kvorum cluster maintenance stop --broker 2")
	done(t, "cluster", "maintenance", "stop", "--broker", "2")
	if out := done(t, "cluster", "balancer", "status", "-o", "json"); strings.Contains(out, `"maintenance"`) {
		t.Errorf("the maintenance mark remains:\n%s", out)
	}
}
