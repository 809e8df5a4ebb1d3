package logdirs

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol/batch"
)

// outage is a broker with one expired log and one dirty log, whose controllers respond only while up is true.
type outage struct {
	*Dirs
	expired, dirty *storage.Log
	up             atomic.Bool
	legacy         atomic.Bool  // whether the last known controllers cannot confirm
	leadMs         atomic.Int64 // how far the broker's clock is ahead
	space          gauge
	disk           *diskspace.Disk
}

func newOutage(t *testing.T) *outage {
	x, o := new(outage), dirsOptions(t, pebblevfs.NewMem(), "/a")
	x.space.free.Store(1 << 30)
	x.disk = x.space.watch(t, "/a", diskspace.Limits{MinFree: 16 << 20})
	o.Disks = map[string]*diskspace.Disk{"/a": x.disk}
	o.Cleaner = storage.CleanerOptions{Threads: 1, KeyMemory: 1 << 20, Backoff: time.Second}
	metadataOf(&o).confirm = func(ctx context.Context) (deletion.Confirmation, error) {
		if x.up.Load() {
			nowMs := time.Now().UnixMilli()
			return deletion.Confirm(deletion.Clock{Node: 1, NowMs: nowMs}, []deletion.Clock{{Node: 2, NowMs: nowMs - x.leadMs.Load()}}), nil
		}
		if <-ctx.Done(); x.legacy.Load() {
			return deletion.Confirmation{}, deletion.ErrLegacyControllers
		}
		return deletion.Confirmation{}, ctx.Err()
	}
	x.Dirs = mustOpenDirs(t, o)
	create := func(name string, c storage.LogConfig) *storage.Log {
		l, err := x.Create(part(name, 0), topicA, c, kafka.DirectoryUnassigned)
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			appendKeyed(t, l, -1, "k", time.Now().UnixMilli())
		}
		if err := l.Roll(time.Now().UnixMilli()); err != nil {
			t.Fatal(err)
		}
		return l
	}
	c := defaultConfig()
	c.RetentionMs = 1000
	x.expired = create("expired", c)
	c.Compact, c.Delete = true, false
	x.dirty = create("dirty", c)
	stop := runDirs(x.Dirs)
	t.Cleanup(func() {
		stop()
		if err := x.Close(1); err != nil {
			t.Error(err)
		}
	})
	return x
}

// after checks the state of the logs and the reported problems after a delay.
func (x *outage) after(t *testing.T, delay time.Duration, start, proven kafka.Offset, dirtyRecords int, problems ...problem.Kind) {
	t.Helper()
	time.Sleep(delay)
	synctest.Wait()
	var kinds []problem.Kind
	for _, p := range x.Retention.Problems() {
		kinds = append(kinds, p.Kind)
	}
	l, n := x.expired, len(keyedOffsets(t, x.dirty))
	if l.LogStart() != start || l.Deletions().ProvenStart() != proven || n != dirtyRecords || !slices.Equal(kinds, problems) {
		t.Fatalf("got start %d, proven to %d, %d records in the compacted log, and the problems %v", l.LogStart(), l.Deletions().ProvenStart(), n, kinds)
	}
}

func TestRetentionAndCompactionWaitForAConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newOutage(t)
		x.after(t, time.Hour, 0, 0, 3, problem.RetentionUnconfirmed)
		x.up.Store(true)
		x.after(t, 20*time.Second, 3, 3, 1)
	})
}

func TestOutageOfLegacyControllersDelaysNothingAndProvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newOutage(t)
		x.legacy.Store(true)
		x.after(t, time.Hour, 3, 0, 1)
	})
}

func TestLegacyControllersEndTheWarningsOfEarlierConfirmations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newOutage(t)
		x.leadMs.Store(86_400_000)
		x.up.Store(true)
		x.after(t, time.Hour, 0, 0, 1, problem.ClockAhead)
		x.up.Store(false)
		x.after(t, time.Hour, 0, 0, 1, problem.RetentionUnconfirmed, problem.ClockAhead)
		x.legacy.Store(true)
		x.after(t, time.Hour, 3, 0, 1)
	})
}

func TestFastClockDeletesNothingAndIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newOutage(t)
		x.leadMs.Store(86_400_000)
		x.up.Store(true)
		x.after(t, time.Hour, 0, 0, 1, problem.ClockAhead)
		x.leadMs.Store(0)
		x.after(t, x.o.Times.Retention, 3, 3, 1)
	})
}

