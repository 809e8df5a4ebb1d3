package logdirs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// TestCorruptLengthAffectsOnePartition corrupts the length field of a stored batch. Earlier records must remain readable, appends must succeed, and
// the log directory must stay online.
func TestCorruptLengthAffectsOnePartition(t *testing.T) {
	for name, corruptIndex := range map[string]int64{"first batch": 0, "middle batch": 3} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
			l := mustCreate(t, d, part("t", 0))
			size := int64(len(appendN(t, l, 1, 1, 100, 0)))
			appendN(t, l, 5, 1, 100, 0)
			if err := d.Close(1); err != nil {
				t.Fatal(err)
			}
			d = mustOpenDirs(t, dirsOptions(t, mem, "/a"))
			l, err := d.Get(part("t", 0))
			if err != nil {
				t.Fatal(err)
			}
			storagetest.Overwrite(t, mem, "/a/t-0/00000000000000000000.log", corruptIndex*size+8, 0xff, 0xff, 0xff, 0xff)
			if _, err := l.AppendLeader(storagetest.Records(1, 100, testNow), 0, storage.AppendOptions{NowMs: testNow}); err != nil || l.LogEnd() != 7 {
				t.Errorf("append: got error %v and log end offset %d, want no error and 7", err, l.LogEnd())
			}
			if _, err := l.Read(kafka.Offset(corruptIndex), 1<<20, 7, true); errcode.CodeOf(err) != errcode.CorruptMessage {
				t.Errorf("read of the corrupt batch: got %v, want CORRUPT_MESSAGE", err)
			}
			if corruptIndex > 0 {
				s, err := l.Read(0, 1<<20, 7, true)
				if err != nil || s.Len() != int(corruptIndex*size) {
					t.Errorf("read before the corruption: got %d bytes, %v; want %d", s.Len(), err, corruptIndex*size)
				}
				s.Release()
			}
			if err := errors.Join(l.Err(), d.dirs[0].offline()); err != nil {
				t.Error(err)
			}
			if where := l.Corruptions().First(); where == nil || where.Segment != 0 || where.Position != corruptIndex*size || !strings.HasSuffix(where.File,
				".log") {
				t.Errorf("corruption reported at the wrong location: %+v", where)
			}
		})
	}
}

// flipped is a fixture with one intact partition and one that has a corrupt file.
type flipped struct {
	mem     vfs.FS
	d       *Dirs
	batches map[kafka.Offset][]byte // the batches that were written
	aborted []kafka.Offset          // first offsets of the aborted transactions
	// uncovered is true if no checksum covers the corrupt byte. That applies to a batch's base offset and leader epoch, the leader epoch checkpoint, and
	// a transaction index that still parses.
	uncovered bool
	// inHeader is true if the corruption is in a batch header, which identifies the batch's transaction. The log leaves the checksum validation of
	// fsynced records to their readers.
	inHeader bool
	// records is true if the corruption is in a segment file.
	records bool
}

const victim = "/a/t-0"

// write fills both partitions with three segments of records and transactions.
func (f *flipped) write(t testing.TB) {
	f.batches = map[kafka.Offset][]byte{}
	for p := range 2 {
		l := mustCreate(t, f.d, part("t", p))
		sequence := int32(0)
		for range 3 {
			if err := l.Roll(testNow); err != nil {
				t.Fatal(err)
			}
			for range 4 {
				b := batch.NewBuilder(batch.Compression{})
				b.SetProducer(7, 0, sequence, true)
				b.Add(testNow+int64(sequence), []byte("key"), bytes.Repeat([]byte{'v'}, 300))
				sequence++
				abort := batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 7, Commit: sequence%2 == 0})
				if p == 0 && sequence%2 != 0 {
					f.aborted = append(f.aborted, l.LogEnd())
				}
				for _, data := range [][]byte{b.AppendTo(nil, 0, 0), abort} {
					a, err := l.AppendLeader(data, 3, storage.AppendOptions{Origin: producer.Coordinator, NowMs: testNow})
					if err != nil {
						t.Fatal(err)
					}
					if p == 0 {
						f.batches[a.First] = bytes.Clone(data)
					}
				}
			}
		}
		l.SetHighWatermark(l.LogEnd())
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
	}
}

