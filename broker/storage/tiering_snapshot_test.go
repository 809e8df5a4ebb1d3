package storage

import (
	"errors"
	"io"
	"testing"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

func TestProducersWaitForTheSnapshotOfRemoteRecords(t *testing.T) {
	restartWithoutSnapshots := func(x *tiered, clean bool) {
		x.stop(clean)
		x.remove(logfile.Snapshot, sidecar.Manifest.Name)
		x.open()
		x.SetHighWatermark(40)
	}
	for name, lose := range map[string]func(*tiered, bool){
		"lost files": func(x *tiered, clean bool) {
			x.expireTo(20)
			restartWithoutSnapshots(x, clean)
		},
		"corrupt segment deleted before its repair": func(x *tiered, clean bool) {
			corruptBatch(x.t, x.mem, x.Log, 15)
			restartWithoutSnapshots(x, clean)
			x.expireTo(20)
		},
	} {
		forBothShutdowns(t, name, func(t *testing.T, clean bool) {
			x := newTiered(t)
			x.must(x.Flush())
			records, outage := storagetest.ReadAll(t, x.Log, 1<<20), io.ErrClosedPipe
			remote := RemoteRecords{
				Snapshot: func(kafka.Offset) ([]byte, kafka.Offset, error) { return nil, 0, nil },
				Read:     func(kafka.Offset) ([]byte, kafka.Offset, error) { return records, 40, outage },
			}
			lose(x, clean)
			x.wantStarts(0, 20)
			if err := x.tiering.RestoreSnapshot(remote); !errors.Is(err, outage) {
				t.Fatalf("got %v during an outage of the bucket", err)
			}
			if x.must(x.producers.Resume()); !x.tiering.NeedsSnapshot() || x.producers.Check() == nil || x.LastStable() > 1 {
				t.Fatalf("the log does not wait for the open transaction at offset 1; its last stable offset is %d", x.LastStable())
			}
			outage = nil
			before := x.corruptions.Revision()
			x.must(x.tiering.RestoreSnapshot(remote), x.producers.Check(), x.CheckDerived(20), x.CheckDerived(30))
			x.wantHistory()
			if x.corruptions.Revision() == before {
				t.Error("a reader that has failed before the restore cannot tell that it should retry")
			}
		})
	}
}

func TestRebuildThatARestoreOvertakesStoresNoFailure(t *testing.T) {
	x := newTiered(t)
	x.must(x.Flush())
	records := storagetest.ReadAll(t, x.Log, 1<<20)
	x.expireTo(20)
	x.stop(true)
	x.remove(logfile.Snapshot, sidecar.Manifest.Name)
	x.open()
	s := x.segmentAt(20)
	s.aborted.Distrust()
	list, _, failure := x.derived.deriveUnlocked(s)
	if !errors.Is(failure, errNoRemoteSnapshot) {
		t.Fatalf("the replay without a snapshot returned %v", failure)
	}
	x.must(x.tiering.RestoreSnapshot(RemoteRecords{
		Snapshot: func(kafka.Offset) ([]byte, kafka.Offset, error) { return nil, 0, nil },
		Read:     func(kafka.Offset) ([]byte, kafka.Offset, error) { return records, 40, nil },
	}))
	x.appending.Lock()
	err := x.derived.storeAborted(s, list, failure)
	x.appending.Unlock()
	x.must(err, x.derived.repairAborted(20))
	if _, err := s.aborted.All(); err != nil {
		t.Fatalf("read_committed fetches still fail after the restore: %v", err)
	}
}

func TestOnlyLostSnapshotsSuspendASingleLocalSegment(t *testing.T) {
	x := emptyTiered(t)
	appendN(t, x.Log, 10, 1, 100, 1)
	x.must(x.Roll(testNow), x.Flush())
	x.SetHighWatermark(10)
	x.expireTo(10)
	for i, step := range []struct {
		removed   []string
		suspended bool
	}{
		{nil, false},
		{[]string{sidecar.Manifest.Name}, false},
		{[]string{sidecar.Manifest.Name, sidecar.ProducerHistory.With("")}, false}, // as Apache Kafka leaves the log
		{[]string{sidecar.Manifest.Name, logfile.Snapshot}, true},
		{nil, true},
	} {
		x.stop(true)
		x.remove(step.removed...)
		x.open()
		if x.wantStarts(0, 10); (x.producers.Check() != nil) != step.suspended || x.tiering.NeedsSnapshot() != step.suspended {
			t.Fatalf("restart %d: got %v, want a suspension: %t", i, x.producers.Check(), step.suspended)
		}
	}
}
