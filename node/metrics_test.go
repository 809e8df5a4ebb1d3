package node_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/node"
)

// get sends a GET request to a node's HTTP listener.
func get(ctx context.Context, t *testing.T, at net.Addr, path string) (int, string) {
	t.Helper()
	status, text, err := tryGet(ctx, at, path)
	if err != nil {
		t.Fatal(err)
	}
	return status, text
}

// tryGet is like get but returns the error, so it can run outside the test goroutine.
func tryGet(ctx context.Context, at net.Addr, path string) (status int, text string, err error) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at.String()+path, nil)
	if err != nil {
		return 0, "", err
	}
	res, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	return res.StatusCode, string(b), err
}

// TestMetricsAndHealth checks that client activity on a combined node appears in the metrics of all its components.
func TestMetricsAndHealth(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	cfg := combined(t)
	cfg.MetricsListener = &config.Endpoint{Host: "127.0.0.1"}
	cfg.Broker.PartitionMetrics = true
	at, stop := runNode(t, cfg)
	produce(ctx, t, at.Client.String(), 0, 10)
	consume(ctx, t, at.Client.String(), 0, 10)
	want := []string{
		"\nkafka_broker_topic_messages_in_total{topic=\"orders\"} 10\n",
		"\nkafka_broker_topic_failed_produce_requests_total{topic=\"orders\"} 0\n",
		"\nkafka_request_errors_total{error=\"NONE\",request=\"Produce\"} 10\n",
		"\nkafka_request_errors_total{error=\"NONE\",request=\"BrokerHeartbeat\"}",
		"\nkafka_request_total_time_seconds_count{request=\"Produce\"} 10\n",
		"\nkafka_request_errors_total{error=\"NONE\",request=\"Fetch\"}",
		"\nkafka_replica_manager_leader_count 4\n", // orders, and three partitions of __consumer_offsets
		"\nkafka_replica_manager_under_replicated_partitions 0\n",
		"\nkafka_log_log_end_offset{partition=\"0\",topic=\"orders\"} 10\n",
		"\nkafka_log_cleaner_manager_uncleanable_partitions_count 0\n",
		"\nkafka_group_coordinator_group_count{protocol=\"classic\"} 1\n", "\nkafka_group_coordinator_group_count{protocol=\"consumer\"} 0\n",
		"\nkafka_group_metadata_manager_num_groups 1\n", "\nkafka_group_metadata_manager_num_groups_empty 1\n",
		"\nkafka_group_metadata_manager_num_groups_stable 0\n",
		"\nkafka_group_metadata_manager_num_offsets 1\n",
		"\nkafka_group_coordinator_offset_commit_total 1\n",
		"\nkafka_server_broker_state 3\n",
		"\nkvorum_broker_fenced 0\n",
		"\nkvorum_task_completions_total{task=\"token_expiry\"} 0\n",
		"\nkafka_controller_active_controller_count 1\n",
		"\nkafka_socket_server_connection_count ",
		"\nprocess_open_fds ", "\ngo_goroutines ",
	}
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) { // a request is counted after its response is sent
		status, text := get(ctx, t, at.HTTP, "/metrics")
		if status != http.StatusOK {
			t.Fatal(status, text)
		}
		missing := slices.DeleteFunc(slices.Clone(want), func(line string) bool { return strings.Contains(text, line) })
		if len(missing) == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Errorf("%q not found in the metrics\n%s", missing, text)
			break
		}
	}
	for _, path := range []string{"/health", "/ready", "/available"} {
		status, text := get(ctx, t, at.HTTP, path)
		var h struct {
			Alive, Ready bool
			Reasons      []string
			Broker       struct{ State string }
			Controller   struct{ Active bool }
		}
		if err := json.Unmarshal([]byte(text), &h); err != nil || status != http.StatusOK || !h.Alive || !h.Ready || h.Reasons != nil ||
			h.Broker.State != "RUNNING" || !h.Controller.Active {
			t.Errorf("%s: %d %s %v", path, status, text, err)
		}
	}
	if status, _ := get(ctx, t, at.HTTP, "/debug/pprof/"); status != http.StatusNotFound {
		t.Errorf("unknown path: got status %d, want 404", status)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}

// TestNotReady checks that a broker that cannot reach a controller is alive and reports why it is not ready.
func TestNotReady(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	unresponsive, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections but never responds
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unresponsive.Close() }()
	at := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	for free := net.Listener(nil); free == nil; { // below the ephemeral range, so the kernel does not assign it to another socket
		at.Port = 20_000 + rand.IntN(10_000)
		if free, err = net.Listen("tcp", at.String()); err == nil {
			_ = free.Close()
		}
	}
	cfg := combined(t)
	cfg.Controller, cfg.Listeners = false, nil
	cfg.BootstrapServers = []config.Endpoint{{Host: "127.0.0.1", Port: uint16(unresponsive.Addr().(*net.TCPAddr).Port)}}
	cfg.MetricsListener = &config.Endpoint{Host: "127.0.0.1", Port: uint16(at.Port)}
	stop := runUnready(t, cfg)
	for { // wait until the port is open
		c, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
		if err == nil {
			_ = c.Close()
			break
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
	if status, text := get(ctx, t, at, "/health"); status != http.StatusOK || !strings.Contains(text, `"alive":true`) {
		t.Errorf("/health: %d %s", status, text)
	}
	for { // the port opens before the broker exists
		status, text := get(ctx, t, at, "/ready")
		if status != http.StatusServiceUnavailable || !strings.Contains(text, "the node is starting") &&
			!strings.Contains(text, "the broker is ") {
			t.Fatalf("/ready: %d %s", status, text)
		}
		if strings.Contains(text, "the broker is ") {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if status, text := get(ctx, t, at, "/available"); status != http.StatusServiceUnavailable || !strings.Contains(text, `"available":false`) {
		t.Errorf("/available: %d %s", status, text)
	}
	_, metrics := get(ctx, t, at, "/metrics")
	for name, known := range map[string]bool{
		"kvorum_broker_fenced": true, "kvorum_broker_seconds_since_controller": false, "kafka_broker_metadata_last_applied_record_lag_ms": false,
		"kvorum_retention_held_topics": false, "kvorum_scrub_mismatched_replicas": false, "kvorum_background_reference_latency_seconds": false,
	} {
		if strings.Contains(metrics, "\n"+name+" ") != known {
			t.Errorf("without metadata, %s must be present: %t", name, known)
		}
	}
	stop()
}

// runUnready runs a node that is not expected to become ready.
func runUnready(t *testing.T, cfg *config.Node) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- node.Run(ctx, cfg, node.Options{Logger: slog.New(slog.DiscardHandler), ShutdownTimeout: time.Second})
	}()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			t.Log("the node stopped with", err)
		}
	}
}
