package storage

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// transactionalBatch returns the batch at an offset of a history in which two producers interleave transactions, and the leader changes every 7 offsets.
func transactionalBatch(at kafka.Offset) []byte {
	id, epoch := kafka.ProducerID(at%2), kafka.LeaderEpoch(at/7+1)
	if at%6 >= 4 {
		return batch.AppendEndTxn(nil, at, epoch, testNow, batch.EndTxn{ProducerID: id, Commit: (at/6+at)%2 == 0})
	}
	b := batch.NewBuilder(batch.None.Default())
	b.SetProducer(id, 0, int32(at/6*2+at%6/2), true)
	b.Add(testNow, nil, bytes.Repeat([]byte("x"), 600))
	return b.AppendTo(nil, at, epoch)
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// followUpTo appends and commits that history up to an offset, in segments of 10 offsets.
func followUpTo(t *testing.T, l *Log, end kafka.Offset) {
	t.Helper()
	for at := l.LogEnd(); at < end; at++ {
		if at%10 == 0 {
			succeed(t, l.Roll(testNow))
		}
		_, err := l.AppendFollower(transactionalBatch(at), testNow)
		succeed(t, err)
	}
	l.SetHighWatermark(end)
}

func transactionalLog(t *testing.T, end kafka.Offset) *Log {
	o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
	o.DetectLoss, o.Config.IndexIntervalBytes = true, 1
	l := mustOpen(t, o)
	followUpTo(t, l, end)
	return l
}

// stopAs stops a log in the named way, and returns the options of its next start.
func stopAs(t *testing.T, l *Log, how string) Options {
	o := l.options
	o.Clean, o.NoLostWrites, o.HighWatermark = how == "clean", how == "kill", l.HighWatermark()
	switch how {
	case "clean":
		succeed(t, l.Close())
	case "power loss after a flush":
		succeed(t, l.Flush())
	}
	succeed(t, l.Abandon())
	o.RecoveryPoint, o.Files = l.RecoveryPoint(), NewFiles(l.dir.FS, 8)
	return o
}

// wantStateOf compares the derived state of two logs. Unless l is intact, it may return errors instead.
func wantStateOf(t *testing.T, l, intact *Log) {
	t.Helper()
	same := func(what string, got, want any, err error) {
		t.Helper()
		if err == nil && !reflect.DeepEqual(got, want) || err != nil && l.corruptions.First() == nil {
			t.Errorf("%s: got %v, %v; want %v", what, got, err, want)
		}
	}
	same("producers", l.producers.All(), intact.producers.All(), l.producers.Check())
	same("last stable offset", l.LastStable(), intact.LastStable(), l.producers.Check())
	same("limit of the last stable offset", max(l.LastStable(), intact.LastStable()), intact.LastStable(), nil)
	for from := range intact.LastStable() {
		want, _ := intact.AbortedTransactions(from, from+1)
		got, err := l.AbortedTransactions(from, from+1)
		same(fmt.Sprint("aborted transactions at offset ", from), got, want, err)
	}
	for epoch := range intact.epochs.Latest() + 1 {
		_, want := intact.epochs.End(epoch)
		_, got := l.epochs.End(epoch)
		same(fmt.Sprint("end of epoch ", epoch), got, want, l.corruptions.CheckEpochEnd(got, got))
	}
}

// wantRepair repairs a log with at most the given number of batches, and compares it with an intact one.
func wantRepair(t *testing.T, l, intact *Log, batches int) {
	t.Helper()
	wantStateOf(t, l, intact)
	for c := l.corruptions.First(); c != nil; c = l.corruptions.First() {
		r, err := l.corruptions.BeginRepair(t.Context(), c.Segment, testNow)
		succeed(t, err)
		for _, p := range r.Patches {
			for ; !p.Complete(); batches-- {
				succeed(t, p.Append(transactionalBatch(p.Next)))
			}
		}
		succeed(t, r.Commit(t.Context(), 0, testNow))
		r.Close()
	}
	wantStateOf(t, l, intact)
	if batches < 0 || !bytes.Equal(storagetest.ReadAll(t, l, 1<<20), storagetest.ReadAll(t, intact, 1<<20)) {
		t.Errorf("the repaired log differs, or needed %d batches too many", -batches)
	}
}

// damageBatch returns a function that changes the file of a batch. change receives the content and the position of the batch, and returns nil to delete it.
func damageBatch(t *testing.T, l *Log, at kafka.Offset, change func([]byte, int64) []byte) func() {
	where, err := l.Locate(at)
	succeed(t, err)
	return func() {
		data, err := logfile.Read(l.dir.FS, where.File)
		if data = change(data, where.Position); data == nil {
			succeed(t, err, l.dir.FS.Remove(where.File))
			return
		}
		succeed(t, err, logfile.Write(l.dir.FS, where.File, data))
	}
}

func flipAt(field int64) func([]byte, int64) []byte {
	return func(data []byte, position int64) []byte { data[position+field] ^= 0x10; return data }
}

func TestLogThatWasDamagedWhileStoppedOpensAndIsRepaired(t *testing.T) {
	intact := transactionalLog(t, 43)
	for name, c := range map[string]struct {
		change  func([]byte, int64) []byte
		batches int
	}{
		"base offset": {flipAt(6), 1}, "length": {flipAt(9), 1}, "epoch": {flipAt(14), 1}, "magic": {flipAt(16), 1}, "CRC": {flipAt(17), 1},
		"attributes": {flipAt(22), 1}, "last offset": {flipAt(26), 1}, "producer": {flipAt(50), 1}, "record": {flipAt(70), 1},
		"deleted":   {func([]byte, int64) []byte { return nil }, 10},
		"truncated": {func(data []byte, position int64) []byte { return data[:position] }, 10},
	} {
		for _, how := range []string{"clean", "kill", "power loss after a flush", "power loss"} {
			for _, at := range []kafka.Offset{0, 10, 14, 19, 21, 22, 26, 29} {
				switch {
				case c.batches > 1 && at >= 20, at == 29 && (how == "kill" || how == "power loss"), name == "truncated" && how == "power loss":
					continue // The log lacks its end.
				}
				t.Run(fmt.Sprint(name, "/", how, "/", at), func(t *testing.T) {
					l := transactionalLog(t, 30)
					damage, o := damageBatch(t, l, at, c.change), stopAs(t, l, how)
					damage()
					if l = mustOpen(t, o); l.LogEnd() != 30 || l.Loss() != nil && at < 29 {
						t.Fatalf("got log end offset %d and loss %v", l.LogEnd(), l.Loss())
					}
					succeed(t, l.corruptions.Inspect(at, 1))
					for i, again := range []string{"kill", "clean", "power loss"}[:at%4] {
						followUpTo(t, l, 35+kafka.Offset(i))
						l = mustOpen(t, stopAs(t, l, again))
					}
					followUpTo(t, l, 47)
					succeed(t, l.TruncateTo(43))
					wantRepair(t, l, intact, c.batches)
					l = mustOpen(t, stopAs(t, l, "kill"))
					l.SetHighWatermark(43)
					wantRepair(t, l, intact, 0)
				})
			}
		}
	}
}

func TestRecoveryTruncatesWhatACrashExplains(t *testing.T) {
	zeroSector := func(data []byte, position int64) []byte { clear(data[position : position/512*512+512]); return data }
	for name, c := range map[string]struct {
		how       string
		at        kafka.Offset
		change    func([]byte, int64) []byte
		committed kafka.Offset
		loss      bool
	}{
		"interrupted write": {"kill", 26, func(data []byte, position int64) []byte { return data[:position+100] }, 20, false},
		"interrupted write of the next offset": {"kill", 26, func(data []byte, position int64) []byte {
			return slices.Concat(data[:position+100], []byte{7: 27}, data[position+108:position+300])
		}, 20, false},
		"corrupt last batch":    {"kill", 29, flipAt(70), 20, true},
		"wrong last offset":     {"kill", 29, flipAt(6), 30, true},
		"lost committed sector": {"power loss", 24, zeroSector, 30, true},
		"stale bytes":           {"power loss", 24, func(data []byte, position int64) []byte { copy(data[position+100:], "stale"); return data }, 30, true},
		"uncommitted batch":     {"power loss", 24, flipAt(70), 20, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := transactionalLog(t, 30)
			l.SetHighWatermark(c.committed)
			damage, o := damageBatch(t, l, c.at, c.change), stopAs(t, l, c.how)
			damage()
			if l = mustOpen(t, o); l.LogEnd() != c.at || l.corruptions.First() != nil || (l.Loss() != nil) != c.loss {
				t.Errorf("got log end offset %d, corruption %v and loss %v", l.LogEnd(), l.corruptions.First(), l.Loss())
			}
		})
	}
}

