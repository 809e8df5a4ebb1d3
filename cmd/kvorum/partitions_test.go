package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/cmd/partitions"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/profiles"
)

// startReassignCluster starts three brokers, with 8 MB in orders-0 whose only replica is on broker 1. It creates a profile so that commands connect to them by
// default.
func startReassignCluster(t *testing.T) (bootstrap string) {
	t.Helper()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv(profiles.Variable, "")
	brokers := kvorumtest.StartCluster(t, 3)
	done(t, "profile", "create", "test", "--brokers", brokers.Bootstrap)
	done(t, "topic", "create", "orders", "--partitions", "1", "--replicas", "1")
	done(t, "partitions", "move", "orders-0=1")
	awaitMetadata(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers.Bootstrap), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	noise := rand.NewChaCha8([32]byte{}) // incompressible data
	var records []*kgo.Record
	for range 80 {
		value := make([]byte, 100_000)
		noise.Read(value)
		records = append(records, kgo.SliceRecord(value))
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return brokers.Bootstrap
}

// want checks that a command's output contains each of the substrings.
func want(t *testing.T, output string, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(output, w) {
			t.Errorf("%q not found in\n%s", w, output)
		}
	}
}

// awaitMetadata waits until every broker has applied all earlier metadata changes, by making a change whose response guarantees that. No response
// confirms the end of a reassignment, and the next command may query a different broker.
func awaitMetadata(t *testing.T) {
	t.Helper()
	done(t, "topic", "alter-config", "orders", "--set", fmt.Sprint("retention.ms=", time.Now().UnixNano()))
}

// awaitIdle waits until no reassignment or throttle remains, and every broker has applied that state.
func awaitIdle(t *testing.T) {
	t.Helper()
	out := ""
	for deadline := time.Now().Add(time.Minute); out != "no reassignments in progress\n"; out = done(t, "partitions", "status") {
		if time.Now().After(deadline) {
			t.Fatalf("status: %s", out)
		}
	}
	awaitMetadata(t)
}

// awaitOutput repeats a command until its output contains the substrings. Brokers apply changes asynchronously, and the output omits sizes that a broker
// does not report in time.
func awaitOutput(t *testing.T, line string, words ...string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		r := kvorum(t, strings.Fields(line)...)
		missing := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return strings.Contains(r.stdout, w) })
		if r.code == exit.OK && len(missing) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("kvorum %s: %q not found in %+v", line, missing, r)
		}
	}
}

// waiter is a command that runs in the background.
type waiter struct {
	shows chan struct{} // closed when the command prints progress or exits
	ended chan cmdResult
}

func startInBackground(ctx context.Context, args ...string) *waiter {
	w := &waiter{shows: make(chan struct{}), ended: make(chan cmdResult, 1)}
	go func() {
		var stdout bytes.Buffer
		stderr := &notifyingBuffer{first: sync.OnceFunc(func() { close(w.shows) })}
		code := run(ctx, args, strings.NewReader(""), &stdout, stderr)
		stderr.first()
		w.ended <- cmdResult{code, stdout.String(), stderr.all.String()}
	}()
	return w
}

// notifyingBuffer is a buffer that calls first after each write.
type notifyingBuffer struct {
	all   bytes.Buffer
	first func()
}

func (h *notifyingBuffer) Write(p []byte) (int, error) {
	defer h.first()
	return h.all.Write(p)
}

