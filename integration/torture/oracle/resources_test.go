//go:build linux

package oracle

import (
	"testing"

	"kvorum/admin/health"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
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

func TestBlockedSegmentsAreNotCountedWhileHealthReportsThem(t *testing.T) {
	const segment = "/data/events-0/00000000000000000007.log"
	r, c := new(Resources), new(site.Cluster)
	r.recordBlocked(c, site.Health{Warnings: []health.Finding{{Kind: "future-timestamps", Partitions: []string{"events-0"}}}})
	r.recordBlocked(c, site.Health{}) // The command has failed.
	if !r.isBlockedSegment(c, segment) || r.isBlockedSegment(c, segment+".deleted") || r.isBlockedSegment(new(site.Cluster), segment) {
		t.Error("want an exemption only for the live segment of the reporting cluster")
	}
	if r.recordBlocked(c, site.Health{Healthy: true}); r.isBlockedSegment(c, segment) {
		t.Error("the exemption has outlasted the warning")
	}
}