func TestLostSectorThatChangesOneByteIsATornWrite(t *testing.T) {
	l := transactionalLog(t, 0)
	b := batch.NewBuilder(batch.Compression{})
	b.Add(testNow, nil, bytes.Repeat([]byte("x"), 444)) // Only the last byte of the value and the header count are in the second sector.
	_, err := l.AppendFollower(b.AppendTo(nil, 0, 0), testNow)
	succeed(t, err, l.Roll(testNow))
	l.SetHighWatermark(1)
	damage, o := damageBatch(t, l, 0, func(data []byte, _ int64) []byte { clear(data[512:]); return data }), stopAs(t, l, "power loss")
	damage()
	if l = mustOpen(t, o); l.LogEnd() != 0 || l.corruptions.First() != nil {
		t.Errorf("got log end offset %d and corruption %v", l.LogEnd(), l.corruptions.First())
	}
}

func TestFinalZeroInItsOwnSectorIsNotATornWrite(t *testing.T) {
	l := transactionalLog(t, 0)
	b := batch.NewBuilder(batch.Compression{})
	b.Add(testNow, nil, bytes.Repeat([]byte("x"), 443)) // Only the header count is in the second sector.
	_, err := l.AppendFollower(b.AppendTo(b.AppendTo(nil, 0, 0), 1, 0), testNow)
	succeed(t, err)
	l.SetHighWatermark(2)
	damage, o := damageBatch(t, l, 0, flipAt(100)), stopAs(t, l, "power loss")
	damage()
	if l = mustOpen(t, o); l.LogEnd() != 2 || l.corruptions.First() == nil {
		t.Errorf("got log end offset %d and corruption %v", l.LogEnd(), l.corruptions.First())
	}
}

