package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// crashSim takes crash images of a disk before every write operation, and tracks what a log that is recovered from such an image must contain.
type crashSim struct {
	t   *testing.T
	mem *pebblevfs.MemFS
	o   Options
	l   *Log

	batches []batch.View // current batches of the log, in order
	coming  []batch.View // batches of an append that is in progress
	before  []batch.View // batches of the log before a truncation that is in progress
	start   kafka.Offset
	flushed kafka.Offset
	point   kafka.Offset // checkpointed recovery point

	images, lossy int
	busy          bool
	// crashed and recovered make further checks on each image, before and after its recovery. They may be nil.
	crashed   func(name string, image vfs.FS)
	recovered func(name string, l *Log)
}

const crashDir = "/data/orders-3"

func newCrashSim(t *testing.T) *crashSim {
	x := &crashSim{t: t, mem: pebblevfs.NewCrashableMem()}
	if err := x.mem.MkdirAll(crashDir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"/", "/data", crashDir} {
		if err := vfs.SyncDir(x.mem, dir); err != nil {
			t.Fatal(err)
		}
	}
	watched := errorfs.Wrap(x.mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose && !x.busy {
			x.crash(op)
		}
		return nil
	}))
	x.o = Options{
		Partition: kafka.TopicPartition{Topic: "orders", Partition: 3}, Dir: crashDir,
		Files: NewFiles(watched, 4), Config: defaultConfig(), ProducerExpirationMs: 86_400_000, NowMs: testNow,
		Owner: &testOwner{lower: func(to kafka.Offset) error { x.point = to; return nil }},
	}
	x.o.Config.SegmentBytes = 20_000
	x.o.Config.IndexIntervalBytes = 1000
	return x
}

// crash checks the crash images of the current state. They simulate a power loss that preserves none, some or all of the unsynced data, each with the
// current recovery point and with none.
func (x *crashSim) crash(op errorfs.Op) {
	x.busy = true
	defer func() { x.busy = false }()
	for _, percent := range []int{0, 30, 70, 100} {
		for _, point := range []kafka.Offset{x.point, 0} {
			x.images++
			name := fmt.Sprintf("image %d before %v of %s, %d%%, recovery point %d", x.images, op.Kind, op.Path, percent, point)
			rng := rand.New(rand.NewPCG(uint64(x.images), 1))
			image := x.mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
			x.check(name, image, point, percent == 100)
		}
	}
}

