package tiered

import (
	"slices"
	"strings"
	"testing"

	"kvorum/internal/testseeds"
)

// events lists the events that 300 seeds must cover.
var events = []string{
	"broker killed", "broker lost power", "segment torn", "replica replaced", "crash during a copy", "crash during an expiration", "bucket outage",
	"metadata partition offline", "catalog delayed", "controllers lost", "clean election", "unclean election", "truncation below the local start",
	"records deleted", "copying disabled", "tiering disabled", "segments discarded", "local segments deleted", "log start raised", "upload failed",
	"copy finished after its writer timed out", "record dropped by the catalog", "abandoned copy deleted",
	"deposed leader uploaded", "deposed leader expired segments", "required bootstrap", "optional bootstrap",
	"object lost", "local segment retained", "defective copy deleted", "retention held", "clock changed", "prefix copied", "leader waits for a longer replica",
	"log start damaged", "prefix restored", "catalog checkpoint outdated", "leader epochs downloaded",
}

// TestTieredSeeds runs KVORUM_SEEDS seeds (10 by default), starting at KVORUM_SEED.
func TestTieredSeeds(t *testing.T) {
	first, n := testseeds.Range(t, 10)
	total, steps := map[string]int{}, 0
	for seed := first; seed < first+n; seed++ {
		r := Run(seed)
		if r.Invariant != "" {
			t.Fatalf("seed %d violates %s after %d steps: %s\n%s", seed, r.Invariant, r.Steps, r.Problem, strings.Join(r.Trace, "\n"))
		}
		steps += r.Steps
		for name, count := range r.Events {
			total[name] += count
		}
	}
	t.Logf("%d seeds: %d steps, %d records, %d copies, no violation", n, steps, total["record produced"], total["copy started"])
	t.Logf("%12d  holes skipped by the operator", total["hole skipped by the operator"])
	for _, name := range events {
		if t.Logf("%12d  %s", total[name], name); total[name] == 0 && n >= 300 {
			t.Errorf("event never covered: %q", name)
		}
	}
}

// TestSameSeedSameRun checks that runs are deterministic, so that a failure can be reproduced.
func TestSameSeedSameRun(t *testing.T) {
	first, n := testseeds.Range(t, 8)
	for seed := first; seed < first+n; seed++ {
		if a, b := Run(seed), Run(seed); a.Steps != b.Steps || !slices.Equal(a.Trace, b.Trace) {
			t.Fatalf("seed %d: the traces differ:\n%s\n\nversus\n\n%s", seed, strings.Join(a.Trace, "\n"), strings.Join(b.Trace, "\n"))
		}
	}
}