func TestCorruptLengthIsRecognizedBeforeATornBatch(t *testing.T) {
	data := batch.AppendEmpty(batch.AppendEmpty(nil, 0, 1, 0), 1, 2, 0)[:batch.HeaderSize+20]
	if data[9] = 1; !containsHeader(data, []byte{7: 1}) {
		t.Error("the complete batch counts as torn")
	}
}

func TestIntactHeaderShowsTheEpochEnd(t *testing.T) {
	l := transactionalLog(t, 30)
	damage, o := damageBatch(t, l, 27, flipAt(70)), stopAs(t, l, "kill")
	damage()
	succeed(t, mustOpen(t, o).corruptions.CheckEpochEnd(28, 28))
}

func TestOnlyAnEpochEndWithoutACheckpointIsUnknown(t *testing.T) {
	for how, unknown := range map[string]bool{"kill": true, "power loss after a flush": false} {
		l := transactionalLog(t, 30)
		damage, o := damageBatch(t, l, 27, flipAt(16)), stopAs(t, l, how)
		damage()
		if err := mustOpen(t, o).corruptions.CheckEpochEnd(28, 28); (err != nil) != unknown {
			t.Errorf("%s: got %v", how, err)
		}
	}
}

func TestTruncationAfterACorruptBatchSuspendsTheProducers(t *testing.T) {
	for _, field := range []int64{9, 22, 50} {
		l := transactionalLog(t, 30)
		damageBatch(t, l, 24, flipAt(field))()
		l = mustOpen(t, stopAs(t, l, "clean"))
		succeed(t, l.TruncateTo(27))
		l.SetHighWatermark(27)
		if _, err := l.AppendLeader(slices.Clone(transactionalBatch(0)), 9, AppendOptions{NowMs: testNow}); errcode.CodeOf(err) != errcode.KafkaStorageError {
			t.Errorf("field %d: got %v, want a retriable error", field, err)
		}
		wantRepair(t, l, transactionalLog(t, 27), 1)
	}
}

