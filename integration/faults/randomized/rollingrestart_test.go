//go:build processes

package randomized

import (
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestRollingRestart restarts each node of the reference cluster with a clean shutdown under load. No client may see an error.
func TestRollingRestart(t *testing.T) { startTestbed(t, testbedOptions{reference: true}).roll() }

func TestRollingRestartWithSeparateControllers(t *testing.T) {
	testtier.Soak(t)
	startTestbed(t, testbedOptions{}).roll()
}

func (s *testbed) roll() {
	for _, n := range s.nodes {
		s.awaitInSync()
		s.inject("restart", n.String(), func() {
			n.Stop(s.t)
			cluster.StartReady(s.ctx, s.t, n)
		})
	}
	s.validate()
	for _, e := range s.load.writes.errors {
		s.t.Error(e)
	}
}
