//go:build processes

package containers

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestDefaultLogDirectory checks that a new node rejects /tmp/kafka-logs, and follows the runbook for a node that already has data there.
func TestDefaultLogDirectory(t *testing.T) {
	t.Parallel()
	const clusterID = "hG3xW7bqRkKq2m0yN5vUsA"
	m := newMachine(t, 1)
	c := container{name: "node", args: []string{"server"}, tmp: t.TempDir(), environment: map[string]string{
		"CLUSTER_ID": clusterID, "KAFKA_NODE_ID": "1", "KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
		"KAFKA_LISTENERS": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093", "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
	}}
	m.assignAddresses(c)
	const refusal = "log.dirs is not set: set KAFKA_LOG_DIRS"
	m.start(c)
	expectExit(t, m.running[c.name], c.name, refusal)
	if out, err := m.run(c, "", "storage", "format", "-t", clusterID); err == nil || !strings.Contains(out, refusal) {
		t.Errorf("storage format returned %v: %s", err, out)
	}
	if left, err := os.ReadDir(c.tmp); len(left) > 0 || err != nil {
		t.Fatalf("the rejected node has left %v in /tmp: %v", left, err)
	}

	// The node stores a record where an earlier release would have.
	c.args = []string{"server", "--override", "log.dirs=/tmp/kafka-logs"}
	m.start(c)
	m.until(c, "cluster", "health")
	m.expectOutput(c, "", "", "topic", "create", "orders")
	m.expectOutput(c, "", "an order\n", "topic", "produce", "orders")
	m.stop(c)

	c.args = []string{"server"}
	m.expectOutput(c, "already formatted", "", "storage", "format", "-t", clusterID, "--ignore-formatted")
	m.start(c)
	m.checkOrder(c)
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(200 * time.Millisecond) {
		out, err := m.run(c, "", "cluster", "health")
		if err != nil && strings.Contains(out, "node 1 stores its data in /tmp/kafka-logs") && strings.Contains(out, "#default-log-directory") {
			break
		}
		if err == nil || time.Now().After(deadline) {
			t.Fatalf("cluster health returned %v: %s", err, out)
		}
	}
	m.stop(c)

	// Between file systems, mv makes a copy.
	move := exec.CommandContext(t.Context(), "sh", "-c", `cp -a "$0" "$1" && rm -r "$0"`, filepath.Join(c.tmp, "kafka-logs"), filepath.Join(c.tmp, "moved"))
	if out, err := move.CombinedOutput(); err != nil {
		t.Fatalf("move the log directory: %v: %s", err, out)
	}
	c.args = []string{"server", "--override", "log.dirs=/tmp/moved"}
	m.start(c)
	m.until(c, "cluster", "health")
	m.checkOrder(c)
}
