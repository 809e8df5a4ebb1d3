package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kvorum/admin/health"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestClusterInfoOfNodes checks that `cluster info` shows each node's own status along with the cluster overview, and that it reports an address that
// is down or is not a kvorum node.
func TestClusterInfoOfNodes(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	free := freeAddress(t)
	broker := kvorumtest.Start(t, kvorumtest.Property("kvorum.metrics.listener", free))
	gone := freeAddress(t)
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	otherAddress := strings.TrimPrefix(other.URL, "http://")

	if r := sh.kvorum(t, "profile", "create", "p", "--brokers", broker, "--metrics", free+","+gone+","+otherAddress); r.code != exit.OK {
		t.Fatal(r)
	}
	r := sh.kvorum(t, "cluster", "info")
	if r.code != exit.OK {
		t.Fatal(r)
	}
	for _, want := range []string{"controller,broker", "ready, active", "unreachable", gone, "404 Not Found"} {
		if !strings.Contains(r.stdout, want) {
			t.Errorf("%q not found in\n%s", want, r.stdout)
		}
	}
	var info struct {
		ClusterID string             `json:"cluster_id"`
		Nodes     []health.NodeState `json:"nodes"`
	}
	if r = sh.kvorum(t, "cluster", "info", "-o", "json", "--metrics", free+","+gone); r.code != exit.OK {
		t.Fatal(r)
	}
	if err := json.Unmarshal([]byte(r.stdout), &info); err != nil || info.ClusterID == "" || len(info.Nodes) != 2 {
		t.Fatalf("%s: %v", r.stdout, err)
	}
	n := info.Nodes[0]
	if !n.Reached || !n.Alive || !n.Ready || !n.Active || n.MetadataOffset <= 0 || n.ResidentBytes < 1<<20 || n.OpenFiles <= 0 || n.Behind != 0 {
		t.Errorf("%+v", n)
	}
	if n := info.Nodes[1]; n.Reached || n.Error == "" || n.Address != gone {
		t.Errorf("%+v", n)
	}
}