// corrupt changes one byte in a file of the first partition.
func (f *flipped) corrupt(t *rapid.T) {
	names, err := f.mem.List(victim)
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	name := rapid.SampledFrom(names).Draw(t, "file")
	path := f.mem.PathJoin(victim, name)
	data, err := vfs.ReadStart(f.mem, path, math.MaxInt64)
	if err != nil || len(data) == 0 {
		return
	}
	at := rapid.IntRange(0, len(data)-1).Draw(t, "at")
	bits := rapid.ByteRange(1, 255).Draw(t, "bits")
	storagetest.Overwrite(t, f.mem, path, int64(at), data[at]^bits)
	switch {
	case strings.HasSuffix(name, ".txnindex"), name == "leader-epoch-checkpoint":
		f.uncovered = true
	case strings.HasSuffix(name, ".log"):
		within := inBatch(data, at)
		f.uncovered = within < 8 || within >= 12 && within < 16
		f.inHeader, f.records = within < batch.HeaderSize, true
	}
}

// inBatch returns the position within its batch of the segment byte at position at.
func inBatch(data []byte, at int) int {
	for {
		size := batch.LogOverhead + int(binary.BigEndian.Uint32(data[8:]))
		if at < size {
			return at
		}
		data, at = data[size:], at-size
	}
}

// checkReads verifies that a read at every offset returns either the correct bytes or an error.
func (f *flipped) checkReads(t *rapid.T, l *storage.Log) {
	for at := kafka.Offset(0); at < kafka.Offset(len(f.batches)); at++ {
		s, aborted, err := l.ReadCommitted(at, 2000, l.LogEnd(), true)
		if err != nil {
			if errcode.CodeOf(err) == errcode.UnknownServerError {
				t.Fatalf("read at offset %d returned an error without a protocol error code: %v", at, err)
			}
			continue
		}
		data, err := s.AppendTo(nil)
		s.Release()
		if err != nil && errcode.CodeOf(err) != errcode.CorruptMessage {
			t.Fatal(err)
		}
		for v, err := range batch.All(data) {
			if err != nil || v.CheckCRC() != nil {
				t.Fatalf("read at offset %d returned a corrupt batch", at)
			}
			if _, ours := f.batches[v.BaseOffset()]; f.uncovered || !ours {
				continue
			}
			if !bytes.Equal(v, f.batches[v.BaseOffset()]) {
				t.Fatalf("read at offset %d: got %x at offset %d, want %x", at, v, v.BaseOffset(), f.batches[v.BaseOffset()])
			}
			if !f.inHeader && slices.Contains(f.aborted, v.BaseOffset()) && !slices.ContainsFunc(aborted,
				func(a storage.AbortedTransaction) bool { return a.First == v.BaseOffset() }) {
				t.Fatalf("aborted transaction at offset %d is missing from %v", v.BaseOffset(), aborted)
			}
		}
	}
}

// use runs the usual broker operations on a log. They may fail, but must not crash the process or affect anything else.
func (f *flipped) use(t *rapid.T, l *storage.Log) {
	f.checkReads(t, l)
	for _, ms := range []int64{0, testNow + 5, math.MaxInt64} {
		_, _ = l.OffsetForTimestamp(ms)
	}
	_, _ = l.OffsetOfMaxTimestamp()
	_, _ = l.DirtyRange(0, testNow)
	c := l.Config()
	c.RetentionMs, c.RetentionBytes = math.MaxInt64/2, math.MaxInt64/2
	l.SetConfig(c)
	if _, expired, err := l.SelectExpired(time.Now().UnixMilli()); err != nil || expired { // The files have the real time.
		t.Fatalf("retention: got log start offset %d, %v; want 0", l.LogStart(), err)
	}
	end := l.LogEnd()
	if a, err := l.AppendLeader(storagetest.Records(1, 10, testNow), 3, storage.AppendOptions{NowMs: testNow}); err != nil || a.First != end {
		t.Fatalf("append: got offset %d, %v; want %d", a.First, err, end)
	}
	if err := errors.Join(l.Roll(testNow), l.Flush()); err != nil {
		t.Fatal(err)
	}
	f.checkReads(t, l)
	_ = l.TruncateTo(end / 2)
}

