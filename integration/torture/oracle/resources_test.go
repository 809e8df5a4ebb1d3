//go:build linux

package oracle

import (
	"testing"

	"kvorum/integration/torture/age"
)

func TestOnlyRecentSegmentsOfWorkloadsAreNotCounted(t *testing.T) {
	for path, want := range map[string]bool{
		"/data/events-0/00000000000000000007.index":           true,
		"/data/events-0/leader-epoch-checkpoint":              false,
		"/data/__consumer_offsets-0/00000000000000000007.log": false,
	} {
		if recent, old := retainedByWorkload(path, age.Week), retainedByWorkload(path, 5*age.Week); recent != want || old {
			t.Errorf("%s: got %t for a recent file and %t for an old one, want %t and false", path, recent, old, want)
		}
	}
}
