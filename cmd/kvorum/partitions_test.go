package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/cmd/partitions"
	"kvorum/cmd/kvorum/internal/exit"
)

// startReassignCluster starts three brokers, with 8 MB in orders-0 whose only replica is on broker 1.
func startReassignCluster(t *testing.T) (bootstrap string, sh shell) {
	t.Helper()
	cluster, sh := startWithOrders(t, [][]int32{{1}}, 80)
	return cluster.Bootstrap, sh
}

// awaitMetadata waits until every broker has applied all earlier metadata changes, by making a change whose response guarantees that. No response
// confirms the end of a reassignment, and the next command may query a different broker.
func (sh shell) awaitMetadata(t *testing.T) {
	t.Helper()
	sh.done(t, "topic", "alter-config", "orders", "--set", fmt.Sprint("retention.ms=", time.Now().UnixNano()))
}

// awaitIdle waits until no reassignment or throttle remains, and every broker has applied that state.
func (sh shell) awaitIdle(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(pollInterval) {
		out := sh.done(t, "partitions", "status")
		if out == "no reassignments in progress\n" {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("status: %s", out)
		}
	}
	sh.awaitMetadata(t)
}

// TestMove reassigns a partition with a throttle, reverts it with the rollback plan, and then balances the cluster.
func TestMove(t *testing.T) {
	t.Parallel()
	_, sh := startReassignCluster(t)
	plan := filepath.Join(t.TempDir(), "plan.json")
	sh.awaitOutput(t, "partitions move orders-0=2 --dry-run", "7.6 MiB")
	start := time.Now()
	out := sh.done(t, "partitions", "move", "orders-0=2", "--throttle", "2MB", "--write-plan", plan)
	want(t, out, "orders-0", "1 partition reassigned in")
	if strings.Contains(out, "7.6 MiB") { // sizes that arrive late are omitted
		want(t, out, "/s\n")
	}
	// At 2 MB/s, this is the time for 8 MB minus the first second's quota and one fetch of 1 MiB.
	if took := time.Since(start); took < 2*time.Second {
		t.Errorf("8 MB took only %v with a throttle of 2 MB/s", took)
	}
	sh.awaitIdle(t)
	if r := sh.kvorum(t, "partitions", "move", "orders-0=3", "--write-plan", plan); r.code != exit.Failure || !strings.Contains(r.stderr, "already exists") {
		t.Errorf("overwriting a plan: %+v", r)
	}
	if out := sh.done(t, "partitions", "move", "orders-0=2", "--write-plan", plan); out != "nothing to reassign\n" {
		t.Errorf("with nothing to reassign: %s", out)
	}
	want(t, sh.done(t, "partitions", "move", "--file", plan+".back"), "1 partition reassigned in")
	sh.awaitMetadata(t)
	var moves []reassign.Move
	if err := json.Unmarshal([]byte(sh.done(t, "partitions", "move", "orders-0=2,3", "--dry-run", "-o", "json")), &moves); err != nil ||
		len(moves) != 1 || len(moves[0].From) != 1 || moves[0].From[0] != 1 {
		t.Errorf("after the rollback: %+v: %v", moves, err)
	}
	sh.done(t, "topic", "create", "small", "--partitions", "2", "--replicas", "1")
	sh.done(t, "partitions", "move", "small-0=1", "small-1=1")
	sh.awaitMetadata(t)
	sh.awaitOutput(t, "partitions balance --dry-run --by bytes --onto 2,3", "1       3 -> 0", "7.6 MiB -> 0 B")
	sh.awaitOutput(t, "partitions balance --dry-run --by goals --without 1", "1       3 -> 0")
	want(t, sh.done(t, "partitions", "balance"), "1       3 -> 1", "2       0 -> 1", "3       0 -> 1", "2 partitions reassigned in")
	sh.awaitMetadata(t)
	sh.done(t, "partitions", "move", "small-0=3", "small-1=3", "--throttle", "1MB", "--no-wait")
	sh.done(t, "partitions", "wait")
	sh.awaitIdle(t)
	want(t, sh.done(t, "partitions", "move", "small-0=1", "small-1=1", "orders-0=3", "--at-once", "1", "--throttle", "1GB"), "3 partitions reassigned in")
	sh.awaitIdle(t)
	sh.done(t, "partitions", "move", "orders-0=1")
	sh.awaitMetadata(t)
	want(t, sh.done(t, "partitions", "balance", "--topics", "orders", "--replicas", "3"), "1 partition reassigned in")
	sh.awaitMetadata(t)
	want(t, sh.done(t, "partitions", "balance", "--topics", "orders", "--without", "3", "--replicas", "2"), "3       1 -> 0")
	want(t, sh.done(t, "partitions", "move", "orders-0=1", "--dry-run"), "1 partition with a lower replication factor than now: orders-0\n")
	if r := sh.kvorum(t, "partitions", "move", "orders-0=2,2", "--dry-run"); r.code != exit.Failure || !strings.Contains(r.stderr, "broker 2 is listed twice") {
		t.Errorf("a duplicate broker: %+v", r)
	}
}

