package transactions

import (
	"cmp"
	"slices"

	"kvorum/broker/storage"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/history"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// committedReader reads a partition with read_committed isolation, from the leader or a follower. It occasionally seeks to a random offset.
type committedReader struct {
	cluster.Client
	position kafka.Offset
}

func (r *committedReader) act(w *Workload) {
	to := r.Leader(w.World)
	if to == nil {
		return
	}
	rnd := w.rnd
	if rnd.IntN(2) == 0 { // followers also serve consumers (KIP-392)
		to = w.Brokers[rnd.IntN(len(w.Brokers))]
	}
	if known := w.Committed(r.Name).Batches; len(known) > 0 && rnd.IntN(10) == 0 {
		r.position = known[rnd.IntN(len(known))].Base
	}
	call, from, size := r.Call.Begin(w.Now), r.position, 1+rnd.IntN(8<<10)
	w.Net.Send(network.Client, to.Node(), func() {
		q := to.Replica(r.Name)
		if q == nil {
			return
		}
		data, hidden := w.readCommitted(q, from, q.Log.LastStable(), size)
		w.Net.Send(to.Node(), network.Client, func() {
			if r.Call.Done(call) {
				r.position = w.checkCommitted(to, r.Name, from, data, hidden)
			}
		})
	})
}

// readCommitted performs a read_committed fetch. It returns the records below upTo, which must not exceed the last stable offset, and the aborted
// transactions among them.
func (w *Workload) readCommitted(p *cluster.Replica, from, upTo kafka.Offset, maxBytes int) ([]byte, []storage.AbortedTransaction) {
	if from >= upTo {
		return nil, nil
	}
	s, hidden, err := p.Log.ReadCommitted(from, maxBytes, upTo, true)
	if err != nil {
		w.Failf("ReadCommitted", "broker %d failed a read_committed fetch of %s at offset %d: %v", p.Broker.ID, p.Name, from, err)
	}
	if s.Len() == 0 {
		return nil, nil
	}
	defer s.Release()
	data, err := s.AppendTo(nil)
	if err != nil {
		w.Failf("ReadCommitted", "broker %d failed a read_committed fetch of %s at offset %d: %v", p.Broker.ID, p.Name, from, err)
	}
	return data, hidden
}

// checkCommitted filters a fetch response as a consumer would. It checks that every visible transaction is committed and every hidden transaction is
// aborted, and returns the next fetch offset.
func (w *Workload) checkCommitted(
	from *cluster.Broker, name kafka.TopicPartition, at kafka.Offset, data []byte, hidden []storage.AbortedTransaction,
) kafka.Offset {
	hidden = slices.Clone(hidden)
	slices.SortFunc(hidden, func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.First, b.First) })
	skipped := map[kafka.ProducerID]bool{}
	for v, err := range batch.All(data) {
		if err != nil {
			w.Failf("ReadCommitted", "broker %d returned a corrupt batch of %s at offset %d: %v", from.ID, name, at, err)
		}
		e := history.BatchOf(v)
		if e.Base != at || !w.Committed(name).Has(e) {
			w.Failf("ReadCommitted", "broker %d returned %v of %s at offset %d, which differs from the committed batch", from.ID, e, name, at)
		}
		for len(hidden) > 0 && hidden[0].First < e.End {
			skipped[hidden[0].Producer] = true
			hidden = hidden[1:]
		}
		at = e.End
		switch is := w.ledger.decided[e.Stamp.Number]; {
		case e.Stamp.Outcome == history.Aborted:
			delete(skipped, e.Producer)
		case e.Stamp.Number == 0:
		case is == history.Undecided:
			// As in Apache Kafka, a restarted replica does not know which markers are replicated. What it returns must match the outcome once they are.
			w.ledger.settle(w, e.Stamp.Number, history.OutcomeOf(!skipped[e.Producer]))
		case skipped[e.Producer] != (is == history.Aborted):
			w.Failf("ReadCommitted", "broker %d returned %v of %s with hidden=%t, but the transaction is %v", from.ID, e, name, skipped[e.Producer], is)
		case is == history.Aborted:
			w.Event("aborted records hidden")
		default:
			w.Event("committed records read")
		}
	}
	return at
}

// CheckReadCommitted reads an entire replica with read_committed isolation and checks the result. No transaction may be open.
func (w *Workload) CheckReadCommitted(p *cluster.Replica) {
	upTo := w.Committed(p.Name).End
	for at := kafka.Offset(0); at < upTo; {
		data, hidden := w.readCommitted(p, at, upTo, 64<<10)
		next := w.checkCommitted(p.Broker, p.Name, at, data, hidden)
		if next == at {
			w.Failf("ReadCommitted", "broker %d returned no records of %s at offset %d of %d", p.Broker.ID, p.Name, at, upTo)
		}
		at = next
	}
}
