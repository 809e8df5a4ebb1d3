package quorum

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

func TestPeerTime(t *testing.T) {
	w := newTestController(t, frequentSnapshots)
	self, state, now := w.cfg.Core.Self, *w.ctl.State(), time.Now()
	var reports clockReports
	expect := func(when string, want int64) {
		t.Helper()
		if got := reports.peerMs(self, &state, now); got != want {
			t.Errorf("%s: got time %d, want %d", when, got, want)
		}
	}
	expect("before the first report", earliestMs)
	req := kmsg.NewPtrFetchRequest()
	protocol.SetWallClock(req, 5000, 0)
	reports.record(1, req, now)
	reports.record(2, kmsg.NewPtrFetchRequest(), now)
	expect("after a report", 5000)
	now = now.Add(2 * clockReportTimeout)
	expect("with an outdated report", earliestMs)
	state.Leader = self + 1
	expect("on a standby", state.Image.At().TimestampMs)
	state.Leader, state.Voters = self, nil
	expect("without other voters", 0)
}

func TestSnapshotsExpireOnlyByTwoClocks(t *testing.T) {
	w := newTestController(t, func(cfg *ControllerConfig) { cfg.Snapshots = SnapshotConfig{Bytes: 1, RetentionBytes: -1} })
	grow := func() (latest, earliest kafka.EpochOffset) {
		time.Sleep(2 * time.Millisecond) // By the controller's own clock, all earlier snapshots have now expired.
		w.grow()
		w.waitSnapshot(func(latest, _ kafka.EpochOffset) bool { return latest.Offset == w.store.EndOffset() })
		latest, earliest, _ = w.ctl.snapshots.Range()
		return latest, earliest
	}
	first, _ := grow()
	grow()
	if _, earliest := grow(); earliest.Offset > first.Offset {
		t.Fatalf("snapshot %v was deleted without a second clock", first)
	}
	req := w.fetchRequest(17, 0, 0)
	protocol.SetWallClock(req, time.Now().UnixMilli(), 0)
	w.send(req)
	grow()
	w.waitSnapshot(func(_, earliest kafka.EpochOffset) bool { return earliest.Offset > first.Offset })
}