// TestMoveInterrupted interrupts the wait for a slow reassignment, changes its throttle, and cancels it while another command waits for it. It then
// lets a second reassignment complete.
func TestMoveInterrupted(t *testing.T) {
	t.Parallel()
	brokers, sh := startReassignCluster(t)
	sh.done(t, "topic", "create", "small", "--partitions", "1", "--replicas", "1")
	sh.done(t, "partitions", "move", "small-0=1")
	sh.awaitMetadata(t)
	ctx, interrupt := context.WithCancel(t.Context())
	mover := sh.startInBackground(ctx, "partitions", "move", "orders-0=2", "small-0=2", "--throttle", "1000", "--at-once", "1")
	<-mover.shows
	var moving []reassign.Moving
	for ; len(moving) == 0 || moving[0].Bytes < 0; time.Sleep(pollInterval) { // sizes that arrive late are omitted
		if len(mover.ended) > 0 {
			t.Fatalf("the command exited early: %+v", <-mover.ended)
		}
		if err := json.Unmarshal([]byte(sh.done(t, "partitions", "status", "-o", "json")), &moving); err != nil {
			t.Fatal(err)
		}
	}
	if m := moving[0]; len(moving) > 1 || m.Bytes < 8e6 || m.Copied < 0 || m.Copied >= m.Bytes {
		t.Errorf("in progress: %+v", m)
	}
	described := ""
	for ; !strings.Contains(described, "Replicas: 2,1"); time.Sleep(pollInterval) { // brokers learn about a reassignment asynchronously
		described = sh.done(t, "compat", "kafka-topics", "--bootstrap-server", brokers, "--describe")
	}
	want(t, described, "ReplicationFactor: 1\t", "Isr: 1\tAdding Replicas: 2\tRemoving Replicas: 1\tElr: ")
	if out := sh.done(t, "compat", "kafka-topics", "--bootstrap-server", brokers, "--describe", "--under-replicated-partitions"); out != "" {
		t.Errorf("a partition that is being reassigned is reported as under-replicated: %s", out)
	}
	sh.awaitOutput(t, "partitions status", "orders-0   1     2", "7.6 MiB", "replicas of orders are throttled")
	interrupt()
	r := <-mover.ended
	if r.code != exit.Failure {
		t.Errorf("interrupted: %+v", r)
	}
	want(t, r.stderr, "interrupted, 1 partition not started", "the reassignments continue and keep any throttle",
		"`kvorum partitions wait`", "removes the throttle", "`status`", "`cancel`")
	sh.awaitOutput(t, "partitions status", "replicas of orders are throttled")

	other := sh.startInBackground(t.Context(), "partitions", "wait", "--topics", "orders")
	<-other.shows
	want(t, sh.done(t, "partitions", "throttle", "1GB", "--dry-run", "-o", "json"), `"name": "orders-0"`, `"bytes_per_second": 1000000000`)
	want(t, sh.done(t, "partitions", "throttle", "off", "--dry-run"), "would remove all replication throttles; throttled topics: orders")
	want(t, sh.done(t, "partitions", "wait", "--dry-run"), "would wait for the reassignment of 1 partition", "would remove the throttle")
	want(t, sh.done(t, "partitions", "throttle", "2KiB"), "throttled to 2.0 KiB/s", "of 1 partition\n")
	want(t, sh.done(t, "partitions", "cancel", "--dry-run"), "1 partition: would cancel the reassignment")
	want(t, sh.done(t, "partitions", "cancel"), "1 partition: reassignment canceled")
	r = <-other.ended
	if r.code != exit.Failure || !strings.Contains(r.stderr, "the reassignment of orders-0 was canceled or replaced, and its replicas are 1 instead of 2") {
		t.Errorf("canceled: %+v", r)
	}
	sh.awaitIdle(t)

	want(t, sh.done(t, "partitions", "move", "orders-0=2", "--throttle", "1000", "--no-wait"), "reassignments started")
	sh.done(t, "partitions", "throttle", "off")
	want(t, sh.done(t, "partitions", "wait"), "1 partition reassigned in")
	sh.awaitIdle(t)
}

// TestWaitLeavesNoThrottle checks that waiting removes a throttle that another tool set, and the throttle of a reassignment whose topic is deleted.
func TestWaitLeavesNoThrottle(t *testing.T) {
	t.Parallel()
	brokers, sh := startReassignCluster(t)
	tool := func(words string) string {
		t.Helper()
		return sh.done(t, strings.Fields("compat "+words+" --bootstrap-server "+brokers)...)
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
	sh.done(t, "partitions", "throttle", "1GB")
	sh.done(t, "partitions", "wait")
	none("after a reassignment by kafka-reassign-partitions")
	sh.awaitMetadata(t)

	sh.done(t, "partitions", "move", "orders-0=1", "--throttle", "1000", "--no-wait")
	sh.done(t, "topic", "delete", "orders")
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{brokers}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w := partitions.Waiter{Cluster: c, Moves: []reassign.Move{{Topic: "orders", From: []int32{2}, To: []int32{1}}}}
	if err := w.Wait(t.Context(), &cobra.Command{}, false); err == nil || !strings.Contains(err.Error(), "orders-0 was deleted during the reassignment") {
		t.Errorf("topic deleted during the wait: %v", err)
	}
	none("after the topic was deleted")
}
