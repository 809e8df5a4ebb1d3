package node_test

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvorum/admin/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/balancer"
	"kvorum/security/link"
)

// TestDecommissionedCombinedNodeRemainsController decommissions the broker of the only voter, and restarts the node with both roles.
func TestDecommissionedCombinedNodeRemainsController(t *testing.T) {
	t.Parallel()
	cfg := combined(t, "kvorum.balancer.interval.ms=50", "broker.heartbeat.interval.ms=50")
	cfg.MetricsListener = &config.Endpoint{Host: "127.0.0.1"}
	at, stop := runNode(t, cfg)
	properties, err := config.Parse("process.roles=broker\nnode.id=2\nlisteners=PLAINTEXT://127.0.0.1:0\ncontroller.listener.names=CONTROLLER\n" +
		"controller.quorum.bootstrap.servers=" + at.Controller.String() + "\nlog.dirs=" + t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	other, err := config.ParseNode(properties)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (&storage.Format{ClusterID: at.ClusterID, NodeID: 2, LogDirs: other.LogDirs, MetadataLogDir: other.MetadataLogDir}).Run(); err != nil {
		t.Fatal(err)
	}
	_, stopOther := run(t, other)

	conn, err := link.Open(t.Context(), kafka.Endpoint{Host: "127.0.0.1", Port: uint16(at.Controller.(*net.TCPAddr).Port)},
		link.Options{Dial: link.Plaintext, MaxResponse: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	id := int32(1)
	change, _ := json.Marshal(balancer.Change{Action: balancer.StartDecommission, Broker: &id})
	resp, err := conn.Do(t.Context(), protocol.NewDocumentRequest(protocol.KeyAlterBalancer, "1", change))
	if err != nil || resp.(*protocol.DocumentResponse).ErrorCode != 0 {
		t.Fatalf("decommission: %+v, %v", resp, err)
	}
	awaitReadiness := func(status int, text string) {
		t.Helper()
		for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
			got, body, err := tryGet(t.Context(), at.HTTP, "/ready")
			if got == status && strings.Contains(body, text) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("/ready: %d %s, %v; want %d and %q", got, body, err, status, text)
			}
		}
	}
	awaitReadiness(http.StatusServiceUnavailable, "the broker was decommissioned")
	if err := errors.Join(stopOther(), stop()); err != nil {
		t.Fatal(err)
	}

	at, stop = runNode(t, cfg)
	awaitReadiness(http.StatusOK, `"roles":["controller"]`)
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}