func TestTornTailDoesNotHideTheBatchesAfterACorruptHeader(t *testing.T) {
	l := transactionalLog(t, 8)
	_, err := l.AppendFollower(transactionalBatch(8), testNow)
	succeed(t, err)
	damage := damageBatch(t, l, 2, func(data []byte, position int64) []byte {
		clear(data[position:][:batch.HeaderSize])
		return data[:len(data)-100]
	})
	o := stopAs(t, l, "kill")
	damage()
	l = mustOpen(t, o)
	l.SetHighWatermark(l.LogEnd())
	wantRepair(t, l, transactionalLog(t, 8), 1)
}

func TestFlippedBitIsRecognizedAtEveryPositionInASector(t *testing.T) {
	for size := 420; size < 450; size++ { // The second batch starts around position 512.
		l := transactionalLog(t, 0)
		for at := range kafka.Offset(3) {
			b := batch.NewBuilder(batch.None.Default())
			b.Add(testNow, nil, bytes.Repeat([]byte("x"), size))
			_, err := l.AppendFollower(b.AppendTo(nil, at, 1), testNow)
			succeed(t, err)
		}
		l.SetHighWatermark(3)
		damage := damageBatch(t, l, 1, flipAt(100))
		o := stopAs(t, l, "power loss")
		if damage(); mustOpen(t, o).LogEnd() != 3 {
			t.Errorf("a log with values of %d bytes was truncated", size)
		}
	}
}

func TestRecoveryPointStaysUntilItsCheckpointIsLowered(t *testing.T) {
	l := transactionalLog(t, 8)
	succeed(t, l.Flush())
	owner := ownerOf(&l.options)
	l.owner, owner.lower = owner, func(kafka.Offset) error { return syscall.ENOSPC }
	if err := l.TruncateTo(6); err == nil || l.RecoveryPoint() != 8 {
		t.Errorf("got recovery point %d, %v; want 8 and an error", l.RecoveryPoint(), err)
	}
}

func TestIndexesOfASegmentThatWasFlushedBeforeItsRollAreDurable(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	o := testOptions(t, mem, "/orders-3")
	o.Config.IndexIntervalBytes = 1
	l := mustOpen(t, o)
	followUpTo(t, l, 8)
	succeed(t, l.Flush(), l.Roll(testNow), l.Flush(), vfs.SyncDir(mem, "/"))
	for _, suffix := range []string{logfile.Index, logfile.TimeIndex} {
		if data, err := logfile.Read(mem.CrashClone(pebblevfs.CrashCloneCfg{}), l.dir.At(logfile.Name(0, suffix))); len(data) == 0 {
			t.Errorf("the %s file is empty after a power loss: %v", suffix, err)
		}
	}
}

func TestTailStartsAtItsCorruptBatch(t *testing.T) {
	l := transactionalLog(t, 8)
	want, err := l.Tail(7)
	damageBatch(t, l, 7, flipAt(70))()
	succeed(t, err, l.corruptions.Inspect(7, 1))
	if got, err := l.Tail(7); err != nil || got.Start != 7 || !slices.Equal(got.ranges, want.ranges) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
