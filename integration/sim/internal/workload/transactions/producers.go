package transactions

import (
	"encoding/binary"
	"fmt"

	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/integration/sim/internal/history"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// txnProducer is a producer with a transactional ID. With protocol version 2, ending a transaction bumps the producer epoch, and leaders add
// partitions to the transaction (KIP-890). With earlier versions, the producer adds partitions itself and requests an epoch bump if it cannot know
// which writes are still in flight (KIP-360).
//
// Invariants, in addition to the ledger's:
//
//	NoSpuriousFencing          a producer gets a fatal error only if it has a competitor or has timed out
//	OffsetsAndRecordsTogether  an offset committed in a transaction becomes visible when the
//	                           transaction commits, and is never lost
type txnProducer struct {
	id           int
	version      int16
	is           txncore.Producer
	state        phase
	number       int64           // the current transaction's number, set before its first batch
	left         int             // batches still to be created
	decision     history.Outcome // set once the producer has decided
	unsure       bool            // whether unacknowledged batches may still arrive
	began        int64           // the earliest time at which the transaction may have started, in ms
	wakes        int64           // the producer is stalled until this time
	perPartition []*txnPartition
	waiting      network.Call // the outstanding coordinator request
}

// phase is the state of a txnProducer.
type phase int

const (
	uninitialized phase = iota // no producer ID and epoch yet
	idle
	writing
	ending
)

// txnPartition is a producer's state for one partition.
type txnPartition struct {
	cluster.Client
	next  int32  // next sequence number
	batch []byte // the unacknowledged batch, or nil
	count int32  // the number of records in batch
	in    bool   // whether the partition is in the transaction
}

func (p *txnProducer) name() string { return fmt.Sprintf("copier-%d", p.id) }

// latest reports whether no later client has started with the same transactional ID.
func (p *txnProducer) latest(w *Workload) bool { return w.latest[p.id] == p }

// act performs the producer's next action.
func (p *txnProducer) act(w *Workload) {
	if p.waiting.Busy(w.Now) || p.wakes > w.Now && !w.Healing {
		return
	}
	switch p.state {
	case uninitialized:
		p.begin(w)
	case idle:
		p.actIdle(w)
	case writing:
		p.write(w)
	case ending:
		p.end(w)
	}
}

// request sends a request to the coordinator. If late is set, the request may still be delivered after its timeout, so it must be harmless then.
func (p *txnProducer) request(
	w *Workload, late bool, about *kafka.TopicPartition, event func(fresh kafka.ProducerID) logcore.Event, answered func(txncore.Result),
) {
	leader, _ := w.brokers[w.rnd.IntN(len(w.Brokers))].LeaderOf(cluster.TransactionsPartition)
	if leader == kafka.NoLeader {
		return
	}
	call := p.waiting.Begin(w.Now)
	w.callTxnCoordinator(w.brokers[leader], &txnRequest{
		from: network.Client, event: event, about: about, over: func() bool { return !late && p.waiting.Abandoned(call, w.Now) },
		onResponse: func(a txncore.Result) {
			if p.waiting.Done(call) {
				answered(a)
			}
		},
	})
}

// begin sends InitProducerId, with the current producer ID and epoch if the producer has them.
func (p *txnProducer) begin(w *Workload) {
	is := p.is
	p.request(w, false, nil, func(fresh kafka.ProducerID) logcore.Event {
		return txncore.Init{TransactionalID: p.name(), TimeoutMs: transactionMs, Expected: is, Fresh: fresh}
	}, func(a txncore.Result) {
		if a.Code != errcode.None {
			p.onError(w, "InitProducerId", a.Code)
			return
		}
		w.Event("transactional producer initialized")
		p.become(w, a.Producer)
		p.state = idle
	})
}

// become adopts a producer ID and epoch. Sequence numbers restart in a new epoch.
func (p *txnProducer) become(w *Workload, is txncore.Producer) {
	if is.Epoch < 0 || is.Epoch == 1<<15-1 {
		w.Failf("NoSpuriousFencing", "%s changed from %v to %v, which cannot be fenced", p.name(), p.is, is)
	}
	if p.is.ID != is.ID && p.is != txncore.NoProducer {
		w.Event("producer epochs exhausted")
	}
	if p.is != is {
		p.perPartition = nil
		for _, name := range cluster.DataPartitions() {
			p.perPartition = append(p.perPartition, &txnPartition{Client: cluster.Client{Name: name}})
		}
		if w.Plan.Groups {
			p.perPartition = append(p.perPartition, &txnPartition{Client: cluster.Client{Name: cluster.OffsetsPartition}})
		}
	}
	for _, l := range p.perPartition {
		l.in = false
	}
	p.is, p.number, p.unsure, p.decision, p.began = is, 0, false, history.Undecided, 0
}

// actIdle acts between transactions. It starts the next transaction, fetches the group's offset, or starts a competitor.
func (p *txnProducer) actIdle(w *Workload) {
	rnd := w.rnd
	switch n := rnd.IntN(40); {
	case w.Healing:
	case n == 0 && p.latest(w) && len(w.clients) == transactionalIDs:
		p.startCompetitor(w)
	case n < 8 && w.Plan.Groups:
		p.fetchOffset(w)
	default:
		w.number++
		p.number, p.left, p.state = w.number, 1+rnd.IntN(4), writing
	}
}

func (p *txnProducer) startCompetitor(w *Workload) {
	w.Tracef("%s (%v) gets a competitor", p.name(), p.is)
	w.enter(p.id, p.version)
}

// write creates, sends or retries a batch, or decides the transaction's outcome.
func (p *txnProducer) write(w *Workload) {
	rnd := w.rnd
	var pending []*txnPartition
	written := false
	for _, l := range p.perPartition {
		written = written || l.in
		if l.batch != nil {
			pending = append(pending, l)
		}
	}
	switch n := rnd.IntN(6000); {
	case w.Healing && !written && len(pending) == 0:
		p.state = idle
	case n == 0 && !w.Healing:
		p.wakes = w.Now + rnd.Int64N(2*transactionMs)
	case n == 1 && !w.Healing && p.latest(w) && len(w.clients) == transactionalIDs:
		p.startCompetitor(w)
	case p.left > 0 && !w.Healing && (len(pending) == 0 || n%2 == 0):
		p.fill(w, p.perPartition[rnd.IntN(len(p.perPartition))])
	case len(pending) == 0:
		p.state, p.decision = ending, history.Committed
		if n%3 == 0 {
			p.decision = history.Aborted
		}
	case n < 30 && (written || p.version >= 2): // otherwise there is no transaction to end yet
		p.state, p.decision, p.unsure = ending, history.Aborted, true
	default:
		p.send(w, pending[rnd.IntN(len(pending))])
	}
}

// fill builds a batch for a partition that has none pending. Its records contain the transaction number.
func (p *txnProducer) fill(w *Workload, l *txnPartition) {
	if l.batch != nil {
		return
	}
	p.left--
	if p.began == 0 {
		p.began = w.Now
	}
	rnd := w.rnd
	b := batch.NewBuilder(batch.None.Default())
	b.SetProducer(p.is.ID, p.is.Epoch, l.next, true)
	l.count = 1 + rnd.Int32N(2)
	for range l.count {
		value := make([]byte, 16+rnd.IntN(100))
		binary.BigEndian.PutUint64(value, uint64(p.is.ID))
		binary.BigEndian.PutUint64(value[8:], uint64(p.number))
		b.Add(w.Now, nil, value)
	}
	l.batch = b.AppendTo(nil, 0, kafka.NoEpoch)
}

// send sends or retries a partition's batch.
func (p *txnProducer) send(w *Workload, l *txnPartition) {
	if p.version < 2 && !l.in {
		p.add(w, l)
		return
	}
	to := l.Leader(w.World)
	if to == nil {
		return
	}
	l.in = true
	id, is, number, records := p.name(), p.is, p.number, append([]byte(nil), l.batch...)
	first := producer.GuardRequest{Producer: is.ID, Epoch: is.Epoch, Sequence: l.next, Version: p.version}
	write := func(q *cluster.Replica, respond func(kafka.Offset, error)) {
		if l.Name == cluster.OffsetsPartition {
			first.Sequence = 0
			w.commitIn(q, id, first, number, respond)
		} else {
			w.produceIn(q, id, first, records, respond)
		}
	}
	// Before version 2, a late offset commit cannot be distinguished from a commit in the next transaction, as in Apache Kafka.
	if w.rnd.IntN(12) == 0 && (p.version >= 2 || l.Name != cluster.OffsetsPartition) {
		w.comesLate(l.Name, func(to *broker) {
			if q := to.Replica(l.Name); q != nil {
				write(q, func(kafka.Offset, error) {})
			}
		})
	}
	l.Request(w.World, to, write, func(at kafka.Offset, err error) {
		if p.is != is || p.number != number || p.decision == history.Aborted {
			return // the producer has moved on without the response
		}
		if code := errcode.CodeOf(err); code != errcode.None {
			p.onError(w, "a write to "+l.Name.String(), code)
			return
		}
		if l.Name != cluster.OffsetsPartition {
			w.CheckAcknowledged(l.Name, at, is.ID, l.next, l.count)
			l.next += l.count
		}
		l.batch = nil
	})
}

// add adds a partition to the transaction.
func (p *txnProducer) add(w *Workload, l *txnPartition) {
	q := txncore.Add{TransactionalID: p.name(), Producer: p.is, Partitions: []kafka.TopicPartition{l.Name}, MayHold: true}
	p.request(w, false, &l.Name, func(kafka.ProducerID) logcore.Event { return q }, func(a txncore.Result) {
		if a.Code != errcode.None {
			p.onError(w, "AddPartitionsToTxn", a.Code)
			return
		}
		l.in = true
	})
}

// end sends EndTxn, which is retried until it succeeds.
func (p *txnProducer) end(w *Workload) {
	is, commit := p.is, p.decision == history.Committed
	p.request(w, p.version >= 2, nil, func(fresh kafka.ProducerID) logcore.Event {
		return txncore.End{TransactionalID: p.name(), Producer: is, Commit: commit, Version: p.version, Fresh: fresh}
	}, func(a txncore.Result) {
		if a.Code != errcode.None {
			p.onError(w, "EndTxn", a.Code)
			return
		}
		w.ledger.settle(w, p.number, p.decision)
		w.Event("transaction " + p.decision.String())
		if commit && w.Plan.Groups && p.perPartition[len(p.perPartition)-1].in {
			w.offsets[p.id] = p.number
		}
		unsure := p.unsure && p.version < 2
		p.become(w, a.Producer)
		if p.state = idle; unsure {
			p.state = uninitialized // reinitialize to get the next epoch
		}
	})
}

// onError handles an error response. After a fatal error, a producer without a competitor restarts, and any other producer stops.
func (p *txnProducer) onError(w *Workload, what string, code errcode.Code) {
	switch code {
	default:
		return // retriable
	case errcode.ProducerFenced, errcode.InvalidProducerEpoch, errcode.InvalidProducerIDMapping, errcode.InvalidTxnState, errcode.TransactionAbortable,
		errcode.OutOfOrderSequenceNumber, errcode.DuplicateSequenceNumber, errcode.CorruptMessage:
	}
	late := p.began > 0 && w.Now-p.began >= transactionMs || w.Count("clock jumped") > 0
	// A new coordinator does not know the previous epoch, which a producer that missed its epoch bump would need in order to continue.
	missedBump := p.state == uninitialized && p.is != txncore.NoProducer
	if p.latest(w) && !late && !missedBump || p.state == ending && code == errcode.InvalidTxnState {
		w.Failf("NoSpuriousFencing", "%s got %v for %s as %v, %d ms after its transaction %d started; %s",
			p.name(), code, what, p.is, w.Now-p.began, p.number, w.Describe())
	}
	w.Event("producer fenced")
	if p.latest(w) {
		p.waiting.Cancel()
		*p = txnProducer{id: p.id, version: p.version, is: txncore.NoProducer, waiting: p.waiting}
		return
	}
	clients := w.clients
	for i := range clients {
		if clients[i] == p {
			w.clients = append(clients[:i:i], clients[i+1:]...)
			return
		}
	}
}

// fetchOffset fetches the offset of the producer's group. It must come from the last committed transaction that included an offset, regardless of the
// outcomes of other transactions.
func (p *txnProducer) fetchOffset(w *Workload) {
	known := w.offsets[p.id]
	w.groups.FetchOffset(&p.waiting, p.name(), func(at int64, from coordinator.Log) {
		w.Event("transactional offset fetched")
		if at >= 0 && w.Outcome(at) != history.Committed || max(at, 0) < known && !from.Deposed() {
			w.Failf("OffsetsAndRecordsTogether", "broker %d (coordinator epoch %d, deposed=%t) returned the offset of transaction %d, which is %v; transaction %d "+
				"committed an offset", from.Replica.Broker.ID, from.Epoch, from.Deposed(), at, w.Outcome(at), known)
		}
	})
}
