package mirrored

import (
	"slices"
	"strings"
	"testing"

	"kvorum/internal/testseeds"
)

// events lists the events that 100 seeds must cover.
var events = []string{
	"batches mirrored", "source unreachable", "source compacted", "source records deleted", "unclean election", "gap accepted", "divergence truncated",
	"election while mirroring", "election while sealing", "election while promoted", "replica restarted", "replica replaced", "destination compacted",
	"transaction aborted by a failover", "record produced after the promotion",
}

// TestMirroredSeeds runs KVORUM_SEEDS seeds (10 by default), starting at KVORUM_SEED.
func TestMirroredSeeds(t *testing.T) {
	first, n := testseeds.Range(t, 10)
	total := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		r := Run(seed)
		if r.Invariant != "" {
			t.Fatalf("seed %d violates %s after %d steps: %s\n%s", seed, r.Invariant, r.Steps, r.Problem, strings.Join(r.Trace, "\n"))
		}
		for name, count := range r.Events {
			total[name] += count
		}
	}
	for _, name := range events {
		if t.Logf("%12d  %s", total[name], name); total[name] == 0 && n >= 100 {
			t.Errorf("event never covered: %q", name)
		}
	}
}

// TestSameSeedSameRun checks that runs are deterministic, so that a failure can be reproduced.
func TestSameSeedSameRun(t *testing.T) {
	first, n := testseeds.Range(t, 5)
	for seed := first; seed < first+min(n, 5); seed++ {
		if a, b := Run(seed), Run(seed); a.Steps != b.Steps || !slices.Equal(a.Trace, b.Trace) {
			t.Fatalf("seed %d: the traces differ:\n%s\n\nversus\n\n%s", seed, strings.Join(a.Trace, "\n"), strings.Join(b.Trace, "\n"))
		}
	}
}
