package storage

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"kvorum/broker/storage/internal/compaction"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
	"kvorum/protocol/batch"
)

// record is the test's model of a record.
type record struct {
	at       kafka.Offset
	key      string // "" means no key
	value    string // "" means a tombstone
	ms       int64
	batch    *int64 // delete horizon of its batch; negative if not set yet
	aborted  *bool  // outcome of its transaction; nil if not transactional
	producer kafka.ProducerID
}

// compacted pairs a log with an oracle, which is a slice of records that is compacted naively.
type compacted struct {
	l       *Log
	records []record
	open    map[kafka.ProducerID]*bool
	seq     map[kafka.ProducerID]int32
	cleaned kafka.Offset
	nowMs   int64
	io      int64 // CleanerOptions.IOMemory
	// throttle observes the progress of a compaction. It may be nil.
	throttle func()
}

func (c *compacted) append(t testing.TB, b *batch.Builder, id kafka.ProducerID, add []record) {
	t.Helper()
	if id >= 0 {
		b.SetProducer(id, 0, c.seq[id], c.open[id] != nil)
		c.seq[id] += int32(len(add))
	}
	for _, r := range add {
		var key, value []byte
		if r.key != "" {
			key = []byte(r.key)
		}
		if r.value != "" {
			value = []byte(r.value)
		}
		b.Add(r.ms, key, value, batch.Header{Key: "h", Value: []byte("v")})
	}
	a, err := c.l.AppendLeader(b.AppendTo(nil, 0, 0), 0, AppendOptions{NowMs: c.nowMs})
	if err != nil || a.Duplicate {
		t.Fatal(a, err)
	}
	horizon := int64(-1)
	for i, r := range add {
		r.at, r.batch, r.producer, r.aborted = a.First+kafka.Offset(i), &horizon, id, c.open[id]
		c.records = append(c.records, r)
	}
	c.l.SetHighWatermark(c.l.LogEnd())
}

func (c *compacted) end(t testing.TB, id kafka.ProducerID, commit bool) {
	t.Helper()
	if c.open[id] == nil {
		return
	}
	*c.open[id] = !commit
	delete(c.open, id)
	marker := batch.AppendEndTxn(nil, 0, 0, c.nowMs, batch.EndTxn{ProducerID: id, ProducerEpoch: 0, Commit: commit})
	if _, err := c.l.AppendLeader(marker, 0, AppendOptions{Origin: producer.Coordinator, NowMs: c.nowMs}); err != nil {
		t.Fatal(err)
	}
	c.l.SetHighWatermark(c.l.LogEnd())
}