// TestMove reassigns a partition with a throttle, reverts it with the rollback plan, and then balances the cluster.
func TestMove(t *testing.T) {
	startReassignCluster(t)
	plan := filepath.Join(t.TempDir(), "plan.json")
	awaitOutput(t, "partitions move orders-0=2 --dry-run", "7.6 MiB")
	start := time.Now()
	out := done(t, "partitions", "move", "orders-0=2", "--throttle", "2MB", "--write-plan", plan)
	want(t, out, "orders-0", "1 partition reassigned in")
	if strings.Contains(out, "7.6 MiB") { // sizes that arrive late are omitted
		want(t, out, "/s\n")
	}
	// At 2 MB/s, this is the time for 8 MB minus the first second's quota and one fetch of 1 MiB.
	if took := time.Since(start); took < 2*time.Second {
		t.Errorf("8 MB took only %v with a throttle of 2 MB/s", took)
	}
	awaitIdle(t)
	if r := kvorum(t, "partitions", "move", "orders-0=3", "--write-plan", plan); r.code != exit.Failure || !strings.Contains(r.stderr, "already exists") {
		t.Errorf("overwriting a plan: %+v", r)
	}
	if out := done(t, "partitions", "move", "orders-0=2", "--write-plan", plan); out != "nothing to reassign\n" {
		t.Errorf("with nothing to reassign: %s", out)
	}
	want(t, done(t, "partitions", "move", "--file", plan+".back"), "1 partition reassigned in")
	awaitMetadata(t)
	var moves []admin.Move
	if err := json.Unmarshal([]byte(done(t, "partitions", "move", "orders-0=2,3", "--dry-run", "-o", "json")), &moves); err != nil ||
		len(moves) != 1 || len(moves[0].From) != 1 || moves[0].From[0] != 1 {
		t.Errorf("after the rollback: %+v: %v", moves, err)
	}
	done(t, "topic", "create", "small", "--partitions", "2", "--replicas", "1")
	done(t, "partitions", "move", "small-0=1", "small-1=1")
	awaitMetadata(t)
	awaitOutput(t, "partitions balance --dry-run --by bytes --onto 2,3", "1       3 -> 0", "7.6 MiB -> 0 B")
	awaitOutput(t, "partitions balance --dry-run --by goals --without 1", "1       3 -> 0")
	want(t, done(t, "partitions", "balance"), "1       3 -> 1", "2       0 -> 1", "3       0 -> 1", "2 partitions reassigned in")
	awaitMetadata(t)
	done(t, "partitions", "move", "small-0=3", "small-1=3", "--throttle", "1MB", "--no-wait")
	done(t, "partitions", "wait")
	awaitIdle(t)
	want(t, done(t, "partitions", "move", "small-0=1", "small-1=1", "orders-0=3", "--at-once", "1", "--throttle", "1GB"), "3 partitions reassigned in")
	awaitIdle(t)
	done(t, "partitions", "move", "orders-0=1")
	awaitMetadata(t)
	want(t, done(t, "partitions", "balance", "--topics", "orders", "--replicas", "3"), "1 partition reassigned in")
	awaitMetadata(t)
	want(t, done(t, "partitions", "balance", "--topics", "orders", "--without", "3", "--replicas", "2"), "3       1 -> 0")
	want(t, done(t, "partitions", "move", "orders-0=1", "--dry-run"), "1 partition with a lower replication factor than now: orders-0\n")
	if r := kvorum(t, "partitions", "move", "orders-0=2,2", "--dry-run"); r.code != exit.Failure || !strings.Contains(r.stderr, "broker 2 is listed twice") {
		t.Errorf("a duplicate broker: %+v", r)
	}
}

