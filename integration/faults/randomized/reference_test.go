package randomized

import "testing"

// TestReferenceFaults runs the faults of TestRandomFaults on the reference cluster, under the load of both
// TestRandomFaults and TestTransactionsUnderFaults.
func TestReferenceFaults(t *testing.T) {
	t.Parallel()
	c := startCopiers(startTestbed(t, testbedOptions{reference: true}))
	c.play(securedRounds(t))
	c.finish()
	c.check()
}

// TestReferenceRollingRestart is TestRollingRestart on the reference cluster.
func TestReferenceRollingRestart(t *testing.T) {
	startTestbed(t, testbedOptions{reference: true}).roll()
}
