package storage

import (
	"testing"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/tier"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// asApacheKafka removes the files that Apache Kafka does not write.
func (x *tiered) asApacheKafka() { x.remove(sidecar.Manifest.Name, sidecar.ProducerHistory.With("")) }

// loseManifest removes a manifest that the journal expects.
func (x *tiered) loseManifest() {
	x.o.Manifest, x.o.HadSegments = x.dir.manifest.Expectation(), true
	x.o.Manifest.Required = true
	x.remove(sidecar.Manifest.Name)
}

func (x *tiered) useOldImage(c LogConfig) {
	x.o.Config, ownerOf(&x.o).confirms = c, func() bool { return false }
}

func disabledConfig() LogConfig {
	return onTieringBroker("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")
}

func TestReopeningRetainsLogStart(t *testing.T) {
	for name, change := range map[string]func(*tiered){
		"no checkpoints":           func(x *tiered) { x.o.RecoveryPoint = 0 },
		"stale checkpoint":         func(x *tiered) { x.o.LogStart = 20 },
		"manifest lost":            func(x *tiered) { x.loseManifest(); x.o.HasLogStart = true },
		"manifest and entry lost":  (*tiered).loseManifest,
		"image before tiering":     func(x *tiered) { x.useOldImage(onTieringBroker("retention.ms", "0")) },
		"image of a compacted log": func(x *tiered) { x.useOldImage(onTieringBroker("cleanup.policy", "compact")) },
		"image after disabling":    func(x *tiered) { x.useOldImage(disabledConfig()) },
		"deleted topic":            func(x *tiered) { x.o.Config = onTieringBroker() },
		"Apache Kafka":             func(x *tiered) { x.asApacheKafka(); x.o.HasLogStart = true },
		"Apache Kafka, no entry":   func(x *tiered) { x.asApacheKafka() },
		"Apache Kafka, old image":  func(x *tiered) { x.asApacheKafka(); x.o.HasLogStart = true; x.useOldImage(onTieringBroker()) },
	} {
		forBothShutdowns(t, name, func(t *testing.T, clean bool) {
			x := newTail(t)
			x.stop(clean)
			change(x)
			for range 2 {
				x.open()
				x.wantHistory()
				x.retainAt(testNow + 1<<40)
				x.wantStarts(0, 20)
				x.wantIntact()
				x.stop(true)
			}
		})
	}
}

// TestAmbiguousCheckpoint opens a log without a manifest whose checkpoint is below its first segment. Only the metadata can tell whether Apache Kafka
// tiered the log or whether ordinary retention overtook the checkpoint.
func TestAmbiguousCheckpoint(t *testing.T) {
	for name, isTiered := range map[string]bool{"tiered": true, "not tiered": false} {
		forBothShutdowns(t, name, func(t *testing.T, clean bool) {
			x := newTail(t)
			x.stop(clean)
			x.asApacheKafka()
			current := false
			x.o.LogStart, x.o.Config, ownerOf(&x.o).confirms = 5, onTieringBroker(), func() bool { return current }
			x.open()
			x.retain()
			x.stop(true)
			x.open()
			x.wantStarts(5, 20)
			current = true
			if isTiered {
				x.SetConfig(tieredConfig())
				x.SetConfig(onTieringBroker()) // The topic was deleted.
				x.retain()
				x.wantStarts(5, 20)
				x.wantHistory()
				return
			}
			x.tiering.Reconcile()
			x.wantStarts(20, 20)
			if x.retain(); x.tiering.State() != tier.Local {
				t.Error("the log still counts as tiered")
			}
		})
	}
}

func TestOrdinaryRetentionIsNotMistakenForTiering(t *testing.T) {
	for name, change := range map[string]func(*tiered){
		"tiering enabled while down": func(x *tiered) { x.o.Config = tieredConfig() },
		"broker without tiering":     func(x *tiered) { x.o.LogStart = 5; x.useOldImage(defaultConfig()) },
	} {
		t.Run(name, func(t *testing.T) {
			x := emptyTiered(t)
			x.SetConfig(defaultConfig())
			x.fill()
			x.must(x.Flush())
			_, err := x.deletions.DeleteRecordsTo(20)
			x.must(err)
			x.retain()
			x.stop(false) // The leader epoch checkpoint still starts at offset 0.
			change(x)
			x.open()
			x.wantStarts(20, 20)
		})
	}
}

// TestLostStateOfRemoteRecords checks that a replica reports a loss, and retains its log start offset, if it lacks state that its segments cannot provide.
func TestLostStateOfRemoteRecords(t *testing.T) {
	for name, lose := range map[string]func(*tiered){
		"missing epochs":    func(x *tiered) { x.remove(checkpoint.EpochsFile) },
		"corrupt epochs":    func(x *tiered) { x.overwrite(checkpoint.EpochsFile, "garbage") },
		"all evidence":      func(x *tiered) { x.asApacheKafka(); x.remove(checkpoint.EpochsFile) },
		"missing snapshots": func(x *tiered) { x.remove(logfile.Snapshot) },
		"no segments":       func(x *tiered) { x.remove(logfile.Log) },
	} {
		forBothShutdowns(t, name, func(t *testing.T, clean bool) {
			x := newTail(t)
			x.stop(clean)
			lose(x)
			if x.open(); x.LogStart() != 0 || x.Loss() == nil {
				t.Fatalf("got log start %d and loss %+v", x.LogStart(), x.Loss())
			}
			_, hadGap := x.Gap()
			x.stop(true)
			x.open()
			if _, gap := x.Gap(); x.LogStart() != 0 || gap != hadGap {
				t.Fatalf("after a restart: got log start %d and gap %t", x.LogStart(), gap)
			}
		})
	}
}

func TestCorruptFirstSegmentRetainsLogStart(t *testing.T) {
	x := newTail(t)
	x.stop(false)
	storagetest.Overwrite(t, x.mem, x.dir.At(logfile.Name(20, logfile.Log)), 100, 0xff)
	x.o.RecoveryPoint = 0
	x.open()
	x.wantStarts(0, 20)
	if x.LogEnd() != 40 || x.corruptions.First() == nil {
		t.Fatalf("got log end offset %d and corruption %v", x.LogEnd(), x.corruptions.First())
	}
}

func TestMissingFirstLocalSegmentIsCorruption(t *testing.T) {
	forBothShutdowns(t, "tiered", func(t *testing.T, clean bool) {
		x := newTail(t)
		x.stop(clean)
		x.remove(logfile.Name(20, logfile.Log))
		x.open()
		if c := x.corruptions.First(); c == nil || c.From != 20 || x.LogStart() != 0 || x.Loss() != nil {
			t.Fatalf("got corruption %+v, log start %d and loss %+v", c, x.LogStart(), x.Loss())
		}
	})
}

func TestTruncationRetainsLogStart(t *testing.T) {
	for _, c := range []struct{ to, localStart, end kafka.Offset }{{25, 20, 25}, {20, 20, 20}, {19, 5, 5}, {3, 3, 3}} {
		x := newTail(t)
		x.must(x.deletions.AdvanceDurably(5), x.TruncateTo(c.to))
		for range 2 {
			x.wantStarts(min(5, c.to), c.localStart)
			if x.LogEnd() != c.end {
				t.Fatalf("truncation to %d: got log end offset %d, want %d", c.to, x.LogEnd(), c.end)
			}
			if c.end >= 20 {
				x.wantHistory()
			}
			x.losePower()
			x.open()
		}
	}
}

func TestTieredLogIsNotShortened(t *testing.T) {
	x := emptyTiered(t)
	appendN(t, x.Log, 40, 1, 10_000, 1)
	x.SetHighWatermark(40)
	x.SetConfig(onTieringBroker("retention.bytes", "20000"))
	excess, ok := x.FindExcess(testNow)
	if !ok {
		t.Fatal("an ordinary log has no excess")
	}
	x.SetConfig(tieredConfig("retention.bytes", "20000"))
	_, err := x.PrepareShorten(excess, confirmedAt(testNow))
	if _, ok := x.FindExcess(testNow); ok || err == nil {
		t.Error("a tiered log can be shortened")
	}
	x.wantStarts(0, 0)
}

func TestLogStartIsDurable(t *testing.T) {
	for name, advance := range map[string]func(*tiered){
		"DeleteRecordsTo": func(x *tiered) { _, err := x.deletions.DeleteRecordsTo(15); x.must(err) },
		"AdvanceDurably":  func(x *tiered) { x.must(x.deletions.AdvanceDurably(15)) },
	} {
		t.Run(name, func(t *testing.T) {
			x := newTail(t)
			advance(x)
			x.losePower()
			x.open()
			x.wantStarts(15, 20)
			x.wantHistory()
		})
	}
}

// TestDisablingRetainsLogStart checks that the config alone deletes nothing, because only the leader's local start offset counts.
func TestDisablingRetainsLogStart(t *testing.T) {
	for name, disable := range map[string]func(*tiered){
		"running": func(x *tiered) { x.SetConfig(disabledConfig()) },
		"down":    func(x *tiered) { x.stop(true); x.o.Config = disabledConfig(); x.open() },
		"down, and remote.log.delete.on.disable was removed afterward": func(x *tiered) {
			x.stop(true)
			x.o.Config = onTieringBroker("remote.storage.enable", "false")
			x.open()
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTail(t)
			disable(x)
			x.ConfirmTopic()
			x.SetHighWatermark(40)
			x.retain()
			x.wantStarts(0, 20)
			if !x.tiering.State().LacksPrefix() || x.tiering.State() == tier.Stranded {
				t.Errorf("got the state %d", x.tiering.State())
			}
			x.must(x.deletions.AdvanceDurably(20))
			x.wantRead(0, errcode.OffsetOutOfRange)
			x.losePower()
			x.o.Config, x.o.HasLogStart = tieredConfig(), true // Tiered storage was enabled again, and the checkpoint is still 0.
			x.open()
			x.wantStarts(20, 20)
			x.SetHighWatermark(40)
			x.SetConfig(onTieringBroker("retention.ms", "0"))
			x.retain()
			x.wantStarts(40, 40)
		})
	}
}

func TestDefaultCleanupPolicyDoesNotDisableTiering(t *testing.T) {
	x := newTail(t)
	broker := config.Layers{Static: keyValues("remote.log.storage.system.enable", "true", "log.cleanup.policy", "compact")}
	x.SetConfig(NewLogConfig(broker, keyValues("remote.storage.enable", "true", "remote.log.delete.on.disable", "true")))
	x.retain()
	x.wantStarts(0, 20)
}
