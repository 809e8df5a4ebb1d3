package storage

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"slices"
	"testing"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// lend lends a segment until the test ends.
func (x *tiered) lend(base kafka.Offset) *SealedSegment {
	x.t.Helper()
	s, err := x.tiering.LendSegment(base)
	x.must(err)
	x.t.Cleanup(s.Release)
	return s
}

func (s *SealedSegment) readAll() ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(s, 0, s.Size))
}

// goldenSegments returns the segments in testdata/tiered.
func goldenSegments(t testing.TB) (all []*SealedSegment) {
	must := func(data []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	for _, g := range []struct {
		base, end   kafka.Offset
		offsetIndex int
	}{{0, 1021, 528}, {1021, 2042, 504}} {
		unzipped, err := gzip.NewReader(bytes.NewReader(must(os.ReadFile("testdata/tiered/" + logfile.Name(g.base, ".log.gz")))))
		must(nil, err)
		log, x := must(io.ReadAll(unzipped)), must(os.ReadFile("testdata/tiered/"+logfile.Name(g.base, ".indexes")))
		all = append(all, &SealedSegment{
			ReaderAt: bytes.NewReader(log), Size: int64(len(log)), End: g.end,
			OffsetIndex: x[:g.offsetIndex], TimeIndex: x[g.offsetIndex:576], ProducerSnapshot: x[576:632], LeaderEpochs: x[632:640], TransactionIndex: x[640:],
		})
	}
	return all
}

// TestLentSegmentMatchesApacheKafka replicates the batches that Apache Kafka copied to remote storage, and compares all bytes of the copies.
func TestLentSegmentMatchesApacheKafka(t *testing.T) {
	x := emptyTiered(t)
	for _, want := range goldenSegments(t) {
		base := x.LogEnd()
		log, err := want.readAll()
		x.must(err)
		for _, v := range views(log) {
			_, err := x.AppendFollower(v, testNow)
			x.must(err)
		}
		x.must(x.Roll(testNow))
		got := x.lend(base)
		if data, err := got.readAll(); err != nil || !bytes.Equal(data, log) || got.End != want.End {
			t.Errorf("segment %d: got %d bytes up to offset %d, %v", base, len(data), got.End, err)
		}
		for name, pair := range map[string][2][]byte{
			"offset index": {got.OffsetIndex, want.OffsetIndex}, "time index": {got.TimeIndex, want.TimeIndex},
			"snapshot": {got.ProducerSnapshot, want.ProducerSnapshot}, "epochs": {got.LeaderEpochs, want.LeaderEpochs},
			"transaction index": {got.TransactionIndex, want.TransactionIndex},
		} {
			if !bytes.Equal(pair[0], pair[1]) {
				t.Errorf("%s of segment %d:\ngot  %x\nwant %x", name, base, pair[0], pair[1])
			}
		}
	}
}

func TestLentSegmentOutlivesRetention(t *testing.T) {
	x := newTiered(t)
	s := x.lend(0)
	want, err := s.readAll()
	x.must(err)
	x.expireTo(20)
	if got, err := s.readAll(); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("got %d bytes, %v; want %d", len(got), err, len(want))
	}
	for _, base := range []kafka.Offset{0, 25, x.ActiveBase()} {
		if _, err := x.tiering.LendSegment(base); !errors.Is(err, ErrSegmentGone) {
			t.Errorf("segment %d: got %v, want ErrSegmentGone", base, err)
		}
	}
	s = x.lend(20)
	x.must(x.TruncateTo(25))
	if _, err := s.readAll(); !errors.Is(err, ErrSegmentGone) {
		t.Errorf("read after a truncation: got %v, want ErrSegmentGone", err)
	}
}

func TestLendSegmentRebuildsLostFiles(t *testing.T) {
	for name, lose := range map[string]func(*tiered){
		"missing snapshot": func(x *tiered) { x.remove(logfile.Name(30, logfile.Snapshot)) },
		"corrupt snapshot": func(x *tiered) { x.overwrite(logfile.Name(30, logfile.Snapshot), "torn") },
		"offset index":     func(x *tiered) { x.overwrite(logfile.Name(20, logfile.Index), "12345678") },
		"time index":       func(x *tiered) { x.overwrite(logfile.Name(20, logfile.TimeIndex), "123456789012") },
	} {
		t.Run(name, func(t *testing.T) {
			want, x := newTiered(t).lend(20), newTail(t)
			x.stop(true)
			lose(x)
			x.open()
			got := x.lend(20)
			entries, err := producer.ParseSnapshot(got.ProducerSnapshot)
			x.must(err)
			open := slices.ContainsFunc(entries, func(e producer.Entry) bool { return e.ID == transactionalID && e.TransactionFirst == 1 })
			if len(entries) != 2 || !open || !bytes.Equal(got.OffsetIndex, want.OffsetIndex) || !bytes.Equal(got.TimeIndex, want.TimeIndex) {
				t.Errorf("got producers %+v and indexes %x and %x", entries, got.OffsetIndex, got.TimeIndex)
			}
		})
	}
}

// FuzzRemoteIndexes checks that the searches of untrusted indexes do not panic or return a result before the segment.
func FuzzRemoteIndexes(f *testing.F) {
	for _, s := range goldenSegments(f) {
		for _, data := range [][]byte{s.OffsetIndex, s.TimeIndex, s.TransactionIndex} {
			f.Add(data, uint32(1021), int64(1500))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte, first uint32, target int64) {
		base := kafka.Offset(first)
		if position, err := SearchOffsetIndex(data, base, kafka.Offset(target)); err == nil && position < 0 {
			t.Errorf("got position %d", position)
		}
		if at, err := SearchTimeIndex(data, base, target); err == nil && at < base {
			t.Errorf("got offset %d in segment %d", at, base)
		}
		_, _ = ParseTransactionIndex(data)
	})
}