// TestMoveInterrupted interrupts the wait for a slow reassignment, changes its throttle, and cancels it while another command waits for it. It then
// lets a second reassignment complete.
func TestMoveInterrupted(t *testing.T) {
	brokers := startReassignCluster(t)
	done(t, "topic", "create", "small", "--partitions", "1", "--replicas", "1")
	done(t, "partitions", "move", "small-0=1")
	awaitMetadata(t)
	ctx, interrupt := context.WithCancel(t.Context())
	mover := startInBackground(ctx, "partitions", "move", "orders-0=2", "small-0=2", "--throttle", "1000", "--at-once", "1")
	<-mover.shows
	var moving []admin.Moving
	for len(moving) == 0 || moving[0].Bytes < 0 { // sizes that arrive late are omitted
		if len(mover.ended) > 0 {
			t.Fatalf("the command exited early: %+v", <-mover.ended)
		}
		if err := json.Unmarshal([]byte(done(t, "partitions", "status", "-o", "json")), &moving); err != nil {
			t.Fatal(err)
		}
	}
	if m := moving[0]; len(moving) > 1 || m.Bytes < 8e6 || m.Copied < 0 || m.Copied >= m.Bytes {
		t.Errorf("in progress: %+v", m)
	}
	described := ""
	for !strings.Contains(described, "Replicas: 2,1") { // brokers learn about a reassignment asynchronously
		described = done(t, "compat", "kafka-topics", "--bootstrap-server", brokers, "--describe")
	}
	want(t, described, "ReplicationFactor: 1\t", "Isr: 1\tAdding Replicas: 2\tRemoving Replicas: 1\tElr: ")
	if out := done(t, "compat", "kafka-topics", "--bootstrap-server", brokers, "--describe", "--under-replicated-partitions"); out != "" {
		t.Errorf("a partition that is being reassigned is reported as under-replicated: %s", out)
	}
	awaitOutput(t, "partitions status", "orders-0   1     2", "7.6 MiB", "replicas of orders are throttled")
	interrupt()
	r := <-mover.ended
	if r.code != exit.Failure {
		t.Errorf("interrupted: %+v", r)
	}
	want(t, r.stderr, "interrupted, 1 partition not started", "the reassignments continue and remain throttled",
		"`kvorum partitions wait`", "removes the throttle", "`status`", "`cancel`")
	awaitOutput(t, "partitions status", "replicas of orders are throttled")

	other := startInBackground(t.Context(), "partitions", "wait", "--topics", "orders")
	<-other.shows
	want(t, done(t, "partitions", "throttle", "1GB", "--dry-run", "-o", "json"), `"name": "orders-0"`, `"bytes_per_second": 1000000000`)
	want(t, done(t, "partitions", "throttle", "off", "--dry-run"), "would remove all replication throttles; throttled topics: orders")
	want(t, done(t, "partitions", "wait", "--dry-run"), "would wait for the reassignment of 1 partition", "would remove the throttle")
	want(t, done(t, "partitions", "throttle", "2KiB"), "throttled to 2.0 KiB/s", "of 1 partition\n")
	want(t, done(t, "partitions", "cancel", "--dry-run"), "1 partition: would cancel the reassignment")
	want(t, done(t, "partitions", "cancel"), "1 partition: reassignment canceled")
	r = <-other.ended
	if r.code != exit.Failure || !strings.Contains(r.stderr, "the reassignment of orders-0 was canceled or replaced, and its replicas are 1 instead of 2") {
		t.Errorf("canceled: %+v", r)
	}
	awaitIdle(t)

	want(t, done(t, "partitions", "move", "orders-0=2", "--throttle", "1000", "--no-wait"), "reassignments started")
	done(t, "partitions", "throttle", "off")
	want(t, done(t, "partitions", "wait"), "1 partition reassigned in")
	awaitIdle(t)
}

// TestWaitLeavesNoThrottle checks that waiting removes a throttle that another tool set, and the throttle of a reassignment whose topic is deleted.
func TestWaitLeavesNoThrottle(t *testing.T) {
	brokers := startReassignCluster(t)
	tool := func(words string) string {
		t.Helper()
		return done(t, strings.Fields("compat "+words+" --bootstrap-server "+brokers)...)
	}
	none := func(when string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) { // brokers apply config changes asynchronously
			output := tool("kafka-topics --describe") + tool("kafka-configs --describe --entity-type brokers --entity-name 1")
			if !strings.Contains(output, "throttled") {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: %s", when, output)
			}
		}
	}
	file := filepath.Join(t.TempDir(), "plan.json")
	clitest.WriteFile(t, file, `{"partitions":[{"topic":"orders","partition":0,"replicas":[2]}]}`)
	tool("kafka-reassign-partitions --execute --throttle 1000 --reassignment-json-file " + file)
	done(t, "partitions", "throttle", "1GB")
	done(t, "partitions", "wait")
	none("after a reassignment by kafka-reassign-partitions")
	awaitMetadata(t)

	done(t, "partitions", "move", "orders-0=1", "--throttle", "1000", "--no-wait")
	done(t, "topic", "delete", "orders")
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{brokers}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w := partitions.Waiter{Cluster: c, Moves: []admin.Move{{Topic: "orders", From: []int32{2}, To: []int32{1}}}}
	if err := w.Wait(t.Context(), &cobra.Command{}, false); err == nil || !strings.Contains(err.Error(), "orders-0 was deleted during the reassignment") {
		t.Errorf("topic deleted during the wait: %v", err)
	}
	none("after the topic was deleted")
}
