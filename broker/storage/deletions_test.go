package storage

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
)

// trimmedLog returns a log with ten batches of ten records in one segment, whose first ten records were deleted on request. Record j of batch i has the
// timestamp testNow+i+j.
func trimmedLog(t *testing.T) *Log {
	l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/log"))
	appendN(t, l, 10, 10, 100, 0)
	l.SetHighWatermark(100)
	if _, err := l.deletions.DeleteRecordsTo(10); err != nil {
		t.Fatal(err)
	}
	return l
}

// reopenWith closes a log, calls change with the path of its manifest, and opens it with the given checkpoint.
func reopenWith(t *testing.T, l *Log, checkpoint kafka.Offset, change func(path string) error) *Log {
	t.Helper()
	o := l.options
	o.Clean, o.LogStart = true, checkpoint
	err := l.Close()
	if err == nil && change != nil {
		err = change(l.dir.At(sidecar.Manifest.Name))
	}
	if err != nil {
		t.Fatal(err)
	}
	l = mustOpen(t, o)
	l.SetHighWatermark(l.LogEnd())
	return l
}

func wantStart(t *testing.T, l *Log, start, proven kafka.Offset) {
	t.Helper()
	if l.LogStart() != start || l.deletions.ProvenStart() != proven {
		t.Errorf("the log starts at %d and is proven to %d, want %d and %d", l.LogStart(), l.deletions.ProvenStart(), start, proven)
	}
}

func TestDeletionStateOverridesTheCheckpoint(t *testing.T) {
	for _, checkpoint := range []kafka.Offset{0, 2, 90, 9000} {
		wantStart(t, reopenWith(t, trimmedLog(t), checkpoint, nil), 10, 10)
	}
}

func TestSegmentsBelowAnUnprovenStartRemain(t *testing.T) {
	l := trimmedLog(t)
	if err := l.Roll(testNow); err != nil {
		t.Fatal(err)
	}
	l = reopenWith(t, l, 100, l.dir.FS.Remove)
	wantStart(t, l, 100, 0)
	if paths, err := applyRetention(l, testNow); len(paths) > 0 || err != nil {
		t.Errorf("retention removed %v: %v", paths, err)
	}
	if err := l.deletions.Settle(100); err != nil {
		t.Fatal(err)
	}
	if requested := l.deletions.Note().Requested.Offset; requested != 0 { // A stray log with these records would be removed.
		t.Errorf("the settled start counts as a request for offset %d", requested)
	}
	if paths, err := applyRetention(l, testNow); len(paths) == 0 || err != nil {
		t.Errorf("retention removed nothing below the settled start: %v", err)
	}
}

func TestVisibleSizeExcludesHiddenRecords(t *testing.T) {
	l := trimmedLog(t)
	if size, err := l.VisibleSize(); size != l.Size()/10*9 || err != nil {
		t.Errorf("got %d of %d bytes, %v; want nine of ten batches", size, l.Size(), err)
	}
}

func TestEpochThatStartsAfterAGapIsRemembered(t *testing.T) {
	l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/log"))
	for _, c := range []struct {
		base  kafka.Offset
		epoch kafka.LeaderEpoch
		want  kafka.Offset
	}{{0, 1, 0}, {5, 1, 0}, {6, 2, 0}, {10, 3, 10}, {11, 4, 10}, {20, 5, 10}} {
		b := plainBuilder()
		b.Add(testNow, []byte("k"), []byte("v"))
		records := b.AppendTo(nil, c.base, c.epoch)
		if err := l.deletions.RecordLateEpochStart(records, 20); err != nil {
			t.Fatal(err)
		}
		if _, err := l.AppendFollower(records, testNow); err != nil || l.deletions.Note().LateEpochStart != c.want {
			t.Fatalf("after offset %d, got %d, want %d: %v", c.base, l.deletions.Note().LateEpochStart, c.want, err)
		}
	}
	if got := reopenWith(t, l, 0, nil).deletions.Note().LateEpochStart; got != 10 {
		t.Errorf("after a restart, got %d", got)
	}
}

func TestTruncationWithdrawsProofs(t *testing.T) {
	l := trimmedLog(t)
	if _, err := l.deletions.DeleteRecordsTo(80); err != nil {
		t.Fatal(err)
	}
	if err := l.TruncateTo(50); err != nil {
		t.Fatal(err)
	}
	appendN(t, l, 5, 10, 100, 1)
	wantStart(t, reopenWith(t, l, 80, nil), 50, 50)
}

func TestTruncationInsideTheFirstBatchLowersTheStoredStart(t *testing.T) {
	l := trimmedLog(t)
	_, err := l.deletions.DeleteRecordsTo(15)
	must(t, err)
	must(t, l.TruncateTo(15))
	appendN(t, l, 1, 10, 100, 1)
	wantStart(t, reopenWith(t, l, 10, nil), 10, 10)
}

