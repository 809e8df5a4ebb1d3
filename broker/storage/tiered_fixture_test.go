package storage

import (
	"slices"
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// keyValues returns the map of alternating keys and values.
func keyValues(pairs ...string) map[string]string {
	m := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		m[pair[0]] = pair[1]
	}
	return m
}

// onTieringBroker returns the config of a topic on a broker that has tiered storage enabled.
func onTieringBroker(topic ...string) LogConfig {
	return NewLogConfig(config.Layers{Static: keyValues("remote.log.storage.system.enable", "true", config.LogFlushBeforeAck, "false")}, keyValues(topic...))
}

// tieredConfig returns the config of a tiered topic whose copied segments expire immediately. topic overrides it.
func tieredConfig(topic ...string) LogConfig {
	return onTieringBroker(append([]string{"remote.storage.enable", "true", "local.retention.ms", "0"}, topic...)...)
}

// tiered is a tiered log on a file system that can crash.
type tiered struct {
	*Log
	t   *testing.T
	mem *pebblevfs.MemFS
	o   Options
}

// The producers of a tiered fixture.
const (
	idempotentID    kafka.ProducerID = 7 // wrote offset 0
	transactionalID kafka.ProducerID = 8 // has an open transaction from offset 1
)

// emptyTiered returns an empty tiered log with loss detection.
func emptyTiered(t *testing.T) *tiered {
	x := &tiered{t: t, mem: pebblevfs.NewCrashableMem()}
	x.o = testOptions(t, x.mem, crashDir)
	x.o.Config, x.o.DetectLoss = tieredConfig(), true
	x.must(vfs.SyncDir(x.mem, "/"), vfs.SyncDir(x.mem, "/data"))
	x.open()
	return x
}

// newTiered returns a log with 40 committed records in segments at 0, 10, 20 and 30. Leader epoch n starts at offset 10(n-1).
func newTiered(t *testing.T) *tiered {
	x := emptyTiered(t)
	x.fill()
	return x
}

// newTail returns the log of newTiered after local retention has deleted the segments below offset 20.
func newTail(t *testing.T) *tiered {
	x := newTiered(t)
	x.must(x.Flush())
	x.expireTo(20)
	return x
}

func (x *tiered) fill() {
	x.produce(idempotentID, false, 1)
	x.produce(transactionalID, true, 1)
	appendN(x.t, x.Log, 8, 1, 100, 1)
	for epoch := kafka.LeaderEpoch(2); epoch <= 4; epoch++ {
		x.must(x.Roll(testNow))
		appendN(x.t, x.Log, 10, 1, 100, epoch)
	}
	x.SetHighWatermark(x.LogEnd())
}

func (x *tiered) must(errs ...error) {
	x.t.Helper()
	for _, err := range errs {
		if err != nil {
			x.t.Fatal(err)
		}
	}
}

// produce appends the first batch of a producer.
func (x *tiered) produce(id kafka.ProducerID, transactional bool, epoch kafka.LeaderEpoch) Appended {
	x.t.Helper()
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(id, 0, 0, transactional)
	b.Add(testNow, []byte("k"), []byte("v"))
	a, err := x.AppendLeader(b.AppendTo(nil, 0, 0), epoch, AppendOptions{Origin: producer.Client, NowMs: testNow})
	x.must(err)
	return a
}

// retain runs a retention check one second after the records were written. The copies of the selected segments pass their verification.
func (x *tiered) retain() { x.t.Helper(); x.retainAt(testNow + 1000) }

func (x *tiered) retainAt(nowMs int64) {
	x.t.Helper()
	paths, err := applyRetention(x.Log, nowMs)
	x.must(err)
	end := x.tiering.SelectedEnd()
	released, err := x.tiering.DeleteVerified(kafka.EpochOffset{Epoch: x.epochs.At(end - 1), Offset: end}, nowMs, false)
	x.must(err)
	for _, path := range append(paths, released...) {
		x.must(x.dir.FS.Remove(path))
	}
}

