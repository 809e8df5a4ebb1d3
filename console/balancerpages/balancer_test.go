package balancerpages

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/protocol/balancer"
)

// TestPageShowsMovesInProgress covers the states that a small test cluster passes through too quickly to observe.
func TestPageShowsMovesInProgress(t *testing.T) {
	move := func(topic string, bytes, copied int64) balancer.Moving {
		return balancer.Moving{Move: balancer.Move{Topic: topic, From: []int32{1}, To: []int32{2}, Bytes: bytes}, CopiedBytes: copied}
	}
	status := &balancer.Status{
		Mode: balancer.ModeAuto, State: balancer.StateMoving, BytesLeft: 3 << 20, TimeLeftMs: 89_500, OmittedFindings: 1,
		Moving:        []balancer.Moving{move("orders", 4<<20, 1<<20), move("unreported", 8<<20, balancer.Unknown), move("leader", 0, 0)},
		Throttle:      balancer.Throttle{BytesPerSecond: 1 << 20, BackOff: "replicas lag", OperatorBrokers: []int32{2}},
		Decommissions: []balancer.Decommission{{Broker: 1, State: balancer.DecommissionDraining, Blocked: "no broker has disk space"}},
	}
	page := markup.PlainText(show(&web.Request{Request: httptest.NewRequest(http.MethodGet, pagePath, nil)}, status))
	for _, want := range []string{
		"25% of 4 MiB", "nothing to copy", "1 min 30 s", "1 MiB/s", "reduced: replicas lag", "instead on these brokers: 2", "blocked no broker has disk space",
		"moves cannot fix: 1",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("%q not found in %s", want, page)
		}
	}
	if strings.Contains(page, "8 MiB") {
		t.Errorf("a move without a report shows progress: %s", page)
	}
}
