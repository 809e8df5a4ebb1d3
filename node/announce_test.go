package node

import (
	"context"
	"testing"

	"kvorum/metadatalog/nodedir"
)

// TestReadyWhileStopping checks that Ready is called once if the node served, even if it is stopped at the same moment, and never otherwise.
func TestReadyWhileStopping(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop()
	served := make(chan struct{})
	close(served)
	calls := 0
	n := &running{meta: new(nodedir.MetaProperties), options: Options{Ready: func(Serving) { calls++ }}}
	for range 100 {
		n.announce(stopped, &controllerRole{serving: served}, nil)
	}
	if calls != 100 {
		t.Errorf("Ready was called for %d of 100 serving nodes", calls)
	}
	n.announce(stopped, &controllerRole{serving: make(chan struct{})}, nil)
	if calls > 100 {
		t.Error("Ready was called for a node that never served")
	}
}
