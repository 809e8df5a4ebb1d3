package node_test

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"kvorum/node"
)

// TestSecondQuorumOfACluster: who begins a quorum where the cluster has one is told so, and writes nothing.
func TestSecondQuorumOfACluster(t *testing.T) {
	first, stop := runNode(t, combined(t))
	second := combined(t, "node.id=2", "controller.quorum.bootstrap.servers=127.0.0.1:1,"+first.Controller.String())
	err := node.Run(t.Context(), second, node.Options{Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	if err == nil || !strings.Contains(err.Error(), "reports active controller 1") || !strings.Contains(err.Error(), "replace-controller") {
		t.Errorf("the second quorum: %v", err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	_, stop = runNode(t, second) // the cluster has no other one now
	if err := stop(); err != nil {
		t.Error(err)
	}
}
