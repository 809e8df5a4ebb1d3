package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// corruptBatch corrupts the length field of the batch at an offset, and reads the batch so that the log detects it.
func corruptBatch(t *testing.T, fsys vfs.FS, l *Log, at kafka.Offset) {
	t.Helper()
	where, err := l.Locate(at)
	if err != nil {
		t.Fatal(err)
	}
	storagetest.Overwrite(t, fsys, where.File, where.Position+8, 0xff, 0xff, 0xff, 0xff)
	l.active().recent.Clear() // The header of a batch that was just appended is not read again.
	if _, err := l.Read(at, 1<<20, l.LogEnd(), true); errcode.CodeOf(err) != errcode.CorruptMessage {
		t.Fatalf("read of the corrupt batch at offset %d: got %v, want CORRUPT_MESSAGE", at, err)
	}
}

// wantReadable verifies that the last batch of the log can be read at its first offset.
func wantReadable(t *testing.T, l *Log, a Appended, size int) {
	t.Helper()
	s, err := l.Read(a.First, 1<<20, l.LogEnd(), true)
	if err != nil || s.Len() != size {
		t.Errorf("read at offset %d: got %d bytes, %v; want %d", a.First, s.Len(), err, size)
	}
	s.Release()
}

// TestAppendAfterCorruptionRolls checks that an append after a corrupt batch goes to a new segment, where readers can locate it. This must also hold
// if an earlier segment is already corrupt.
func TestAppendAfterCorruptionRolls(t *testing.T) {
	mem := pebblevfs.NewMem()
	l := mustOpen(t, testOptions(t, mem, "/orders-3"))
	for range 2 {
		appendN(t, l, 3, 1, 100, 0)
		corruptBatch(t, mem, l, l.LogEnd()-2)
		data := storagetest.Records(1, 100, testNow)
		a, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow})
		if err != nil {
			t.Fatal(err)
		}
		wantReadable(t, l, a, len(data))
	}
}

// TestTruncationClearsCorruption checks that a log is intact again once the corrupt batch has been truncated.
func TestTruncationClearsCorruption(t *testing.T) {
	mem := pebblevfs.NewMem()
	l := mustOpen(t, testOptions(t, mem, "/orders-3"))
	appendN(t, l, 3, 1, 100, 0)
	corruptBatch(t, mem, l, 1)
	if err := l.TruncateTo(0); err != nil {
		t.Fatal(err)
	}
	data := storagetest.Records(1, 1000, testNow)
	a, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow})
	if err != nil {
		t.Fatal(err)
	}
	wantReadable(t, l, a, len(data))
	if l.corruptions.First() != nil {
		t.Errorf("log is still reported as corrupt: %v", l.corruptions.First().Err)
	}
	if found, err := l.OffsetForTimestamp(testNow); err != nil || found.Offset != 0 {
		t.Errorf("timestamp lookup: got %+v, %v; want offset 0", found, err)
	}
}

// TestTimestampLookupPastCorruption checks that a corrupt batch in an old segment does not block lookups of later timestamps. If the segment's
// indexes were built after the corruption, the timestamps that follow it are unknown and those lookups fail.
func TestTimestampLookupPastCorruption(t *testing.T) {
	for name, c := range map[string]struct {
		at       kafka.Offset // offset of the corrupt batch in the segment with offsets 0 to 2
		indexes  bool         // keep the index files
		from, to kafka.Offset // offsets that a lookup finds, except for the corrupt batch
	}{
		"first batch":                 {0, true, 3, 6},
		"last batch":                  {2, true, 0, 6},
		"last batch, indexes missing": {2, false, 0, 2},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			o := testOptions(t, mem, "/orders-3")
			o.Config.SegmentBytes = 1000
			l := mustOpen(t, o)
			for i := range int64(6) {
				if _, err := l.AppendLeader(storagetest.Records(1, 250, testNow+i), 0, AppendOptions{NowMs: testNow}); err != nil {
					t.Fatal(err)
				}
			}
			where, err := l.Locate(c.at)
			if err = errors.Join(err, l.Close()); err != nil || !strings.HasSuffix(where.File, "/00000000000000000000.log") {
				t.Fatal(where, err)
			}
			storagetest.Overwrite(t, mem, where.File, where.Position+8, 0xff, 0xff, 0xff, 0xff)
			if !c.indexes {
				for _, suffix := range []string{logfile.Index, logfile.TimeIndex} {
					if err := mem.Remove("/orders-3/00000000000000000000" + suffix); err != nil {
						t.Fatal(err)
					}
				}
			}
			o.Clean, o.Files = true, NewFiles(mem, 8)
			for range 2 { // The second pass uses the rebuilt indexes.
				l = mustOpen(t, o)
				for at := kafka.Offset(0); at < 6; at++ {
					found, err := l.OffsetForTimestamp(testNow + int64(at))
					if want := at >= c.from && at < c.to && at != c.at; want != (err == nil && found.Offset == at) || !want &&
						errcode.CodeOf(err) != errcode.CorruptMessage {
						t.Errorf("lookup of the timestamp of offset %d: unexpected result %+v, %v", at, found, err)
					}
				}
				if err := l.Close(); err != nil {
					t.Fatal(err)
				}
				o.Files = NewFiles(mem, 8)
			}
		})
	}
}

