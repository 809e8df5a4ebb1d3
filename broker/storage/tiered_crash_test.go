package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
)

// atEveryCrashPoint restarts the log and runs an operation. It calls check with the logs that are recovered from a crash before each write and after the
// operation. The log start offset checkpoint is always lost.
func (x *tiered) atEveryCrashPoint(operation func(), check func(recovered *tiered, completed bool)) {
	var images []*tiered
	var points []string
	var recording bool
	crash := func(point string) {
		for _, percent := range []int{0, 50, 100} {
			rng := rand.New(rand.NewPCG(uint64(len(images)), 1))
			image := &tiered{mem: x.mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}), o: x.o}
			image.o.Files, image.o.Clean, ownerOf(&image.o).lower = NewFiles(image.mem, 8), false, nil
			images, points = append(images, image), append(points, fmt.Sprintf("%s, %d%%", point, percent))
		}
	}
	x.stop(true)
	ownerOf(&x.o).lower = func(to kafka.Offset) error { x.o.RecoveryPoint = to; return nil }
	x.o.Files = NewFiles(errorfs.Wrap(x.mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if recording && op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose {
			crash(fmt.Sprintf("before %v of %s", op.Kind, x.mem.PathBase(op.Path)))
		}
		return nil
	})), 8)
	x.open()
	recording = true
	operation()
	interrupted := len(images)
	crash("after the operation")
	for i, image := range images {
		if !x.t.Run(points[i], func(t *testing.T) { image.t = t; image.open(); check(image, i >= interrupted) }) {
			return
		}
	}
}

func TestCrashDuringLocalRetention(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	x := emptyTiered(t)
	x.atEveryCrashPoint(func() { x.fill(); x.expireTo(20); x.expireTo(40) }, func(r *tiered, completed bool) {
		if r.LogStart() == 0 && r.LogEnd() == 10 && r.Loss() != nil {
			return // The power failed during the first roll, and only the name of the second segment survived.
		}
		if r.LogStart() != 0 || r.Loss() != nil || (completed || r.LocalStart() > 0) && r.LogEnd() != 40 {
			r.t.Fatalf("got offsets %d, %d and %d, and loss %+v", r.LogStart(), r.LocalStart(), r.LogEnd(), r.Loss())
		}
		if r.LogEnd() > 1 {
			r.wantHistory()
		}
	})
}

func TestCrashWhileLogStartAdvances(t *testing.T) {
	testtier.Sequential(t)
	for name, c := range map[string]struct {
		advance func(*tiered)
		to      kafka.Offset
	}{
		"DeleteRecords": {func(x *tiered) { _, err := x.deletions.DeleteRecordsTo(15); x.must(err) }, 15},
		"disabling":     {func(x *tiered) { x.SetConfig(disabledConfig()); x.must(x.deletions.AdvanceDurably(20)) }, 20},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTail(t)
			x.atEveryCrashPoint(func() { c.advance(x); x.must(x.Flush()); x.retain() }, func(r *tiered, completed bool) {
				if start := r.LogStart(); start != c.to && (start != 0 || completed) {
					r.t.Fatalf("got log start offset %d", start)
				}
				r.wantHistory()
				r.wantIntact()
			})
		})
	}
}

func TestReplacedEpochsSurvivePowerLoss(t *testing.T) {
	x := newTail(t)
	old := x.tiering.Outline().Epochs
	want := slices.Clone(old)
	want[1].Start = 15
	if replaced, err := x.ReplaceEpochs(want, want); replaced || err != nil {
		t.Fatalf("a replacement of outdated epochs returned %t, %v", replaced, err)
	}
	_, err := x.ReplaceEpochs(old, want)
	x.must(err)
	x.losePower()
	if x.open(); !slices.Equal(x.tiering.Outline().Epochs, want) {
		t.Errorf("got the epochs %v, want %v", x.tiering.Outline().Epochs, want)
	}
}

func TestCrashWhileATieredLogRestarts(t *testing.T) {
	x := newTail(t)
	x.must(x.deletions.AdvanceDurably(5))
	x.atEveryCrashPoint(func() { x.must(x.TruncateFullyAndStartAt(100)) }, func(r *tiered, completed bool) {
		if r.LogEnd() == 100 && r.LogStart() != 100 || completed && r.LogEnd() != 100 {
			r.t.Fatalf("the log has the offsets from %d to %d", r.LogStart(), r.LogEnd())
		}
	})
}

func TestCrashDuringRestartFromRemote(t *testing.T) {
	testtier.Sequential(t)
	start := newTiered(t).remoteStart(20, 15)
	for name, hasRecords := range map[string]bool{"new replica": false, "replica that fell behind": true} {
		t.Run(name, func(t *testing.T) {
			x := emptyTiered(t)
			if hasRecords {
				x.fill()
				x.must(x.TruncateTo(12))
				x.expireTo(10)
			}
			x.atEveryCrashPoint(func() { x.must(x.tiering.Restart(start)) }, func(r *tiered, completed bool) {
				if r.LogStart() > 15 || r.LogEnd() != 30 && (completed || r.LogEnd() > 15) || !hasRecords && r.Loss() != nil {
					r.t.Fatalf("got offsets %d, %d and %d, and loss %+v", r.LogStart(), r.LocalStart(), r.LogEnd(), r.Loss())
				}
				if r.LogEnd() != 30 {
					r.must(r.tiering.Restart(start))
				}
				r.wantStarts(15, 30)
				r.wantHistory()
				if _, gap := r.Gap(); gap {
					r.t.Fatal("the log has a gap")
				}
			})
		})
	}
}

// TestSnapshotOfLostRecordsStaysDeleted loses a record, but not the snapshot after it. A second power loss must not restore that snapshot.
func TestSnapshotOfLostRecordsStaysDeleted(t *testing.T) {
	x := newTail(t)
	x.produce(99, true, 4)
	x.must(x.Roll(testNow), x.snapshots.sync(41))
	x.remove(logfile.Name(41, logfile.Log))
	x.must(vfs.SyncDir(x.mem, crashDir))
	for range 2 {
		x.losePower()
		x.open()
		if x.LogEnd() != 40 || len(x.producers.All()) != 2 {
			t.Fatalf("got log end offset %d and producers %+v", x.LogEnd(), x.producers.All())
		}
		if _, err := x.mem.CrashClone(pebblevfs.CrashCloneCfg{}).Stat(x.dir.At(logfile.Name(41, logfile.Snapshot))); err == nil {
			t.Fatal("the snapshot survives the next power loss")
		}
	}
}
