package robustness

import "testing"

// TestReferenceFaults runs the faults of TestSix on the reference cluster, under the load of both
// TestSix and TestCopiers.
func TestReferenceFaults(t *testing.T) {
	c := startCopiers(startTestbed(t, makeup{reference: true}))
	c.play(closedRounds(t))
	c.finish()
	c.check()
}

// TestReferenceRollingRestart is TestRollingRestart on the reference cluster.
func TestReferenceRollingRestart(t *testing.T) { startTestbed(t, makeup{reference: true}).roll() }