// TestCorruptionStaysInItsPartition changes one byte in any file of a partition while its log is open or closed. Other partitions must be unaffected,
// the log directory must stay online, and reads must return the correct bytes or an error.
func TestCorruptionStaysInItsPartition(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		f := &flipped{mem: pebblevfs.NewMem()}
		o := dirsOptions(t, f.mem, "/a")
		o.Config = func(string) storage.LogConfig { c := defaultConfig(); c.IndexIntervalBytes = 500; return c }
		f.d = mustOpenDirs(t, o)
		f.write(t)
		how := rapid.SampledFrom([]string{"open", "closed", "killed"}).Draw(rt, "the log is")
		switch how {
		case "open":
			f.corrupt(rt)
		case "closed":
			if err := f.d.Close(1); err != nil {
				rt.Fatal(err)
			}
			f.corrupt(rt)
			f.d = mustOpenDirs(t, o)
		case "killed":
			f.d.checkpointAll("recovery-point-offset-checkpoint")
			f.corrupt(rt)
			if err := f.d.unlock(); err != nil {
				rt.Fatal(err)
			}
			f.d = mustOpenDirs(t, o)
		}
		if l, err := f.d.Get(part("t", 0)); err == nil {
			f.use(rt, l)
		} else if errcode.CodeOf(err) != errcode.KafkaStorageError || how == "closed" && f.records {
			rt.Fatal(err)
		}
		other, err := f.d.Get(part("t", 1))
		if err != nil {
			rt.Fatal(err)
		}
		if _, err := other.AppendLeader(storagetest.Records(1, 10, testNow), 3, storage.AppendOptions{NowMs: testNow}); err != nil ||
			other.LogEnd() != kafka.Offset(len(f.batches))+1 {
			rt.Fatalf("append to the other partition: got log end offset %d, %v", other.LogEnd(), err)
		}
		if err := errors.Join(f.d.dirs[0].offline(), f.d.Close(1)); err != nil {
			rt.Fatal(err)
		}
	})
}

// TestCorruptTopicIDKeepsRecords checks that a corrupt partition.metadata is not taken as proof that the records belong to another topic. The
// directory counts as a stray only if it has no records, or if a power loss emptied the file.
func TestCorruptTopicIDKeepsRecords(t *testing.T) {
	for name, c := range map[string]struct {
		records int
		content string
		want    errcode.Code
	}{
		"flipped byte":              {3, "version: 0\ntopic_id= AAAAAAAAAAAAAAAAAAAAAQ", errcode.KafkaStorageError},
		"flipped byte, no records":  {0, "version: 0\ntopic_id= AAAAAAAAAAAAAAAAAAAAAQ", errcode.InconsistentTopicID},
		"empty after a power loss":  {3, "", errcode.InconsistentTopicID},
		"zeros after a power loss":  {3, "\x00\x00\x00\x00", errcode.InconsistentTopicID},
		"valid ID of another topic": {3, string(checkpoint.AppendTopicID(nil, kafka.TopicID{7})), errcode.InconsistentTopicID},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
			l := mustCreate(t, d, part("t", 0))
			id := l.TopicID()
			appendN(t, l, 3, 1, 100, 0)
			if err := d.Close(1); err != nil {
				t.Fatal(err)
			}
			if c.records == 0 {
				overwriteFile(t, mem, "/a/t-0/00000000000000000000.log", "")
			}
			storagetest.RemoveManifest(t, mem, "/a/t-0")
			overwriteFile(t, mem, "/a/t-0/"+checkpoint.PartitionMetadata, c.content)
			d = mustOpenDirs(t, dirsOptions(t, mem, "/a"))
			if _, err := d.Create(part("t", 0), id, storage.LogConfig{}, kafka.DirectoryUnassigned); errcode.CodeOf(err) != c.want {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if err := d.dirs[0].offline(); err != nil {
				t.Error(err)
			}
		})
	}
}

func overwriteFile(t *testing.T, fsys vfs.FS, path, content string) {
	t.Helper()
	if err := vfs.Replace(fsys, path, []byte(content)); err != nil {
		t.Fatal(err)
	}
}
