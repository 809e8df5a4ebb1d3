package storage

import (
	"bytes"
	"fmt"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// oracle is the simplest possible model of a Log, implemented as a slice of batches.
type oracle struct {
	batches    []batch.View
	start, end kafka.Offset
	high       kafka.Offset
	flushed    kafka.Offset
}

func (m *oracle) add(data []byte) {
	for v, err := range batch.All(bytes.Clone(data)) {
		if err != nil {
			panic(err)
		}
		m.batches = append(m.batches, v)
		m.end = v.EndOffset()
	}
}

// from returns the batch that contains an offset and all later batches.
func (m *oracle) from(at kafka.Offset) []batch.View {
	for i, v := range m.batches {
		if v.LastOffset() >= at {
			return m.batches[i:]
		}
	}
	return nil
}

// truncate removes the batches that end at or after offset to. end is the log end offset that the real log chose, which must lie between the last
// remaining batch and to.
func (m *oracle) truncate(to, end kafka.Offset) {
	minimum := kafka.Offset(0)
	for i, v := range m.batches {
		if v.LastOffset() >= to {
			m.batches = m.batches[:i:i]
			break
		}
		minimum = v.EndOffset()
	}
	if end < minimum || end > to {
		panic(fmt.Sprintf("truncate to %d: got log end offset %d, want %d to %d", to, end, minimum, to))
	}
	m.end = end
	m.start, m.high, m.flushed = min(m.start, m.end), min(m.high, m.end), min(m.flushed, m.end)
}

// find returns the first record at or after the log start offset whose timestamp is at least ms.
func (m *oracle) find(ms int64) (kafka.Offset, int64) {
	for _, v := range m.batches {
		it := v.Records()
		for it.Next() {
			if t := v.BaseTimestamp() + it.Record().TimestampDelta; t >= ms && it.Offset() >= m.start {
				return it.Offset(), t
			}
		}
	}
	return kafka.NoOffset, -1
}

// machine applies the same random steps to a log and its oracle.
type machine struct {
	t *rapid.T
	o Options
	l *Log
	m oracle

	nowMs     int64
	sequences map[kafka.ProducerID]int32
	last      []byte // the last idempotent append, as it was sent
	lastFirst kafka.Offset
}

func (x *machine) open(clean bool) {
	x.o.Clean, x.o.NowMs = clean, x.nowMs
	x.o.LogStart, x.o.RecoveryPoint = x.m.start, x.m.flushed
	x.o.Files = NewFiles(x.o.Files.FS(), 3)
	l, err := Open(x.o)
	if err != nil {
		x.t.Fatal(err)
	}
	x.l = l
	l.SetHighWatermark(x.m.high)
}

func (x *machine) batch(id kafka.ProducerID) []byte {
	b := batch.NewBuilder(batch.Compression{})
	n := rapid.IntRange(1, 6).Draw(x.t, "records")
	if id >= 0 {
		b.SetProducer(id, 0, x.sequences[id], false)
	}
	for range n {
		x.nowMs += int64(rapid.IntRange(-3, 10).Draw(x.t, "ms"))
		b.Add(x.nowMs, []byte("k"), make([]byte, rapid.IntRange(0, 300).Draw(x.t, "bytes")))
	}
	return b.AppendTo(nil, 0, 0)
}

// epoch returns the lowest valid epoch for the next records. Epochs never decrease, even if the log has forgotten the epoch of its last records. That
// happens after a truncation at the log end offset when all records have been deleted.
func (x *machine) epoch() kafka.LeaderEpoch {
	epoch := max(x.l.epochs.Latest(), 0)
	for _, v := range x.m.batches {
		epoch = max(epoch, v.Epoch())
	}
	return epoch
}

func (x *machine) Append(t *rapid.T) {
	id := kafka.ProducerID(rapid.IntRange(-1, 3).Draw(t, "producer"))
	data := x.batch(id)
	sent := bytes.Clone(data)
	epoch := x.epoch() + kafka.LeaderEpoch(rapid.IntRange(0, 1).Draw(t, "epoch"))
	a, err := x.l.AppendLeader(data, epoch, AppendOptions{NowMs: x.nowMs})
	if err != nil || a.First != x.m.end {
		t.Fatalf("append at %d: %+v, %v", x.m.end, a, err)
	}
	x.m.add(data)
	if id >= 0 {
		x.sequences[id] += int32(a.Last-a.First) + 1
		x.last, x.lastFirst = sent, a.First
	}
	if x.m.end != a.Last+1 {
		t.Fatalf("appended to %d, want %d", a.Last, x.m.end-1)
	}
}

func (x *machine) AppendAgain(t *rapid.T) {
	if x.last == nil {
		t.Skip()
	}
	a, err := x.l.AppendLeader(bytes.Clone(x.last), x.epoch(), AppendOptions{NowMs: x.nowMs})
	if err != nil || !a.Duplicate || a.First != x.lastFirst {
		t.Fatalf("retry of the batch at %d: got %+v, %v; want a duplicate", x.lastFirst, a, err)
	}
}

func (x *machine) Follow(t *rapid.T) {
	data := x.batch(-1)
	v, _, _ := batch.Next(data)
	gap := kafka.Offset(0)
	if x.o.Config.Compact { // Only compaction leaves gaps.
		gap = kafka.Offset(rapid.IntRange(0, 20).Draw(t, "gap"))
	}
	batch.Restamp(v, x.m.end+gap, x.epoch())
	if _, err := x.l.AppendFollower(data, x.nowMs); err != nil {
		t.Fatal(err)
	}
	x.m.add(data)
}

func (x *machine) Read(t *rapid.T) {
	from := kafka.Offset(rapid.Int64Range(int64(x.m.start)-2, int64(x.m.end)+2).Draw(t, "from"))
	upTo := kafka.Offset(rapid.Int64Range(int64(x.m.start), int64(x.m.end)).Draw(t, "upTo"))
	maxBytes := rapid.IntRange(0, 3000).Draw(t, "maxBytes")
	minOne := rapid.Bool().Draw(t, "minOne")
	s, err := x.l.Read(from, maxBytes, upTo, minOne)
	defer s.Release()
	if from < x.m.start || from > x.m.end {
		if errcode.CodeOf(err) != errcode.OffsetOutOfRange {
			t.Fatalf("read at %d of %d to %d: %v", from, x.m.start, x.m.end, err)
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	x.compare(got, x.m.from(from), from, upTo, maxBytes, minOne)
}

// compare verifies that got is a prefix of the expected batches, respects the read limits, and is empty only if no batch qualifies.
func (x *machine) compare(got []byte, expected []batch.View, from, upTo kafka.Offset, maxBytes int, minOne bool) {
	first := len(expected) > 0 && expected[0].BaseOffset() < upTo && from < upTo && (minOne || expected[0].Size() <= maxBytes)
	if first != (len(got) > 0) {
		x.t.Fatalf("read %d bytes at %d up to %d", len(got), from, upTo)
	}
	if len(got) > maxBytes && (!minOne || len(got) != expected[0].Size()) {
		x.t.Fatalf("read %d bytes, limit is %d", len(got), maxBytes)
	}
	for i := 0; len(got) > 0; i++ {
		if i == len(expected) || !bytes.HasPrefix(got, expected[i]) || expected[i].BaseOffset() >= upTo {
			x.t.Fatalf("read from %d up to %d: batch %d does not match", from, upTo, i)
		}
		got = got[len(expected[i]):]
	}
}

func (x *machine) Truncate(t *rapid.T) {
	to := kafka.Offset(rapid.Int64Range(int64(x.m.start), int64(x.m.end)+1).Draw(t, "to"))
	if err := x.l.TruncateTo(to); err != nil {
		t.Fatal(err, x.l.Err())
	}
	if to >= x.m.end {
		return
	}
	x.last = nil
	x.m.truncate(to, x.l.LogEnd())
	x.sequences = x.stillKnown()
}

// known derives each producer's next sequence number from the batches.
func (x *machine) known() map[kafka.ProducerID]int32 {
	known := map[kafka.ProducerID]int32{}
	for _, v := range x.m.batches {
		if v.ProducerID() >= 0 {
			known[v.ProducerID()] = v.BaseSequence() + v.Count()
		}
	}
	return known
}

func (x *machine) TruncateFully(t *rapid.T) {
	at := x.m.end + kafka.Offset(rapid.IntRange(0, 50).Draw(t, "ahead"))
	if err := x.l.TruncateFullyAndStartAt(at); err != nil {
		t.Fatal(err)
	}
	x.m = oracle{start: at, end: at, high: at, flushed: min(x.m.flushed, at)}
	x.sequences, x.last = map[kafka.ProducerID]int32{}, nil
}

func (x *machine) Roll(t *rapid.T) {
	if err := x.l.Roll(x.nowMs); err != nil {
		t.Fatal(err)
	}
}

func (x *machine) Flush(t *rapid.T) {
	if err := x.l.Flush(); err != nil {
		t.Fatal(err)
	}
	x.m.flushed = x.m.end
}

func (x *machine) HighWatermark(t *rapid.T) {
	hw := kafka.Offset(rapid.Int64Range(int64(x.m.high), int64(x.m.end)).Draw(t, "hw"))
	x.m.high = x.l.SetHighWatermark(hw)
	if x.m.high != hw {
		t.Fatalf("got high watermark %d, want %d", x.m.high, hw)
	}
}

func (x *machine) DeleteRecords(t *rapid.T) {
	to := kafka.Offset(rapid.Int64Range(0, int64(x.m.high)).Draw(t, "to"))
	start, err := x.l.deletions.DeleteRecordsTo(to)
	x.m.start = max(x.m.start, to)
	if err != nil || start != x.m.start {
		t.Fatalf("start %d, want %d: %v", start, x.m.start, err)
	}
}

func (x *machine) RemoveSegments(t *rapid.T) {
	if err := removeOld(x.l); err != nil {
		t.Fatal(err)
	}
	first := (*x.l.segments.Load())[0].base
	for len(x.m.batches) > 0 && x.m.batches[0].LastOffset() < first {
		x.m.batches = x.m.batches[1:]
	}
	x.sequences = x.stillKnown()
}

// stillKnown returns the next sequence number of each producer in the log's state, and verifies that the state covers every producer that has
// batches. Removing segments does not remove producers, but recovery starts from the remaining data.
func (x *machine) stillKnown() map[kafka.ProducerID]int32 {
	still := map[kafka.ProducerID]int32{}
	for _, e := range x.l.producers.All() {
		still[e.ID] = producer.Increment(e.LastSequence(), 1)
	}
	for id, next := range x.known() {
		if still[id] != next {
			x.t.Fatalf("producer %d: got next sequence number %d, want %d", id, still[id], next)
		}
	}
	return still
}

func (x *machine) Find(t *rapid.T) {
	ms := x.nowMs - int64(rapid.IntRange(-5, 300).Draw(t, "ago"))
	at, timestamp := x.m.find(ms)
	got, err := x.l.OffsetForTimestamp(ms)
	if err != nil || got.Offset != at || got.TimestampMs != timestamp {
		t.Fatalf("timestamp %d: %+v, %v; want offset %d, timestamp %d", ms, got, err, at, timestamp)
	}
}

func (x *machine) CloseAndOpen(t *rapid.T) {
	if err := x.l.Close(); err != nil {
		t.Fatal(err)
	}
	if n := x.l.dir.files.Open(); n != 0 {
		t.Fatalf("%d files are open after Close", n)
	}
	x.m.flushed = x.m.end
	x.open(true)
	x.sequences = x.stillKnown()
}

// Kill simulates a process crash, after which all written data still exists.
func (x *machine) Kill(*rapid.T) {
	x.open(false)
	x.sequences = x.stillKnown()
	if x.last != nil {
		if _, ok := x.sequences[producerOf(x.last)]; !ok {
			x.last = nil // Its batch was in a deleted segment.
		}
	}
}

func producerOf(data []byte) kafka.ProducerID {
	v, _, _ := batch.Next(data)
	return v.ProducerID()
}

// Check runs after every step.
func (x *machine) Check(t *rapid.T) {
	l := x.l
	if l.LogStart() != x.m.start || l.LogEnd() != x.m.end || l.HighWatermark() != x.m.high {
		t.Fatalf("start %d end %d high %d, want %d %d %d", l.LogStart(), l.LogEnd(), l.HighWatermark(), x.m.start, x.m.end, x.m.high)
	}
	var size int64
	for _, v := range x.m.batches {
		size += int64(v.Size())
		if at := max(v.BaseOffset(), x.m.start); at <= v.LastOffset() && l.epochs.At(at) != v.Epoch() {
			t.Fatalf("offset %d: got epoch %d, want %d", at, l.epochs.At(at), v.Epoch())
		}
	}
	if l.Size() != size {
		t.Fatalf("%d bytes, want %d", l.Size(), size)
	}
}

func TestAgainstOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fsys := pebblevfs.NewMem()
		runMachine(t, fsys, "/orders-3")
	})
}

func TestAgainstOracleOnDisk(t *testing.T) {
	t.Parallel()
	dir, run := t.TempDir(), 0
	rapid.Check(t, func(t *rapid.T) {
		run++
		runMachine(t, vfs.Default, fmt.Sprintf("%s/%d", dir, run))
	})
}

func runMachine(t *rapid.T, fsys vfs.FS, dir string) {
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	o := Options{
		Partition: kafka.TopicPartition{Topic: "orders", Partition: 3}, Dir: dir, Files: NewFiles(fsys, 3),
		Config: defaultConfig(), ProducerExpirationMs: 86_400_000, NowMs: testNow,
	}
	o.Config.SegmentBytes = int64(rapid.IntRange(2500, 10_000).Draw(t, "segment.bytes"))
	o.Config.Compact = rapid.Bool().Draw(t, "compact")
	o.Config.IndexIntervalBytes = int64(rapid.IntRange(0, 1000).Draw(t, "index.interval.bytes"))
	x := &machine{t: t, o: o, nowMs: testNow, sequences: map[kafka.ProducerID]int32{}}
	x.open(false)
	t.Repeat(rapid.StateMachineActions(x))
	if err := x.l.Close(); err != nil {
		t.Fatal(err)
	}
}
