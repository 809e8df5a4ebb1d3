package node_test

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"kvorum/node"
)

// TestSecondQuorumIsRejected checks that a controller formatted as a new quorum fails to start, and writes nothing, while the cluster already has a
// quorum.
func TestSecondQuorumIsRejected(t *testing.T) {
	t.Parallel()
	first, stop := runNode(t, combined(t))
	second := combined(t, "node.id=2", "controller.quorum.bootstrap.servers=127.0.0.1:1,"+first.Controller.String())
	err := node.Run(t.Context(), second, node.Options{Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	if err == nil || !strings.Contains(err.Error(), "reports active controller 1") || !strings.Contains(err.Error(), "replace-controller") {
		t.Errorf("starting a second quorum: got %v", err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	_, stop = runNode(t, second) // the first quorum has stopped
	if err := stop(); err != nil {
		t.Error(err)
	}
}