// TestCorruptTxnIndexIsRebuilt checks that the first operation that needs a corrupt transaction index rebuilds it from the batches.
func TestCorruptTxnIndexIsRebuilt(t *testing.T) {
	for name, first := range map[string]func(testing.TB, *Log){
		"read": func(testing.TB, *Log) {},
		"append": func(t testing.TB, l *Log) {
			abort := batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 7})
			if _, err := l.AppendLeader(abort, 0, AppendOptions{Origin: producer.Coordinator, NowMs: testNow}); err != nil {
				t.Error(err)
			}
		},
		"truncation": func(t testing.TB, l *Log) {
			if err := l.TruncateTo(l.LogEnd() - 1); err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			o := testOptions(t, mem, "/orders-3")
			l := mustOpen(t, o)
			appendN(t, l, 1, 1, 10, 0)
			appendAborted7(t, l)
			appendN(t, l, 1, 1, 10, 0)
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			index := "/orders-3/00000000000000000000.txnindex"
			want, err := logfile.Read(mem, index)
			if err != nil {
				t.Fatal(err)
			}
			if err := vfs.Replace(mem, index, []byte("short")); err != nil {
				t.Fatal(err)
			}
			o.Clean, o.Files = true, NewFiles(mem, 8)
			l = mustOpen(t, o)
			first(t, l)
			l.SetHighWatermark(l.LogEnd())
			s, aborted, err := l.ReadCommitted(0, 1<<20, l.LastStable(), true)
			if err != nil || len(aborted) != 1 || aborted[0].Producer != 7 || aborted[0].First != 1 {
				t.Errorf("got aborted transactions %v, %v; want one of producer 7 at offset 1", aborted, err)
			}
			s.Release()
			if got, err := logfile.Read(mem, index); err != nil || !bytes.Equal(got, want) {
				t.Errorf("index content: got %x, %v; want %x", got, err, want)
			}
		})
	}
}

// TestHugeBatch checks that the largest batch that a producer may send supports timestamp lookups and passes verification. A batch that decompresses to
// more than the limit fails only the operations that read its records.
func TestHugeBatch(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	for name, c := range map[string]struct {
		batch []byte
		code  errcode.Code
	}{
		"uncompressed": {hugeBatch(batch.None, batch.DefaultInflateLimit), errcode.None},
		"compressed":   {hugeBatch(batch.Zstd, batch.DefaultInflateLimit), errcode.None},
		"beyond":       {inflatingTo(600 << 20), errcode.MessageTooLarge},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			l := mustOpen(t, testOptions(t, mem, "/orders-3"))
			if _, err := l.AppendFollower(c.batch, testNow); err != nil {
				t.Fatal(err)
			}
			found, err := l.OffsetForTimestamp(testNow + 1)
			if errcode.CodeOf(err) != c.code || err == nil && found.Offset != 1 {
				t.Errorf("timestamp lookup: unexpected result %+v, %v", found, err)
			}
			if l.Err() != nil || l.corruptions.First() != nil {
				t.Errorf("got log error %v and corruption %v, want neither", l.Err(), l.corruptions.First())
			}
			appendN(t, l, 1, 1, 10, 0)
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			report, err := verifyPartition(mem, "/orders-3")
			if err != nil || (len(report.Findings) == 0) != (c.code == errcode.None) {
				t.Errorf("verified %d batches: unexpected findings %v, %v", report.Batches, report.Findings, err)
			}
		})
	}
}

// hugeBatch returns a batch with a value of size bytes, followed by a record that is one millisecond newer.
func hugeBatch(codec batch.Codec, size int) []byte {
	b := batch.NewBuilder(codec.Default())
	b.Add(testNow, nil, make([]byte, size))
	b.Add(testNow+1, nil, nil)
	return b.AppendTo(nil, 0, 0)
}

// inflatingTo returns a batch with one snappy block that declares the given uncompressed size.
func inflatingTo(size uint64) []byte {
	b := hugeBatch(batch.None, int(size)/20) // Snappy can expand data by a factor of up to 21.
	b[22] |= byte(batch.Snappy)              // attributes field
	binary.PutUvarint(b[batch.HeaderSize:], size)
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}