// A log of Apache Kafka or an earlier release has its log start offset only in the checkpoint, which is not written again before the crash.
func TestLoweredStartOverridesTheCheckpointOfAnInheritedLog(t *testing.T) {
	for name, c := range map[string]struct {
		truncate func(*Log) error
		want     kafka.Offset
	}{
		"inside a batch": {func(l *Log) error { return l.TruncateTo(15) }, 10},
		"to the start":   {func(l *Log) error { return l.TruncateTo(0) }, 0},
		"restart":        {func(l *Log) error { return l.TruncateFullyAndStartAt(0) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := trimmedLog(t)
			l = reopenWith(t, l, 15, l.dir.FS.Remove)
			must(t, c.truncate(l))
			appendN(t, l, 2, 10, 100, 1)
			if got := reopenWith(t, l, 15, nil).LogStart(); got != c.want {
				t.Errorf("the log starts at %d, want %d", got, c.want)
			}
		})
	}
}

func TestCrashDuringATruncationExposesNoDeletedRecord(t *testing.T) {
	testtier.Sequential(t)
	for kind, config := range map[string]LogConfig{"local": onTieringBroker(), "tiered": tieredConfig()} {
		for name, truncate := range map[string]func(*tiered) error{
			"truncation": func(x *tiered) error { return x.TruncateTo(15) },
			"restart":    func(x *tiered) error { return x.TruncateFullyAndStartAt(15) },
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				x := emptyTiered(t)
				x.stop(true)
				x.o.Config = config
				x.open()
				x.fill()
				_, err := x.deletions.DeleteRecordsTo(35)
				x.must(err, x.Flush())
				x.atEveryCrashPoint(func() { x.must(truncate(x)) }, func(r *tiered, completed bool) {
					if start, end := r.LogStart(), r.LogEnd(); (start != 15 || end != 15) && (completed || start != 35) {
						r.t.Fatalf("the log has the offsets from %d to %d", start, end)
					}
				})
			})
		}
	}
}

func TestCrashDuringRestartFromRemoteLeavesNoOldProof(t *testing.T) {
	testtier.Sequential(t)
	start := newTiered(t).remoteStart(20, 0)
	x := newTiered(t)
	x.must(x.TruncateTo(15))
	_, err := x.deletions.DeleteRecordsTo(15)
	x.must(err)
	x.atEveryCrashPoint(func() { x.must(x.tiering.Restart(start)) }, func(r *tiered, completed bool) {
		if (completed || r.LogEnd() > 15) && (r.LogStart() != 0 || r.LogEnd() != start.End) {
			r.t.Fatalf("the log has the offsets from %d to %d", r.LogStart(), r.LogEnd())
		}
	})
}

func TestStartThatCannotBeLoweredRemains(t *testing.T) {
	for name, c := range map[string]struct {
		config LogConfig
		proven kafka.Offset
	}{"stored": {onTieringBroker(), 35}, "inherited": {onTieringBroker(), 0}, "inherited and tiered": {tieredConfig(), 0}} {
		t.Run(name, func(t *testing.T) {
			full := false
			o := testOptions(t, errorfs.Wrap(pebblevfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if full && strings.Contains(op.Path, sidecar.Manifest.Name) && op.Kind != errorfs.OpRemove {
					return syscall.ENOSPC
				}
				return nil
			})), "/log")
			o.DetectLoss = true
			l := mustOpen(t, o)
			appendN(t, l, 10, 10, 100, 0)
			l.SetHighWatermark(100)
			_, err := l.deletions.DeleteRecordsTo(35)
			must(t, err)
			if l.options.Config, o.Config = c.config, c.config; c.proven == 0 {
				l = reopenWith(t, l, 35, l.dir.FS.Remove)
			}
			full = true
			if l.TruncateTo(10) == nil || !vfs.Exhausted(l.Err()) {
				t.Fatalf("the log has failed with %v, want a full disk", l.Err())
			}
			full, o.LogStart = false, l.LogStart()
			wantStart(t, mustOpen(t, o), 35, c.proven)
		})
	}
}

func TestPowerLossBelowAProvenStartIsNoLoss(t *testing.T) {
	disk := pebblevfs.NewCrashableMem()
	o := testOptions(t, disk, "/log")
	o.DetectLoss, ownerOf(&o).lost = true, func(loss Loss) { t.Errorf("got %+v", loss) }
	l := mustOpen(t, o)
	appendN(t, l, 10, 10, 100, 0)
	l.SetHighWatermark(100)
	if _, err := l.deletions.DeleteRecordsTo(95); err != nil {
		t.Fatal(err)
	}
	if err := vfs.SyncDir(disk, "/"); err != nil {
		t.Fatal(err)
	}
	o.Files = NewFiles(disk.CrashClone(pebblevfs.CrashCloneCfg{}), 8)
	wantStart(t, mustOpen(t, o), 95, 95)
}

