package producer

import (
	"encoding/hex"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// A follower receives the same batches in appends of any size, and recovery folds them one by one. All must end with the same producers.
func TestBarrierForgetsProducersWithoutOpenTransaction(t *testing.T) {
	var log []batch.View
	data := func(id kafka.ProducerID, epoch int16, sequence int32, transactional bool) {
		b := batch.NewBuilder(batch.None.Default())
		b.SetProducer(id, epoch, sequence, transactional)
		b.Add(1, nil, nil)
		log = append(log, b.AppendTo(nil, kafka.Offset(len(log)), 0))
	}
	data(1, 0, 0, false) // forgotten
	data(2, 0, 7, false) // replaced by a producer with the same ID and epoch
	data(3, 5, 0, true)  // aborted, and replaced by a producer with a lower epoch
	data(4, 0, 0, true)  // stays open
	data(5, 0, 0, true)  // aborted and forgotten
	data(6, 0, 0, true)  // stays open, and continues
	for _, id := range []kafka.ProducerID{3, 5} {
		log = append(log, batch.AppendEndTxn(nil, kafka.Offset(len(log)), 0, 1, batch.EndTxn{ProducerID: id, ProducerEpoch: 5, CoordinatorEpoch: 9}))
	}
	log = append(log, batch.AppendBarrier(nil, kafka.Offset(len(log)), 0, -1))
	data(2, 0, 0, false)
	data(3, 0, 0, false)
	data(6, 0, 1, true)
	wantBatches := map[kafka.ProducerID]int{2: 1, 3: 1, 4: 0, 6: 1}

	for size := 1; size <= len(log); size++ {
		s := New(0, 1000)
		for some := range slices.Chunk(log, size) {
			s.Begin(Replication)
			for _, v := range some {
				if _, _, err := s.Add(v, 0); err != nil {
					t.Fatal(err)
				}
			}
			s.Commit(some[len(some)-1].EndOffset())
		}
		var ids []kafka.ProducerID
		for _, e := range s.Entries() {
			if ids = append(ids, e.ID); len(e.Batches()) != wantBatches[e.ID] || e.Epoch != 0 || e.CoordinatorEpoch != -1 {
				t.Errorf("appends of %d batches: producer %d retains state from before the barrier: %+v", size, e.ID, e)
			}
		}
		if open := s.Open(); !slices.Equal(ids, []kafka.ProducerID{2, 3, 4, 6}) || s.idle != 2 || len(open) != 2 || open[0].ID != 4 {
			t.Errorf("appends of %d batches: producers %v, of which %d are idle and %+v are open", size, ids, s.idle, open)
		}
		for sequence := range int32(2) {
			b := batch.NewBuilder(batch.None.Default())
			b.SetProducer(4, 0, sequence, true)
			b.Add(1, nil, nil)
			s.Begin(Client)
			if _, duplicate, err := s.Add(b.AppendTo(nil, s.End(), 0), 0); duplicate || err != nil {
				t.Errorf("appends of %d batches: sequence number %d in the open transaction: duplicate %t, error %v", size, sequence, duplicate, err)
			}
		}
	}
}

// Later releases must recognize the barriers in stored logs.
func TestStoredBarrier(t *testing.T) {
	const stored = "0000000000000003000000310000000202a57b65b20000000000000000000000000001ffffffffffffffffffffffffffffffffffff6b76726d00000000"
	if got := hex.EncodeToString(batch.AppendBarrier(nil, 3, 2, 1)); got != stored {
		t.Errorf("a barrier is encoded as %s, want %s", got, stored)
	}
	data, _ := hex.DecodeString(stored)
	if v, _, err := batch.Next(data); err != nil || v.CheckCRC() != nil || !AffectedBy(v) {
		t.Errorf("the stored barrier is not recognized: %v", err)
	}
}
