package metadata

import (
	"testing"
	"time"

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

// The count of bytes starts again with each restart, so without the interval, a quiet cluster's log might never be trimmed.
func TestSnapshotIsDueAfterTheInterval(t *testing.T) {
	for interval, want := range map[time.Duration]bool{0: false, time.Hour: true, 2 * time.Hour: false} {
		f := &Fetcher{snapshotBytes: 100, bytesSinceSnapshot: 1, snapshotInterval: interval}
		if got := f.snapshotDue(f.snapshotAt.Add(time.Hour)); got != want {
			t.Errorf("with an interval of %v, a snapshot is due after an hour: %t", interval, got)
		}
	}
}
