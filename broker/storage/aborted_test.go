package storage

import (
	"errors"
	"slices"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// TestAbortedSurviveTwoCrashes covers a recovery that rewrites the transaction index of a segment whose records are already durable, where the next
// segment starts at the recovery point. A later power loss must not lose the index, whether it follows a flush or another kill. Otherwise
// read_committed consumers would see aborted records.
func TestAbortedSurviveTwoCrashes(t *testing.T) {
	for _, killed := range []bool{false, true} {
		mem := pebblevfs.NewCrashableMem()
		o := testOptions(t, mem, "/data/orders-3")
		for _, dir := range []string{"/", "/data"} {
			if err := vfs.SyncDir(mem, dir); err != nil {
				t.Fatal(err)
			}
		}
		losePower := func() {
			mem = mem.CrashClone(pebblevfs.CrashCloneCfg{})
			o.Files = NewFiles(mem, 8)
		}
		flush := func(l *Log) {
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			o.RecoveryPoint = l.RecoveryPoint()
		}
		l := mustOpen(t, o)
		appendAborted7(t, l)
		flush(l)
		losePower()
		l = mustOpen(t, o)
		if err := l.Roll(testNow); err != nil {
			t.Fatal(err)
		}
		if killed {
			o.Files = NewFiles(mem, 8)
			l = mustOpen(t, o)
		}
		appendN(t, l, 1, 1, 100, 0)
		flush(l)
		losePower()
		l = mustOpen(t, o)
		if got, err := l.AbortedTransactions(0, l.LogEnd()); err != nil || l.LogEnd() != 3 || len(got) != 1 || got[0].Producer != 7 {
			t.Errorf("killed in between: %t; got log end offset %d, aborted transactions %v, error %v; want 3 and one transaction of producer 7", killed, l.LogEnd(),
				got, err)
		}
	}
}

// appendAborted7 appends a transaction of producer 7 and its abort marker.
func appendAborted7(t *testing.T, l *Log) {
	t.Helper()
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(7, 0, 0, true)
	b.Add(testNow, nil, []byte("value"))
	abort := batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 7})
	for _, data := range [][]byte{b.AppendTo(nil, 0, 0), abort} {
		if _, err := l.AppendLeader(data, 0, AppendOptions{Origin: producer.Coordinator, NowMs: testNow}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTwoAbortsInOneAppend has a follower append many batches in one call. They contain two aborted transactions of one producer, followed by an open
// transaction of another. A read up to the last stable offset must report both aborted transactions.
func TestTwoAbortsInOneAppend(t *testing.T) {
	l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/data/orders-3"))
	var all []byte
	data := func(id kafka.ProducerID, sequence int32) {
		b := batch.NewBuilder(batch.Compression{})
		b.SetProducer(id, 0, sequence, true)
		b.Add(testNow, nil, []byte("value"))
		all = b.AppendTo(all, 0, 0)
	}
	abort := func(id kafka.ProducerID) {
		all = batch.AppendEndTxn(all, 0, 0, testNow, batch.EndTxn{ProducerID: id})
	}
	data(7, 0) // offset 0
	abort(7)
	data(7, 1) // offset 2
	abort(7)
	data(8, 0) // offset 4
	at := kafka.Offset(0)
	for rest := all; len(rest) > 0; at++ {
		v, after, err := batch.Next(rest)
		if err != nil {
			t.Fatal(err)
		}
		batch.Restamp(v, at, 0)
		rest = after
	}
	if _, err := l.AppendFollower(all, testNow); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(5)
	s, aborted, err := l.ReadCommitted(0, 1<<20, l.LastStable(), true)
	if err != nil {
		t.Fatal(err)
	}
	s.Release()
	if l.LastStable() != 4 || len(aborted) != 2 || aborted[0].First != 0 || aborted[1].First != 2 {
		t.Errorf("got last stable offset %d and aborted transactions %+v, want 4 and transactions at offsets 0 and 2", l.LastStable(), aborted)
	}
}

func TestFollowerUploadsTheLeadersLastStableOffsets(t *testing.T) {
	l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/data/orders-3"))
	abort := func(at kafka.Offset, id kafka.ProducerID) []byte {
		return batch.AppendEndTxn(nil, at, 0, testNow, batch.EndTxn{ProducerID: id})
	}
	_, err := l.AppendFollower(slices.Concat(recordAt(0, 6), recordAt(1, 7), abort(2, 7), abort(3, 6), recordAt(4, -1), recordAt(5, 8)), testNow)
	must(t, errors.Join(err, l.Roll(testNow)))
	sealed, err := l.Tiering().LendSegment(0)
	must(t, err)
	defer sealed.Release()
	want := []AbortedTransaction{{Producer: 7, First: 1, Last: 2, LastStable: 0}, {Producer: 6, First: 0, Last: 3, LastStable: 4}}
	if got, err := ParseTransactionIndex(sealed.TransactionIndex); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

// recordAt returns a batch with one record, which is transactional unless the producer ID is negative.
func recordAt(at kafka.Offset, id kafka.ProducerID) []byte {
	b := batch.NewBuilder(batch.Compression{})
	if id >= 0 {
		b.SetProducer(id, 0, 0, true)
	}
	b.Add(testNow, nil, []byte("value"))
	return b.AppendTo(nil, at, 0)
}

// TestLastStableAfterRetention deletes the first record of an open transaction. The last stable offset must stay within the log, even after the log
// is reopened.
func TestLastStableAfterRetention(t *testing.T) {
	o := testOptions(t, pebblevfs.NewMem(), "/data/orders-3")
	l := mustOpen(t, o)
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(7, 0, 0, true)
	b.Add(testNow, nil, []byte("value"))
	if _, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, AppendOptions{Origin: producer.Coordinator, NowMs: testNow}); err != nil {
		t.Fatal(err)
	}
	appendN(t, l, 3, 1, 100, 0)
	l.SetHighWatermark(4)
	if l.LastStable() != 0 {
		t.Errorf("last stable offset with an open transaction: got %d, want 0", l.LastStable())
	}
	if _, err := l.deletions.DeleteRecordsTo(2); err != nil || l.LastStable() != 2 {
		t.Errorf("got log start offset %d, last stable offset %d, error %v; want last stable offset 2", l.LogStart(), l.LastStable(), err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	o.LogStart, o.Clean = 2, true
	l = mustOpen(t, o)
	l.SetHighWatermark(4)
	if l.LastStable() != 2 {
		t.Errorf("last stable offset after reopening: got %d, want 2", l.LastStable())
	}
	abort := batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: 7})
	if _, err := l.AppendLeader(abort, 0, AppendOptions{Origin: producer.Coordinator, NowMs: testNow}); err != nil {
		t.Fatal(err)
	}
	if l.SetHighWatermark(5); l.LastStable() != 5 {
		t.Errorf("last stable offset after the abort: got %d, want 5", l.LastStable())
	}
}

// TestAbortAfterATruncatedAppend truncates the transaction from which an earlier index entry has taken its last stable offset.
func TestAbortAfterATruncatedAppend(t *testing.T) {
	l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/data/orders-3"))
	abort := func(at kafka.Offset, id kafka.ProducerID) []byte {
		return batch.AppendEndTxn(nil, at, 0, testNow, batch.EndTxn{ProducerID: id})
	}
	follow := func(batches ...[]byte) error {
		_, err := l.AppendFollower(slices.Concat(batches...), testNow)
		return err
	}
	err := errors.Join(follow(recordAt(0, 7), abort(1, 7), recordAt(2, -1), recordAt(3, -1), recordAt(4, 8)), l.TruncateTo(2), follow(recordAt(2, 9), abort(3, 9)))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := l.AbortedTransactions(0, 4); err != nil || len(got) != 2 {
		t.Errorf("got %v, %v; want the transactions of producers 7 and 9", got, err)
	}
}