// expireTo reports the records below end as copied and runs a retention check.
func (x *tiered) expireTo(end kafka.Offset) {
	x.t.Helper()
	x.tiering.SetCopiedEnd(end, x.epochs.At(end-1))
	x.retain()
}

func (x *tiered) open() {
	x.t.Helper()
	x.Log = mustOpen(x.t, x.o)
	for _, s := range *x.segments.Load() {
		s.arrival.ms.Store(min(s.arrival.ms.Load(), testNow)) // The files' modification times come from the real clock.
	}
}

// stop ends the process, so that the test can change the files and the options before it calls open.
func (x *tiered) stop(clean bool) {
	x.t.Helper()
	if clean {
		x.must(x.Close())
	} else {
		x.must(x.Abandon())
	}
	x.o.Clean, x.o.RecoveryPoint = clean, x.RecoveryPoint()
}

// losePower is like stop, but discards everything that is not durable.
func (x *tiered) losePower() {
	x.stop(false)
	x.mem = x.mem.CrashClone(pebblevfs.CrashCloneCfg{})
	x.o.Files = NewFiles(x.mem, 8)
}

// remove removes the files whose names have one of the suffixes.
func (x *tiered) remove(suffixes ...string) {
	x.t.Helper()
	names, err := x.mem.List(crashDir)
	x.must(err)
	for _, name := range names {
		if slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(name, s) }) {
			x.must(x.mem.Remove(x.dir.At(name)))
		}
	}
}

func (x *tiered) overwrite(name, content string) {
	x.t.Helper()
	x.must(vfs.Replace(x.mem, x.dir.At(name), []byte(content)))
}

func (x *tiered) wantStarts(logStart, localStart kafka.Offset) {
	x.t.Helper()
	if x.LogStart() != logStart || x.LocalStart() != localStart {
		x.t.Fatalf("got log start %d and local start %d, want %d and %d", x.LogStart(), x.LocalStart(), logStart, localStart)
	}
}

func (x *tiered) wantRead(at kafka.Offset, want errcode.Code) {
	x.t.Helper()
	s, err := x.Read(at, 1<<20, x.LogEnd(), true)
	s.Release()
	if errcode.CodeOf(err) != want {
		x.t.Fatalf("read at offset %d: got %v, want %v", at, err, want)
	}
}

// wantHistory verifies that the log has the leader epochs and the producers of the fixture's records.
func (x *tiered) wantHistory() {
	x.t.Helper()
	for at := x.LogStart(); at < x.LogEnd(); at++ {
		if got, want := x.epochs.At(at), kafka.LeaderEpoch(at/10+1); got != want {
			x.t.Fatalf("got epoch %d at offset %d, want %d", got, at, want)
		}
	}
	x.SetHighWatermark(x.LogEnd())
	if got, want := x.LastStable(), max(1, x.LogStart()); got != want {
		x.t.Fatalf("got last stable offset %d, want %d", got, want)
	}
	if a := x.produce(idempotentID, false, 9); !a.Duplicate || a.First != 0 {
		x.t.Fatalf("the retry of offset 0 was not recognized: %+v", a)
	}
}

func (x *tiered) wantIntact() {
	x.t.Helper()
	end, _ := x.IntactEnd()
	if _, gap := x.Gap(); gap || x.Loss() != nil || end != (kafka.EpochOffset{Epoch: x.epochs.At(x.LogEnd() - 1), Offset: x.LogEnd()}) {
		x.t.Fatalf("log is not intact: gap %t, loss %+v, intact end %+v", gap, x.Loss(), end)
	}
}

// forBothShutdowns runs a test after a clean and after an unclean shutdown.
func forBothShutdowns(t *testing.T, name string, test func(t *testing.T, clean bool)) {
	t.Run(name+"/clean", func(t *testing.T) { test(t, true) })
	t.Run(name+"/unclean", func(t *testing.T) { test(t, false) })
}