// check recovers the log from an image. It must contain every flushed batch and a prefix of the others. If only the process crashed, it must contain
// every appended batch.
func (x *crashSim) check(name string, image *pebblevfs.MemFS, point kafka.Offset, processOnly bool) {
	t := x.t
	o := x.o
	o.Files, o.RecoveryPoint, o.LogStart = NewFiles(image, 4), point, x.start
	ownerOf(&o).lower = nil
	if x.crashed != nil {
		x.crashed(name, image)
	}
	l, err := Open(o)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	wantNoFalseAlarm(t, name, l)
	if x.recovered != nil {
		x.recovered(name, l)
	}
	var data []byte
	if l.LogEnd() > l.LogStart() {
		data = storagetest.ReadAll(t, l, 8000)
	}
	end := x.prefix(name, data, l)
	if end < x.flushed || (processOnly && x.before == nil && end < x.end()) {
		t.Fatalf("%s: got log end offset %d; flushed up to %d, appended up to %d", name, end, x.flushed, x.end())
	}
	if end < x.end() {
		x.lossy++
	}
	again := appendN(t, l, 2, 3, 500, 9)
	if err := l.Close(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	o.Clean, o.RecoveryPoint = true, 0
	o.Files = NewFiles(image, 4)
	if l, err = Open(o); err != nil {
		t.Fatalf("%s: reopen: %v", name, err)
	}
	if got := storagetest.ReadAll(t, l, 8000); !bytes.Equal(got, append(data, again...)) {
		t.Fatalf("%s: got %d bytes after the next shutdown, want %d", name, len(got), len(data)+len(again))
	}
	if err := l.Close(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

func (x *crashSim) end() kafka.Offset {
	if n := len(x.batches); n > 0 {
		return x.batches[n-1].EndOffset()
	}
	return 0
}

// prefix verifies that the recovered bytes are a prefix of one of the histories that may be on disk.
func (x *crashSim) prefix(name string, data []byte, l *Log) kafka.Offset {
	histories := [][]batch.View{append(x.batches[:len(x.batches):len(x.batches)], x.coming...), x.before}
	for _, h := range histories {
		var all []byte
		for _, v := range h {
			if v.LastOffset() >= l.LogStart() {
				all = append(all, v...)
			}
		}
		if bytes.HasPrefix(all, data) {
			return l.LogEnd()
		}
	}
	x.t.Fatalf("%s: recovered range %d to %d is not a prefix of the log that ends at %d", name, l.LogStart(), l.LogEnd(), x.end())
	return 0
}

func (x *crashSim) open(clean bool) {
	x.o.Clean, x.o.RecoveryPoint, x.o.LogStart = clean, x.point, x.start
	l, err := Open(x.o)
	if err != nil {
		x.t.Fatal(err)
	}
	x.l = l
	l.SetHighWatermark(l.LogEnd())
}

func views(data []byte) (all []batch.View) {
	for v, err := range batch.All(bytes.Clone(data)) {
		if err != nil {
			panic(err)
		}
		all = append(all, v)
	}
	return all
}

func (x *crashSim) append(data []byte, origin producer.Origin) {
	restamped := views(data)
	next := x.l.LogEnd()
	for _, v := range restamped {
		batch.Restamp(v, next, 4)
		next = v.EndOffset()
	}
	x.coming = restamped
	if _, err := x.l.AppendLeader(data, 4, AppendOptions{Origin: origin, NowMs: testNow}); err != nil {
		x.t.Fatal(err)
	}
	x.batches, x.coming = append(x.batches, restamped...), nil
	x.l.SetHighWatermark(next)
}

func (x *crashSim) produce(id kafka.ProducerID, sequence int32, transactional bool, size int) {
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(id, 0, sequence, transactional)
	b.Add(testNow+int64(sequence), []byte("key"), bytes.Repeat([]byte{byte(sequence)}, size))
	x.append(b.AppendTo(nil, 0, 0), producer.Client)
}

func (x *crashSim) flush() {
	end := x.l.LogEnd()
	if err := x.l.Flush(); err != nil {
		x.t.Fatal(err)
	}
	x.flushed, x.point = end, end
}

func (x *crashSim) truncate(to kafka.Offset) {
	x.before = x.batches
	for i, v := range x.batches {
		if v.LastOffset() >= to {
			x.batches = x.batches[:i:i]
			break
		}
	}
	x.flushed = min(x.flushed, to)
	if err := x.l.TruncateTo(to); err != nil {
		x.t.Fatal(err)
	}
	x.before = nil
}

// TestCrashImages runs a log through its life cycle and recovers it from every image that a crash could leave.
func TestCrashImages(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	x := newCrashSim(t)
	x.open(false)
	for i := range int32(6) {
		x.produce(7, i, false, 1500)
	}
	x.flush()
	x.produce(8, 0, true, 3000)
	x.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 8}), producer.Coordinator)
	for i := range int32(12) { // This rolls twice.
		x.produce(9, i, false, 3500)
	}
	x.flush()
	for i := range int32(8) {
		x.produce(10, i, false, 4000)
	}
	x.truncate(24)
	for i := range int32(3) {
		x.produce(11, i, false, 4000)
	}
	x.truncate(9)
	x.produce(12, 0, false, 9000)
	x.flush()
	if err := x.l.Close(); err != nil {
		t.Fatal(err)
	}
	x.open(true)
	x.produce(12, 1, false, 9000)
	x.open(false) // Simulate a kill.
	x.produce(12, 2, false, 100)
	if x.images < 400 || x.lossy < 20 {
		t.Fatalf("only %d images, of which %d lost records", x.images, x.lossy)
	}
	t.Logf("%d images, of which %d lost unflushed records", x.images, x.lossy)
}
