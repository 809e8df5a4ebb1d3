package sim

import (
	"cmp"
	"slices"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// committedReader reads a partition with read_committed isolation, from the leader or a follower. It occasionally seeks to a random offset.
type committedReader struct {
	partitionClient
	position kafka.Offset
}

func (r *committedReader) act(w *World) {
	to := r.leader(w)
	if to == nil {
		return
	}
	rnd := w.transactions.rnd
	if rnd.IntN(2) == 0 { // followers also serve consumers (KIP-392)
		to = w.brokers[rnd.IntN(brokerCount)]
	}
	if known := w.oracle.logs[r.name].batches; len(known) > 0 && rnd.IntN(10) == 0 {
		r.position = known[rnd.IntN(len(known))].base
	}
	call, from, size := r.waiting.begin(w.now), r.position, 1+rnd.IntN(8<<10)
	w.send(outside, to.node(), func() {
		q := to.partition(r.name)
		if q == nil {
			return
		}
		data, hidden := q.readCommitted(from, q.log.LastStable(), size)
		w.send(to.node(), outside, func() {
			if r.waiting.done(call) {
				r.position = w.checkCommitted(to, r.name, from, data, hidden)
			}
		})
	})
}

// readCommitted performs a read_committed fetch. It returns the records below upTo, which must not exceed the last stable offset, and the aborted
// transactions among them.
func (p *partition) readCommitted(from, upTo kafka.Offset, maxBytes int) ([]byte, []storage.AbortedTransaction) {
	if from >= upTo {
		return nil, nil
	}
	s, hidden, err := p.log.ReadCommitted(from, maxBytes, upTo, true)
	if err != nil {
		p.b.w.fail("ReadCommitted", "broker %d failed a read_committed fetch of %s at offset %d: %v", p.b.id, p.name, from, err)
	}
	if s.Len() == 0 {
		return nil, nil
	}
	defer s.Release()
	data, err := s.AppendTo(nil)
	if err != nil {
		p.b.w.fail("ReadCommitted", "broker %d failed a read_committed fetch of %s at offset %d: %v", p.b.id, p.name, from, err)
	}
	return data, hidden
}

// checkCommitted filters a fetch response as a consumer would. It checks that every visible transaction is committed and every hidden transaction is
// aborted, and returns the next fetch offset.
func (w *World) checkCommitted(
	from *broker, name kafka.TopicPartition, at kafka.Offset, data []byte, hidden []storage.AbortedTransaction,
) kafka.Offset {
	hidden = slices.Clone(hidden)
	slices.SortFunc(hidden, func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.First, b.First) })
	skipped := map[kafka.ProducerID]bool{}
	for v, err := range batch.All(data) {
		if err != nil {
			w.fail("ReadCommitted", "broker %d returned a corrupt batch of %s at offset %d: %v", from.id, name, at, err)
		}
		e := entryOf(v)
		if e.base != at || !w.oracle.logs[name].has(e) {
			w.fail("ReadCommitted", "broker %d returned %v of %s at offset %d, which differs from the committed batch", from.id, e, name, at)
		}
		for len(hidden) > 0 && hidden[0].First < e.end {
			skipped[hidden[0].Producer] = true
			hidden = hidden[1:]
		}
		at = e.end
		switch is := w.transactions.ledger.decided[e.stamp.number]; {
		case e.stamp.end == aborted:
			delete(skipped, e.producer)
		case e.stamp.number == 0:
		case is == undecided:
			// As in Apache Kafka, a restarted replica does not know which markers are replicated. What it returns must match the outcome once they are.
			w.transactions.ledger.settle(w, e.stamp.number, endIf(!skipped[e.producer]))
		case skipped[e.producer] != (is == aborted):
			w.fail("ReadCommitted", "broker %d returned %v of %s with hidden=%t, but the transaction is %v", from.id, e, name, skipped[e.producer], is)
		case is == aborted:
			w.event("aborted records hidden")
		default:
			w.event("committed records read")
		}
	}
	return at
}

// compareCommitted reads the entire log up to an offset below which no transaction is open.
func (p *partition) compareCommitted(upTo kafka.Offset) {
	if !p.b.w.plan.Transactions {
		return
	}
	for at := kafka.Offset(0); at < upTo; {
		data, hidden := p.readCommitted(at, upTo, 64<<10)
		next := p.b.w.checkCommitted(p.b, p.name, at, data, hidden)
		if next == at {
			p.b.w.fail("ReadCommitted", "broker %d returned no records of %s at offset %d of %d", p.b.id, p.name, at, upTo)
		}
		at = next
	}
}

// fetchSize returns the size of a follower fetch. It is larger in runs with transactions, so that a follower that is catching up appends entire
// transactions.
func (w *World) fetchSize() int {
	n := 1 + w.rnd.IntN(4<<10)
	if w.plan.Transactions {
		n *= 16
	}
	return n
}
