package catalog

import (
	"encoding/binary"
	"hash/crc32"
	"log/slog"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/metadata"
	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// offline returns catalogs that have shards but do not run.
func offline(t testing.TB, dir string, partitions int32) *Catalogs {
	c := New(Config{
		Images: metadata.NewVisible(), AcceptIncomplete: func() bool { return false }, FS: vfs.Default, Dir: dir, MaxBytes: 2 << 30,
		Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(c.ends.Close)
	t.Cleanup(c.writes.Close)
	shards := c.newShards(kafka.TopicID{9}, partitions)
	for _, s := range shards {
		s.loaded = true
	}
	c.shards.Store(&shards)
	return c
}

// lifeCycle returns the records that take segment n of a partition to the given state.
func lifeCycle(p core.Partition, n int, to core.State) []core.Record {
	s := core.Segment{Start: kafka.Offset(10 * n), Last: kafka.Offset(10*n + 9)}
	s.Epochs = []kafka.EpochStart{{Epoch: kafka.LeaderEpoch(n / 100), Start: s.Start}}
	binary.BigEndian.PutUint64(s.ID[:], uint64(n))
	records := []core.Record{{Partition: p, Segment: s}}
	for state := core.CopyFinished; state <= to; state++ {
		records = append(records, core.Record{Type: core.SegmentUpdated, Partition: p, Segment: core.Segment{ID: s.ID, State: state}})
	}
	return records
}

func applyAll(c *Catalogs, records []core.Record) {
	for _, r := range records {
		s := c.shardOf(r.Partition)
		s.apply(r)
		s.next++
	}
}

func TestBatches(t *testing.T) {
	value := lifeCycle(core.Partition{}, 0, core.CopyStarted)[0].Append(nil)
	build := func(codec batch.Codec, base kafka.Offset, transactional bool, value []byte) []byte {
		b := batch.NewBuilder(codec.Default())
		b.SetProducer(1, 0, 0, transactional)
		b.Add(0, nil, value)
		return b.AppendTo(nil, base, 0)
	}
	plain := build(batch.None, 0, false, value)
	flipped := slices.Clone(plain)
	flipped[len(flipped)-2]++
	compacted := slices.Clone(plain)
	compacted[26]++ // lastOffsetDelta
	binary.BigEndian.PutUint32(compacted[17:], crc32.Checksum(compacted[21:], castagnoli))
	for name, test := range map[string]struct {
		records    []byte
		next       kafka.Offset
		segments   int
		incomplete string
		fails      bool
	}{
		"compressed":          {records: build(batch.Zstd, 0, false, value), next: 1, segments: 1},
		"aborted transaction": {records: batch.AppendEndTxn(build(batch.None, 0, true, value), 1, 0, 0, batch.EndTxn{ProducerID: 1}), next: 2, segments: 1},
		"partial last batch":  {records: slices.Concat(plain, plain[:30]), next: 1, segments: 1},
		"wrong checksum":      {records: flipped, fails: true},
		"gap":                 {records: build(batch.None, 3, false, value), next: 4, segments: 1, incomplete: "offsets 0 to 2"},
		"compacted":           {records: compacted, next: 2, segments: 1, incomplete: "compaction"},
		"too large":           {records: build(batch.LZ4, 0, false, make([]byte, maxInflatedBytes)), next: 1, incomplete: "exceeds the limit"},
	} {
		c := offline(t, "", 1)
		s := c.allShards()[0]
		err, reason := c.applyFetched(s, test.records), s.lost+s.skipped
		if n := s.catalogOf(core.Partition{}).catalog.Len(); (err != nil) != test.fails || s.next != test.next || n != test.segments ||
			!strings.Contains(reason, test.incomplete) || (reason == "") != (test.incomplete == "") {
			t.Errorf("%s: got error %v, offset %d, %d segments, incomplete %q", name, err, s.next, n, reason)
		}
	}
}

func TestForgetsDeletedTopicsWithoutSegments(t *testing.T) {
	c := offline(t, t.TempDir(), 1)
	existing, deleted, undeleted := core.Partition{TopicID: kafka.TopicID{1}}, core.Partition{TopicID: kafka.TopicID{2}}, core.Partition{TopicID: kafka.TopicID{3}}
	applyAll(c, slices.Concat(lifeCycle(existing, 0, core.DeleteFinished), lifeCycle(deleted, 0, core.DeleteFinished)))
	applyAll(c, lifeCycle(undeleted, 0, core.DeleteStarted))
	s := c.allShards()[0]
	if c.checkpoint(true); len(s.catalogs) != 3 {
		t.Fatalf("%d catalogs are left before the first image, want 3", len(s.catalogs))
	}
	im, err := image.Fold(image.Empty(), 0, 0, 0, []record.Message{{Record: &record.TopicRecord{Name: "a", TopicID: existing.TopicID}}})
	if err != nil {
		t.Fatal(err)
	}
	c.cfg.Images.(*metadata.Visible).Publish(im)
	c.checkpoint(true)
	restarted := offline(t, c.cfg.Dir, 0)
	restarted.loadCheckpoints()
	if got := restarted.allShards()[0].catalogs; len(got) != 2 || got[deleted] != nil || restarted.totals.bytes.Load() != c.totals.bytes.Load() {
		t.Errorf("got catalogs %v in %d bytes, want 2 in %d bytes", got, restarted.totals.bytes.Load(), c.totals.bytes.Load())
	}
}

// If the checkpoint stayed before an accepted record, a crash would make the catalog incomplete again after the operator has removed the config.
func TestAcceptanceMakesCheckpointDue(t *testing.T) {
	c := offline(t, t.TempDir(), 1)
	for n := range 1000 {
		applyAll(c, lifeCycle(core.Partition{}, n, core.CopyFinished))
	}
	c.checkpoint(true)
	c.cfg.AcceptIncomplete = func() bool { return true }
	s := c.allShards()[0]
	if err := c.applyFetched(s, batch.AppendData(nil, s.next, 0, 0, [][]byte{[]byte("garbage")})); err != nil {
		t.Fatal(err)
	}
	c.checkpoint(false)
	restarted := offline(t, c.cfg.Dir, 0)
	restarted.loadCheckpoints()
	if got := restarted.allShards()[0].next; got != s.next {
		t.Errorf("the checkpoint is at offset %d, want %d", got, s.next)
	}
}

// A crash can leave the files of two incarnations of the topic.
func TestCheckpointsOfTwoTopics(t *testing.T) {
	c := offline(t, t.TempDir(), 2)
	for i := range 10 {
		applyAll(c, lifeCycle(core.Partition{TopicID: kafka.TopicID{byte(i)}}, 0, core.CopyFinished))
	}
	c.allShards()[1].topicID[0]++
	c.checkpoint(true)
	restarted := offline(t, c.cfg.Dir, 0)
	restarted.loadCheckpoints()
	for i, s := range restarted.allShards() {
		if s.incomplete() == nil || len(s.catalogs) != len(c.allShards()[i].catalogs) {
			t.Errorf("shard %d has %d catalogs and is incomplete: %v", i, len(s.catalogs), s.incomplete())
		}
	}
}

func TestDefaultMinISR(t *testing.T) {
	for settings, want := range map[TopicSettings]string{
		{ReplicationFactor: 1}: "1", {ReplicationFactor: 2}: "1", {ReplicationFactor: 3}: "2", {ReplicationFactor: 5}: "2", {ReplicationFactor: 2, MinISR: 2}: "2",
	} {
		configs := map[string]string{}
		for _, c := range settings.request().Configs {
			configs[c.Name] = *c.Value
		}
		if got := configs["min.insync.replicas"]; got != want {
			t.Errorf("%+v: min.insync.replicas is %q, want %s", settings, got, want)
		}
	}
}

// FuzzDecodeCheckpoint adds the checksum itself, so that mutations reach the decoder.
func FuzzDecodeCheckpoint(f *testing.F) {
	c := offline(f, "", 1)
	for state := range core.DeleteFinished + 1 {
		applyAll(c, lifeCycle(core.Partition{TopicID: kafka.TopicID{byte(state % 2)}}, int(state), state))
	}
	seed := c.allShards()[0].appendCheckpoint(nil)
	f.Add(seed[:len(seed)-crc32.Size])
	f.Fuzz(func(t *testing.T, data []byte) {
		sums := &totals{maxBytes: 2 << 30}
		got, err := decodeCheckpoint(binary.BigEndian.AppendUint32(slices.Clone(data), crc32.Checksum(data, castagnoli)), 0, sums)
		if err != nil {
			if sums.bytes.Load() != 0 {
				t.Fatal("an invalid checkpoint counts toward the size limit")
			}
			return
		}
		again, err := decodeCheckpoint(got.appendCheckpoint(nil), 0, new(totals))
		if err != nil || again.source != got.source || again.next != got.next || again.totals.bytes.Load() != sums.bytes.Load() {
			t.Fatalf("%+v became %+v (%v)", got, again, err)
		}
		for p, v := range got.catalogs {
			for _, s := range slices.Collect(v.catalog.All()) {
				if other, _ := again.catalogs[p].catalog.Segment(s.ID); !reflect.DeepEqual(s, other) {
					t.Fatalf("%+v became %+v", s, other)
				}
				for state := s.State + 1; state <= core.DeleteFinished; state++ {
					got.apply(core.Record{Type: core.SegmentUpdated, Partition: p, Segment: core.Segment{ID: s.ID, State: state}})
				}
			}
			if v.catalog.Len() > 0 {
				t.Fatalf("%d segments cannot be deleted", v.catalog.Len())
			}
		}
	})
}

// BenchmarkRestart loads the checkpoints of 1,000,000 segments in 1,000 partitions. It reports the memory that the catalogs retain, and all memory that
// the load allocates, which bounds its peak.
func BenchmarkRestart(b *testing.B) {
	const partitions, segments = 1000, 1000
	dir := b.TempDir()
	c := offline(b, dir, 50)
	for i := range partitions * segments {
		p := core.Partition{TopicPartition: kafka.TopicPartition{Topic: "orders", Partition: kafka.PartitionID(i / segments)}}
		applyAll(c, lifeCycle(p, i%segments, core.CopyFinished))
	}
	c.checkpoint(true)
	var before, after runtime.MemStats
	for b.Loop() {
		b.StopTimer()
		c.shards.Store(nil)
		c.totals.bytes.Store(0)
		runtime.GC()
		runtime.ReadMemStats(&before)
		b.StartTimer()
		c.loadCheckpoints()
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/(1<<20), "retained-MiB")
	b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/(1<<20), "allocated-MiB")
	b.ReportMetric(float64(c.totals.bytes.Load())/(1<<20), "estimated-MiB")
}