func TestFutureTimestampIsReportedWhileItBlocksRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newOutage(t)
		x.up.Store(true)
		write := func(lead time.Duration) {
			l, nowMs := x.expired, time.Now().UnixMilli()
			marker := batch.AppendEndTxn(nil, l.LogEnd(), l.Epochs().Latest(), nowMs+lead.Milliseconds(), batch.EndTxn{ProducerID: 1})
			if _, err := l.AppendFollower(marker, nowMs); err != nil {
				t.Fatal(err)
			}
			if err := l.Roll(nowMs); err != nil {
				t.Fatal(err)
			}
			l.SetHighWatermark(l.LogEnd())
		}
		write(time.Hour)
		write(24 * time.Hour)
		write(0)
		x.after(t, 30*time.Minute, 3, 3, 1)
		x.after(t, time.Hour, 4, 4, 1, problem.FutureTimestamps)
		if _, err := x.DeleteRecords(x.expired.Partition(), 5); err != nil {
			t.Fatal(err)
		}
		x.after(t, x.o.Times.Retention, 6, 6, 1)
	})
}

func TestRepairStartsDespiteALongTopicName(t *testing.T) {
	d, p := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a")), part(strings.Repeat("t", 249), 0)
	appendN(t, mustCreate(t, d, p), 1, 1, 10, 0)
	if err := d.Moves.BeginRepair(p, topicA, 0); err != nil {
		t.Fatal(err)
	}
	if l, err := d.Moves.Finish(p); err != nil || l.Partition() != p || l.LogEnd() != 0 {
		t.Errorf("the copy has not replaced the log: %v", err)
	}
	if err := d.Close(1); err != nil {
		t.Error(err)
	}
}

func TestHeldLogsAreNeitherDeletedNorCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newOutage(t)
		for _, l := range []*storage.Log{x.expired, x.dirty} {
			c := l.Config()
			c.Held = true
			l.SetConfig(c)
		}
		x.up.Store(true)
		x.space.free.Store(10 << 20)
		x.disk.Refresh()
		x.after(t, time.Hour, 0, 0, 3)
	})
}

func TestNearlyFullDiskDeletesWithoutAConfirmation(t *testing.T) {
	for name, raised := range map[string]bool{"unchanged retention": false, "raised retention": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newOutage(t)
				x.space.free.Store(10 << 20)
				x.disk.Refresh()
				x.after(t, time.Minute, 3, 0, 3, problem.RetentionUnconfirmed, problem.DeletedUnconfirmed)
				var remaining []problem.Kind
				if c := x.expired.Config(); raised {
					c.RetentionMs, remaining = -1, []problem.Kind{problem.DeletedUnconfirmed}
					x.expired.SetConfig(c)
				}
				x.up.Store(true)
				x.after(t, time.Minute, 3, 0, 1, remaining...)
			})
		})
	}
}

func TestOneWrongClockDoesNotDecideADeleteHorizon(t *testing.T) {
	for lead, wantHorizon := range map[time.Duration]bool{5 * time.Minute: true, 48 * time.Hour: false, -48 * time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			x, b, nowMs := newOutage(t), batch.NewBuilder(batch.Compression{}), time.Now().UnixMilli()
			b.Add(nowMs, []byte("k"), nil)
			_, err := x.dirty.AppendLeader(b.AppendTo(nil, 0, 0), 0, storage.AppendOptions{NowMs: nowMs})
			mustSucceed(t, err)
			x.dirty.SetHighWatermark(x.dirty.LogEnd())
			mustSucceed(t, x.dirty.Roll(nowMs))
			x.leadMs.Store(lead.Milliseconds())
			x.up.Store(true)
			time.Sleep(time.Hour)
			horizon, has := int64(0), false
			for v, err := range batch.All(storagetest.ReadAll(t, x.dirty, 1<<20)) {
				mustSucceed(t, err)
				horizon, has = v.DeleteHorizon()
			}
			if earliest := nowMs + x.dirty.Config().DeleteRetentionMs; has != wantHorizon || has && horizon < earliest {
				t.Errorf("with a lead of %v, the delete horizon is %d (set: %t); the earliest valid one is %d", lead, horizon, has, earliest)
			}
		})
	}
}
