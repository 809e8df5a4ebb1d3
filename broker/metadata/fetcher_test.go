package metadata

import (
	"testing"

	"kvorum/metadatalog/record"
)

// TestKRaftVersionIsReadFromLog covers a broker-only node, which has no controller in its process to provide the kraft.version.
func TestKRaftVersionIsReadFromLog(t *testing.T) {
	f := new(Fetcher)
	if level := f.KRaftVersion(); level != 0 {
		t.Errorf("got level %d before any record was read, want 0", level)
	}
	f.observe(1, 1, &record.KRaftVersion{KRaftVersion: 1})
	if level := f.KRaftVersion(); level != 1 {
		t.Errorf("got level %d, want 1", level)
	}
}
