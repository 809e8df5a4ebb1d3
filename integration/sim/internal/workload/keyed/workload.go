// Package keyed is the workload of the plans that delete records. Its producers write values and tombstones for a small set of keys, and some of them
// use transactions. They write the markers themselves, because the transaction coordinator has its own workload. Package removals checks the result.
package keyed

import (
	"encoding/binary"
	"fmt"
	"slices"

	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/removals"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Workload holds the producers.
type Workload struct {
	*cluster.World
	writers []*writer
	values  uint64 // the number of values produced, which identifies the next one
}

// writer is a producer for one partition, with one request in flight.
type writer struct {
	cluster.Client
	// id is -1 for a producer without transactions. A transactional producer has one batch and one marker in each epoch.
	id    kafka.ProducerID
	epoch int16
	open  bool // the batch of this epoch is acknowledged, and its marker is not
	// batch is the unacknowledged batch or marker, and acknowledged counts the earlier ones.
	batch        []byte
	acknowledged int
}

// New adds the workload to a cluster.
func New(world *cluster.World) *Workload {
	w := &Workload{World: world}
	for _, name := range cluster.DataPartitions() {
		for _, id := range []kafka.ProducerID{-1, -1, 1000, 1001} {
			w.writers = append(w.writers, &writer{Client: cluster.Client{Name: name}, id: id})
		}
	}
	return w
}

// Produce lets a random producer send its next batch or retry the current one.
func (w *Workload) Produce() {
	p := w.writers[w.Rand.IntN(len(w.writers))]
	to := p.Leader(w.World)
	if to == nil || p.idle() && !w.MayProduce(p.id >= 0) {
		return
	}
	if p.batch == nil {
		p.batch = w.nextBatch(p)
	}
	records, number, origin := slices.Clone(p.batch), p.acknowledged, producer.Client
	if p.open {
		origin = producer.Coordinator
	}
	p.Request(w.World, to, func(q *cluster.Replica, respond func(kafka.Offset, error)) {
		if number == p.acknowledged { // A late retry could otherwise reopen or end another transaction.
			q.Write(records, storage.AppendOptions{Origin: origin, NowMs: to.WallClock()}, respond)
		}
	}, func(_ kafka.Offset, err error) {
		if err != nil {
			w.Event("produce retried")
			return
		}
		w.Event("acknowledged")
		if p.open {
			p.epoch++
		}
		p.batch, p.acknowledged, p.open = nil, p.acknowledged+1, p.id >= 0 && !p.open
	})
}

func (p *writer) idle() bool { return p.batch == nil && !p.open }

// nextBatch returns the marker of an open transaction, or else a few records.
func (w *Workload) nextBatch(p *writer) []byte {
	if p.open {
		return batch.AppendEndTxn(nil, 0, kafka.NoEpoch, w.Now, batch.EndTxn{ProducerID: p.id, ProducerEpoch: p.epoch, Commit: !removals.Aborts(p.epoch)})
	}
	b := batch.NewBuilder(batch.None.Default())
	if p.id >= 0 {
		b.SetProducer(p.id, p.epoch, 0, true)
	}
	for range 1 + w.Rand.IntN(3) {
		// The set of keys drifts, so that the last record of a key stays the last.
		key := fmt.Appendf(nil, "k%d", w.values/40+w.Rand.Uint64N(6))
		var value []byte
		if w.values++; !w.Chance(3) {
			value = binary.BigEndian.AppendUint64(nil, w.values)
			value = append(value, make([]byte, 8+w.Rand.IntN(60))...)
		}
		b.Add(w.Now, key, value)
	}
	return b.AppendTo(nil, 0, kafka.NoEpoch)
}

// AllAcknowledged reports whether no producer has an unacknowledged batch or an open transaction.
func (w *Workload) AllAcknowledged() bool {
	return !slices.ContainsFunc(w.writers, func(p *writer) bool { return !p.idle() })
}