// clean compacts both the log and the oracle.
func (c *compacted) clean(t testing.TB, memory int64) {
	t.Helper()
	r, err := c.l.DirtyRange(c.cleaned, c.nowMs)
	if err != nil {
		t.Fatal(err)
	}
	if r.DirtyBytes == 0 {
		return
	}
	round := &cleaning{
		l: c.l, nowMs: c.nowMs, r: r, o: CleanerOptions{KeyMemory: memory, IOMemory: c.io},
		throttle: func(context.Context, int) error {
			if c.throttle != nil {
				c.throttle()
			}
			return nil
		},
	}
	end, _, err := round.clean(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	if end <= r.First || end > r.End {
		t.Fatalf("cleaning range %+v ended at offset %d, outside the range", r, end)
	}
	last := map[string]kafka.Offset{}
	for _, x := range c.records {
		if x.at >= r.First && x.at < end && (x.aborted == nil || !*x.aborted) {
			last[x.key] = x.at
		}
	}
	had := map[*int64]int64{}
	for _, x := range c.records {
		had[x.batch] = *x.batch
	}
	var kept []record
	for _, x := range c.records {
		if x.at >= end && x.at >= r.End { // segments that were not cleaned
			kept = append(kept, x)
			continue
		}
		stays := x.at >= end
		if !stays && x.key != "" && (x.aborted == nil || !*x.aborted) {
			at, ok := last[x.key]
			stays = (!ok || x.at >= at) && (x.value != "" || had[x.batch] < 0 || c.nowMs < had[x.batch])
		}
		stays = stays && (x.aborted == nil || !*x.aborted)
		if !stays {
			continue
		}
		kept = append(kept, x)
		if x.value == "" && *x.batch < 0 {
			*x.batch = c.nowMs + c.l.Config().DeleteRetentionMs
		}
	}
	c.records, c.cleaned = kept, end
}

// stored returns the records and the batches of a log.
func stored(t testing.TB, l *Log) (records []record, batches []batch.View) {
	t.Helper()
	for v, err := range batch.All(storagetest.ReadAll(t, l, 1<<20)) {
		if err == nil {
			err = v.CheckCRC()
		}
		if err != nil {
			t.Fatal(err)
		}
		batches = append(batches, v)
		if v.Control() {
			continue
		}
		inflated, err := v.AppendInflated(nil, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		it := v.RecordsIn(inflated)
		largest := int64(-1)
		for it.Next() {
			r := it.Record()
			largest = max(largest, v.BaseTimestamp()+r.TimestampDelta)
			headers := 0
			for range r.Headers() {
				headers++
			}
			if headers != 1 {
				t.Fatalf("record at offset %d: got %d headers, want 1", it.Offset(), headers)
			}
			records = append(records, record{
				at: it.Offset(), key: string(r.Key), value: string(r.Value), ms: v.BaseTimestamp() + r.TimestampDelta, producer: v.ProducerID(),
			})
		}
		if it.Err() != nil || v.Count() > 0 && v.MaxTimestamp() != largest {
			t.Fatalf("batch at offset %d: largest record timestamp is %d, but the header has %d: %v", v.BaseOffset(), largest, v.MaxTimestamp(), it.Err())
		}
	}
	return records, batches
}

func describe(records []record) string {
	var b strings.Builder
	for _, r := range records {
		fmt.Fprintf(&b, "%d:%s=%s@%d/%d ", r.at, r.key, r.value, r.ms, r.producer)
	}
	return b.String()
}

func newCompacted(t testing.TB, fsys vfs.FS) *compacted {
	t.Helper()
	o := testOptions(t, fsys, "/log")
	o.Config.Compact, o.Config.Delete = true, false
	o.Config.DeleteRetentionMs, o.Config.IndexIntervalBytes = 1000, 64
	o.ProducerExpirationMs = 1 << 60
	return &compacted{
		l: mustOpen(t, o), open: map[kafka.ProducerID]*bool{}, seq: map[kafka.ProducerID]int32{}, cleaned: kafka.NoOffset, nowMs: testNow,
	}
}

// TestCompactionAgainstTheOracle runs random sequences of appends, compactions and restarts. The log must contain the same records as the oracle,
// with the same offsets, timestamps and producers.
func TestCompactionAgainstTheOracle(t *testing.T) {
	t.Parallel()
	codecs := []batch.Compression{{}, batch.Gzip.Default(), batch.Snappy.Default(), batch.LZ4.Default(), batch.Zstd.Default()}
	rapid.Check(t, func(rt *rapid.T) {
		c := newCompacted(t, pebblevfs.NewMem())
		c.io = rapid.SampledFrom([]int64{0, 1}).Draw(rt, "io memory")
		for range rapid.IntRange(1, 50).Draw(rt, "steps") {
			c.nowMs += rapid.SampledFrom([]int64{0, 1, 100, 500, 1000}).Draw(rt, "pause")
			switch rapid.IntRange(0, 10).Draw(rt, "kind") {
			case 0, 1:
				if err := c.l.Roll(c.nowMs); err != nil {
					rt.Fatal(err)
				}
			case 2:
				c.clean(t, int64(rapid.SampledFrom([]int{20 * compaction.SlotBytes, 1 << 20}).Draw(rt, "memory")))
			case 3:
				c.end(t, kafka.ProducerID(rapid.IntRange(2, 3).Draw(rt, "who")), rapid.Bool().Draw(rt, "commit"))
			case 4:
				c.reopen(t)
			case 5: // The steps hold about two batches.
				c.l.options.Disk = diskWith(t, func() int64 { return 600 })
				c.clean(t, 1<<20)
				c.l.options.Disk = nil
			default:
				id := kafka.ProducerID(rapid.IntRange(-1, 3).Draw(rt, "producer"))
				if id >= 2 && c.open[id] == nil {
					c.open[id] = new(bool)
				}
				c.append(t, batch.NewBuilder(rapid.SampledFrom(codecs).Draw(rt, "codec")), id, drawRecords(rt, c.nowMs))
			}
			got, batches := stored(t, c.l)
			if describe(got) != describe(c.records) {
				rt.Fatalf("got records\n%s\nwant\n%s", describe(got), describe(c.records))
			}
			checkSegments(rt, c.l, batches)
		}
		if err := c.l.Close(); err != nil {
			rt.Fatal(err)
		}
	})
}

func drawRecords(rt *rapid.T, nowMs int64) []record {
	var add []record
	for range rapid.IntRange(1, 4).Draw(rt, "count") {
		r := record{key: fmt.Sprint("k", rapid.IntRange(0, 5).Draw(rt, "key")), ms: nowMs - int64(rapid.IntRange(0, 50).Draw(rt, "age"))}
		if rapid.IntRange(0, 3).Draw(rt, "tombstone") > 0 {
			r.value = fmt.Sprint("v", rapid.IntRange(0, 1000).Draw(rt, "value"))
		}
		add = append(add, r)
	}
	return add
}

// reopen closes the log cleanly and opens it again.
func (c *compacted) reopen(t testing.TB) {
	t.Helper()
	hw, o := c.l.HighWatermark(), c.l.options
	o.Config, o.Clean = c.l.Config(), true
	if err := c.l.Close(); err != nil {
		t.Fatal(err)
	}
	c.l = mustOpen(t, o)
	c.l.SetHighWatermark(hw)
}

// checkSegments verifies that batch offsets increase, that every batch can be found through the index, and that the last batch of every producer
// still exists.
func checkSegments(t *rapid.T, l *Log, batches []batch.View) {
	at := kafka.Offset(-1)
	last := map[kafka.ProducerID]kafka.Offset{}
	for _, v := range batches {
		if v.BaseOffset() <= at {
			t.Fatalf("the batch at offset %d comes after offset %d", v.BaseOffset(), at)
		}
		at = v.LastOffset()
		if v.ProducerID() >= 0 && !v.Control() {
			last[v.ProducerID()] = v.LastOffset()
		}
		s, err := l.Read(v.LastOffset(), 1, l.LogEnd(), true)
		if err != nil || s.Base != v.BaseOffset() {
			t.Fatalf("read at offset %d: got the batch at %d, want %d: %v", v.LastOffset(), s.Base, v.BaseOffset(), err)
		}
		s.Release()
	}
	for _, e := range l.producers.All() {
		if b, ok := e.Last(); ok && last[e.ID] != b.LastOffset {
			t.Fatalf("last batch of producer %d at offset %d is missing; its last batch in the log ends at %d", e.ID, b.LastOffset, last[e.ID])
		}
	}
}

// TestMarkersExpireAfterDeleteRetention checks that the marker of a transaction without records remains for delete.retention.ms and is then removed.
func TestMarkersExpireAfterDeleteRetention(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	write := func(id kafka.ProducerID, key string) {
		if id >= 0 {
			c.open[id] = new(bool)
		}
		c.append(t, batch.NewBuilder(batch.Compression{}), id, []record{{key: key, value: "v", ms: c.nowMs}})
	}
	write(5, "a")
	c.end(t, 5, false)
	write(6, "a")
	c.end(t, 6, true)
	write(-1, "a")
	if err := c.l.Roll(c.nowMs); err != nil {
		t.Fatal(err)
	}
	markers := func() int {
		n := 0
		_, batches := stored(t, c.l)
		for _, v := range batches {
			if v.Control() && v.Count() > 0 {
				n++
			}
		}
		return n
	}
	recompact := func() { // Add a dirty record so that the cleaner runs.
		write(-1, "b")
		if err := c.l.Roll(c.nowMs); err != nil {
			t.Fatal(err)
		}
		c.clean(t, 1<<20)
	}
	c.clean(t, 1<<20)
	recompact() // The batches of active producers remain as empty batches.
	if n := markers(); n != 2 {
		t.Fatalf("got %d markers while the producers are active, want 2", n)
	}
	c.l.producers.Expire(math.MaxInt64)
	recompact() // This drops the empty batches.
	recompact() // This sets the delete horizon of the markers, which now have no batches.
	if n := markers(); n != 2 {
		t.Fatalf("got %d markers after the second round, want 2", n)
	}
	c.nowMs += 2000
	recompact()
	if n := markers(); n != 0 {
		t.Errorf("got %d markers after delete.retention.ms, want 0", n)
	}
	if list, err := c.l.AbortedTransactions(0, c.l.LogEnd()); err != nil || len(list) != 0 {
		t.Errorf("got aborted transactions %v, error %v; want none", list, err)
	}
}

func TestDirtyRange(t *testing.T) {
	c := newCompacted(t, pebblevfs.NewMem())
	config := c.l.Config()
	for i := range 4 {
		c.nowMs = testNow + int64(i)*1000
		c.append(t, batch.NewBuilder(batch.Compression{}), -1, []record{{key: "a", value: "v", ms: c.nowMs}})
		if err := c.l.Roll(c.nowMs); err != nil {
			t.Fatal(err)
		}
	}
	size := c.l.Size() / 4
	for name, x := range map[string]struct {
		change  func(*LogConfig)
		hw      kafka.Offset
		cleaned kafka.Offset
		want    DirtyRange
		due     bool
	}{
		"all":                          {nil, 4, -1, DirtyRange{End: 4, DirtyBytes: 4 * size}, true},
		"half dirty, at the threshold": {nil, 4, 2, DirtyRange{First: 2, End: 4, CleanBytes: 2 * size, DirtyBytes: 2 * size}, false},
		"half dirty, above the threshold": {func(c *LogConfig) { c.MinCleanableDirtyRatio = 0.4 }, 4, 2,
			DirtyRange{First: 2, End: 4, CleanBytes: 2 * size, DirtyBytes: 2 * size}, true},
		"nothing is committed":         {nil, 0, -1, DirtyRange{}, false},
		"partly committed":             {nil, 3, -1, DirtyRange{End: 3, DirtyBytes: 3 * size}, true},
		"within min.compaction.lag.ms": {func(c *LogConfig) { c.MinCompactionLagMs = 1500 }, 4, -1, DirtyRange{End: 2, DirtyBytes: 2 * size}, true},
		"past max.compaction.lag.ms": {func(c *LogConfig) { c.MaxCompactionLagMs = 500 }, 4, 2,
			DirtyRange{First: 2, End: 4, CleanBytes: 2 * size, DirtyBytes: 2 * size, overdue: true}, true},
		"past max.compaction.lag.ms but clean": {func(c *LogConfig) { c.MaxCompactionLagMs = 500 }, 4, 4, DirtyRange{First: 4, End: 4, CleanBytes: 4 * size}, false},
		"checkpoint beyond the log end":        {nil, 4, 99, DirtyRange{End: 4, DirtyBytes: 4 * size}, true},
	} {
		t.Run(name, func(t *testing.T) {
			changed := config
			if x.change != nil {
				x.change(&changed)
			}
			c.l.SetConfig(changed)
			c.l.SetHighWatermark(x.hw)
			r, err := c.l.DirtyRange(x.cleaned, c.nowMs)
			if err != nil || r != x.want || r.Due(changed) != x.due {
				t.Errorf("got %+v due %v, %v; want %+v", r, r.Due(changed), err, x.want)
			}
		})
	}
}

// TestCompactionSurvivesACrash crashes a compaction at every rename and removal. The recovered log must have the last value of every key, and either
// all original offsets or the subset that compaction leaves.
func TestCompactionSurvivesACrash(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	disk := vfstest.NewCrashing(mem)
	if err := mem.MkdirAll("/log", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := vfs.SyncDir(mem, "/"); err != nil {
		t.Fatal(err)
	}
	c := newCompacted(t, disk)
	want := map[string]string{}
	for i := range 40 {
		r := record{key: fmt.Sprint("k", i%7), value: fmt.Sprint("v", i), ms: c.nowMs}
		want[r.key] = r.value
		c.append(t, batch.NewBuilder(batch.Compression{}), -1, []record{r})
		if i%10 == 9 {
			if err := c.l.Roll(c.nowMs); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := c.l.Flush(); err != nil {
		t.Fatal(err)
	}
	disk.Images, disk.At = nil, nil
	before := c.l.LogEnd()
	c.clean(t, 1<<20)
	disk.TakeImages("the end")
	if len(disk.Images) < 12 {
		t.Fatalf("got %d crash images, want at least 12", len(disk.Images))
	}
	for i, image := range disk.Images {
		o := c.l.options
		o.Files, o.Clean, o.RecoveryPoint = NewFiles(image, 8), false, before
		l, err := Open(o)
		if err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
		records, _ := stored(t, l)
		got := map[string]string{}
		for _, r := range records {
			got[r.key] = r.value
		}
		if !maps.Equal(got, want) || l.LogEnd() != before {
			t.Fatalf("%s: end %d, %v", disk.At[i], l.LogEnd(), got)
		}
		wantNoFalseAlarm(t, disk.At[i], l)
		if !sort.SliceIsSorted(records, func(a, b int) bool { return records[a].at < records[b].at }) {
			t.Fatalf("%s: %s", disk.At[i], describe(records))
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		names := storagetest.ListAll(t, image, "/log")
		if slices.ContainsFunc(names, func(n string) bool {
			return strings.HasSuffix(n, logfile.Cleaned) || strings.HasSuffix(n, logfile.Swap) || strings.HasSuffix(n, logfile.Deleted)
		}) {
			t.Fatalf("%s: temporary files remain in %v", disk.At[i], names)
		}
	}
}

func plainBuilder() *batch.Builder { return batch.NewBuilder(batch.Compression{}) }
