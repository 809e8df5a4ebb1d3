package storage

import (
	"encoding/binary"
	"testing"

	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
)

// wantNoFalseAlarm checks that the manifest of a log that has recovered from a crash declares nothing corrupt.
func wantNoFalseAlarm(t interface{ Fatalf(string, ...any) }, name string, l *Log) {
	if c := l.corruptions.First(); c != nil {
		t.Fatalf("%s: false alarm: %v", name, c.Err)
	}
}

// TestRemoteTransactionOutlivesAllSnapshots covers a transaction whose records are only in remote storage, so that no local batch reveals it.
func TestRemoteTransactionOutlivesAllSnapshots(t *testing.T) {
	x := newTail(t)
	x.remove(logfile.Snapshot)
	lent, err := x.tiering.LendSegment(20)
	x.must(err)
	lent.Release()
	if open, err := producer.ParseSnapshot(lent.ProducerSnapshot); err != nil || len(open) != 1 || open[0].TransactionFirst != 1 {
		t.Errorf("the uploaded snapshot has %+v, %v; want the transaction at offset 1", open, err)
	}
	x.must(x.TruncateTo(25))
	if got := x.LastStable(); got != 1 {
		t.Errorf("the last stable offset is %d after a truncation, want 1", got)
	}
}

func TestIndexOfAnApacheKafka3FollowerIsAdopted(t *testing.T) {
	x := newTiered(t)
	where, err := x.Locate(12)
	x.must(err)
	x.stop(true)
	x.remove(sidecar.Manifest.With(""))
	// Offsets 12 to 19 arrived in one append.
	name, entry := logfile.Name(10, logfile.Index), binary.BigEndian.AppendUint64(nil, 9<<32|uint64(where.Position))
	x.overwrite(name, string(entry))
	x.open()
	x.must(x.CheckDerived(10))
	if e, _ := x.dir.manifest.Segment(10); e.Offsets != index.SumOf(entry) {
		t.Errorf("the manifest has %+v, want the checksum of the unchanged index", e.Offsets)
	}
}