func TestClaimIsDecidedByRetention(t *testing.T) {
	batchBytes := trimmedLog(t).Size() / 10
	for name, c := range map[string]struct {
		ms, bytes int64
		held      bool
		expired   bool
	}{
		"too old":            {86, -1, false, true},
		"one batch is young": {87, -1, false, false},
		"too large":          {-1, 5 * batchBytes, false, true},
		"one byte is needed": {-1, 5*batchBytes + 1, false, false},
		"held":               {86, -1, true, false},
		"unlimited":          {-1, -1, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := trimmedLog(t)
			config := l.Config()
			config.RetentionMs, config.RetentionBytes, config.Held = c.ms, c.bytes, c.held
			l.SetConfig(config)
			if _, err := l.deletions.Learn(deletion.Note{State: deletion.State{Start: 50}}, deletion.FromLeader); err != nil {
				t.Fatal(err)
			}
			wantStart(t, l, 10, 10)
			if _, err := applyRetention(l, testNow+100); err != nil {
				t.Fatal(err)
			}
			if c.expired {
				wantStart(t, l, 50, 50)
			} else if wantStart(t, l, 10, 10); l.deletions.Note().Retains != 50 {
				t.Errorf("the claim was not refuted: %+v", l.deletions.Note())
			}
		})
	}
}

func TestExpireRechecksItsSelection(t *testing.T) {
	const late = testNow + 30*86_400_000
	for name, c := range map[string]struct {
		between       func(*Log)
		permit        deletion.Permit
		start, proven kafka.Offset
	}{
		"confirmed":   {func(*Log) {}, confirmedAt(late), 100, 100},
		"unconfirmed": {func(*Log) {}, deletion.Permit{NowMs: late}, 100, 10},
		"fast clock":  {func(*Log) {}, confirmedAt(testNow), 10, 10},
		"raised": {func(l *Log) {
			l.SetConfig(NewLogConfig(config.Layers{}, map[string]string{"retention.ms": "-1"}))
		}, confirmedAt(late), 10, 10},
		"appended since": {func(l *Log) { appendN(t, l, 1, 1, 1, 0); l.SetHighWatermark(101) }, confirmedAt(late), 10, 10},
	} {
		t.Run(name, func(t *testing.T) {
			l := trimmedLog(t)
			x, ok, err := l.SelectExpired(late)
			if !ok || err != nil {
				t.Fatal(ok, err)
			}
			c.between(l)
			if _, err := l.Expire(x, c.permit); err != nil {
				t.Fatal(err)
			}
			wantStart(t, reopenWith(t, l, 0, nil), c.start, c.proven)
		})
	}
}

func TestPurgeIsRecordedAndWaitsForLaggingReplicas(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	c.append(t, plainBuilder(), -1, []record{{key: "a", value: "v", ms: c.nowMs}, {key: "a", ms: c.nowMs}})
	hasTombstone := func() bool {
		c.append(t, plainBuilder(), -1, []record{{key: "b", value: "v", ms: c.nowMs}})
		if err := c.l.Roll(c.nowMs); err != nil {
			t.Fatal(err)
		}
		c.clean(t, 1<<20)
		c.nowMs += 2000
		records, _ := stored(t, c.l)
		return records[0].key == "a"
	}
	c.l.deletions.RecordLaggingFetch(1, 0)
	if first, second := hasTombstone(), hasTombstone(); !first || !second || c.l.deletions.Note().Purge.End != 0 {
		t.Fatalf("the tombstone was purged before a replica could fetch it: %+v", c.l.deletions.Note())
	}
	c.l.deletions.ExpireLaggingFetches(3_600_000)
	if hasTombstone() {
		t.Fatal("an absent replica blocks the purge")
	}
	purge := c.l.deletions.Note().Purge
	hasTombstone()
	if c.reopen(t); purge.End != 2 || purge.ID == 0 || c.l.deletions.Note().Purge != purge {
		t.Errorf("the purge was %+v, and is %+v after another compaction and a restart", purge, c.l.deletions.Note().Purge)
	}
}

func TestCompactionLeavesNoFilesOfMergedSegments(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	for range 20 {
		c.append(t, plainBuilder(), 7, []record{{key: "a", value: "v", ms: c.nowMs}})
		c.append(t, plainBuilder(), 7, []record{{key: "a", value: "w", ms: c.nowMs}})
		if err := c.l.Roll(c.nowMs); err != nil {
			t.Fatal(err)
		}
		c.clean(t, 1<<20)
	}
	names := storagetest.ListAll(t, c.l.dir.FS, "/log")
	for _, name := range names {
		base, _, ok := logfile.Parse(name)
		if ok && !strings.HasSuffix(name, logfile.Deleted) && !slices.Contains(names, logfile.Name(base, logfile.Log)) {
			t.Errorf("%s belongs to no segment", name)
		}
	}
}
