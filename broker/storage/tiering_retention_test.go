package storage

import (
	"testing"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

func TestTieredConfig(t *testing.T) {
	const hour, week = 3_600_000, 604_800_000
	for _, c := range []struct {
		name                  string
		broker, topic         []string
		local, lag, maxUncopy int64
	}{
		{name: "defaults", local: week, lag: 0, maxUncopy: hour},
		{name: "broker's lag", broker: []string{"log.remote.copy.lag.ms", "7200000"}, local: week, lag: 2 * hour, maxUncopy: hour},
		{name: "broker's lag of -1", broker: []string{"log.remote.copy.lag.ms", "-1"}, local: week, lag: week, maxUncopy: hour},
		{name: "no limits", broker: []string{"log.remote.copy.lag.ms", "-1"}, topic: []string{"retention.ms", "-1"}, local: -1, lag: -1, maxUncopy: hour},
		{name: "topic's lag", topic: []string{"remote.copy.lag.ms", "-1"}, local: week, lag: week, maxUncopy: hour},
		{name: "unlimited lag", topic: []string{"remote.copy.lag.ms", "-1", "retention.ms", "-1"}, local: -1, lag: -1, maxUncopy: hour},
		{name: "no maximum age", broker: []string{"log.remote.copy.lag.ms", "-1", "kvorum.remote.copy.max.age.ms", "-1"}, local: week, lag: week, maxUncopy: -1},
		{name: "local limit", topic: []string{"local.retention.ms", "5"}, local: 5, lag: 0, maxUncopy: hour},
	} {
		layers := config.Layers{Static: keyValues(append(c.broker, "remote.log.storage.system.enable", "true")...)}
		got := NewLogConfig(layers, keyValues(append(c.topic, "remote.storage.enable", "true")...))
		if !got.Tiered || got.LocalRetentionMs != c.local || got.CopyLagMs != c.lag || got.MaxUncopiedMs != c.maxUncopy {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
	if c := NewLogConfig(config.Layers{}, keyValues("remote.storage.enable", "true")); c.Tiered || !c.TieringUnavailable || c.Delete {
		t.Errorf("broker without tiered storage: got %+v", c)
	}
}

func TestLocalRetentionDeletesOnlyCopiedSegments(t *testing.T) {
	x := newTiered(t)
	x.SetConfig(tieredConfig("retention.ms", "0", "retention.bytes", "0"))
	x.retain()
	x.wantStarts(0, 0)
	x.tiering.SetCopiedEnd(20, 1) // The record at offset 19 has epoch 2.
	x.tiering.SetCopiedEnd(50, 4)
	x.retain()
	x.wantStarts(0, 0)
	x.expireTo(19)
	x.wantStarts(0, 10)
	x.SetHighWatermark(25)
	x.expireTo(40)
	x.wantStarts(0, 20)
	x.wantHistory()
	x.retain()
	x.wantStarts(0, 40)
	x.wantHistory()
	x.wantIntact()
}

func TestLocalRetentionLimits(t *testing.T) {
	x := newTiered(t)
	x.SetConfig(tieredConfig("local.retention.ms", "5000"))
	x.expireTo(30)
	x.wantStarts(0, 0)
	c := x.Config()
	c.LocalRetentionBytes = sizeOf((*x.segments.Load())[1:])
	x.SetConfig(c)
	x.retain()
	x.wantStarts(0, 10)
	_, err := x.deletions.DeleteRecordsTo(25)
	x.must(err)
	x.retain()
	if x.FirstSegmentBase() != 20 {
		t.Fatalf("got first segment %d after DeleteRecords, want 20", x.FirstSegmentBase())
	}
	x.retainAt(testNow + 6000)
	x.wantStarts(25, 30)
}

// TestCopyDisabled checks that the limits of the whole log replace the local limits, and that they still delete only copied segments.
func TestCopyDisabled(t *testing.T) {
	x := newTiered(t)
	x.SetConfig(tieredConfig("remote.log.copy.disable", "true", "retention.ms", "7200000"))
	x.expireTo(10)
	x.retainAt(testNow + 7_000_000)
	x.wantStarts(0, 0)
	if x.ActiveBase() != 30 {
		t.Fatal("the log was rolled for a copy although copies are disabled")
	}
	x.retainAt(testNow + 8_000_000)
	x.wantStarts(0, 10)
}

func TestCopiedSizeCountsWholeSegments(t *testing.T) {
	x := newTiered(t)
	if got := x.tiering.CopiedSize(); got != 0 {
		t.Errorf("got %d bytes before any copy", got)
	}
	x.tiering.SetCopiedEnd(25, x.epochs.At(24))
	copied, before := x.tiering.CopiedSize(), x.Size()
	x.SetConfig(tieredConfig("local.retention.ms", "0"))
	x.must(x.Flush())
	x.retain()
	x.wantStarts(0, 20)
	if copied != before-x.Size() || x.tiering.CopiedSize() != 0 {
		t.Errorf("%d bytes were copied, local retention deleted %d, and %d copied bytes are left", copied, before-x.Size(), x.tiering.CopiedSize())
	}
}

func TestCopiedEndGoesDown(t *testing.T) {
	x := newTiered(t)
	want := func(end kafka.Offset) {
		t.Helper()
		if got := x.tiering.CopiedEnd(); got != end {
			t.Fatalf("got copied end %d, want %d", got, end)
		}
	}
	x.tiering.SetCopiedEnd(30, 3)
	want(30)
	x.tiering.SetCopiedEnd(20, 2)
	want(20)
	x.tiering.SetCopiedEnd(0, kafka.NoEpoch)
	want(0)
	x.tiering.SetCopiedEnd(30, 3)
	x.must(x.TruncateTo(15))
	appendN(t, x.Log, 15, 1, 100, 5)
	x.must(x.Roll(testNow))
	x.SetHighWatermark(30)
	x.tiering.SetCopiedEnd(30, 3) // This copy was started before the truncation.
	want(15)
	x.SetConfig(onTieringBroker())
	x.tiering.SetCopiedEnd(10, 1)
	x.SetConfig(tieredConfig())
	want(0)
}

func TestTieredLogRollsForCopies(t *testing.T) {
	for name, c := range map[string]struct {
		config  LogConfig
		afterMs int64
		rolled  bool
	}{
		"within the limits":     {tieredConfig("local.retention.ms", "-2"), 3_500_000, false},
		"maximum uncopied age":  {tieredConfig("local.retention.ms", "-2"), 3_700_000, true},
		"local.retention.ms":    {tieredConfig("local.retention.ms", "500"), 1000, true},
		"local.retention.bytes": {tieredConfig("local.retention.ms", "-2", "local.retention.bytes", "0"), 1000, true},
		"nonzero size limit":    {tieredConfig("local.retention.ms", "-2", "local.retention.bytes", "1"), 1000, false},
		"not tiered":            {onTieringBroker("local.retention.ms", "500"), 3_700_000, false},
	} {
		x := newTiered(t)
		x.SetConfig(c.config)
		for range 2 { // An empty segment is not rolled.
			x.retainAt(testNow + c.afterMs)
		}
		if rolled := x.ActiveBase() == 40; rolled != c.rolled || x.LocalStart() != 0 {
			t.Errorf("%s: got active segment %d and local start %d", name, x.ActiveBase(), x.LocalStart())
		}
	}
}

func TestReadOfRemoteOffset(t *testing.T) {
	x := newTail(t)
	_, err := x.deletions.DeleteRecordsTo(5)
	x.must(err)
	x.wantRead(4, errcode.OffsetOutOfRange)
	x.wantRead(5, errcode.OffsetMovedToTieredStorage)
	x.wantRead(19, errcode.OffsetMovedToTieredStorage)
	x.wantRead(20, errcode.None)
	x.wantRead(41, errcode.OffsetOutOfRange)
	if _, err := x.Locate(19); errcode.CodeOf(err) != errcode.OffsetMovedToTieredStorage {
		t.Errorf("Locate: got %v", err)
	}
}

func TestTailOfTieredLogIsIntact(t *testing.T) {
	x, complete := newTail(t), newTiered(t)
	x.wantIntact()
	x.must(complete.TruncateTo(35))
	appendN(t, complete.Log, 5, 1, 100, 5)
	if a, b := x.DivergenceOffset(complete.Log), complete.DivergenceOffset(x.Log); a != 35 || b != 35 {
		t.Errorf("got divergence offsets %d and %d, want 35", a, b)
	}
	tail, err := x.Tail(0)
	if x.must(err); tail.Start != 20 || tail.End != 40 {
		t.Errorf("got a tail from %d to %d, want 20 to 40", tail.Start, tail.End)
	}
	x.stop(true)
	if report, err := verifyPartition(x.mem, crashDir); err != nil || len(report.Findings) > 0 {
		t.Errorf("verifyPartition: %v, %v", report.Findings, err)
	}
}

// TestLocalRetentionPersistsSnapshot checks that the producer state of remote records does not depend on a snapshot that was torn or never fsynced.
func TestLocalRetentionPersistsSnapshot(t *testing.T) {
	for name, prepare := range map[string]func(*tiered){
		"not fsynced": func(*tiered) {},
		"torn":        func(x *tiered) { x.overwrite(logfile.Name(40, logfile.Snapshot), "torn") },
		"missing": func(x *tiered) {
			x.stop(true)
			x.remove(logfile.Name(40, logfile.Snapshot))
			x.o.Clean = false
			x.o.RecoveryPoint = 30
			x.open()
			x.SetHighWatermark(40)
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTiered(t)
			x.must(x.Flush(), x.Roll(testNow))
			prepare(x)
			x.expireTo(40)
			x.must(vfs.SyncDir(x.mem, crashDir)) // Otherwise the segments reappear.
			x.losePower()
			x.open()
			x.wantStarts(0, 40)
			x.wantHistory()
			x.wantIntact()
		})
	}
}
