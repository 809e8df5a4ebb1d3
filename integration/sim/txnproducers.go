package sim

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// txnProducer is a producer with a transactional ID. With protocol version 2, ending a transaction bumps the producer epoch, and leaders add
// partitions to the transaction (KIP-890). With earlier versions, the producer adds partitions itself and requests an epoch bump if it cannot know
// which writes are still in flight (KIP-360).
//
// Invariants, in addition to the oracle's:
//
//	NoSpuriousFencing          a producer gets a fatal error only if it has a competitor or has timed out
//	OffsetsAndRecordsTogether  an offset committed in a transaction becomes visible when the
//	                           transaction commits, and is never lost
type txnProducer struct {
	id           int
	version      int16
	is           txncore.Producer
	state        phase
	number       int64   // the current transaction's number, set before its first batch
	left         int     // batches still to be created
	decision     outcome // set once the producer has decided
	unsure       bool    // whether unacknowledged batches may still arrive
	began        int64   // the earliest time at which the transaction may have started, in ms
	wakes        int64   // the producer is stalled until this time
	perPartition []*txnPartition
	waiting      waiting // the outstanding coordinator request
}

// phase is the state of a txnProducer.
type phase int

const (
	uninitialized phase = iota // no producer ID and epoch yet
	idle
	writing
	ending
)

// txnPartition is a partitionClient that also tracks whether the partition is in the transaction.
type txnPartition struct {
	partitionClient
	in bool
}

func (p *txnProducer) name() string { return fmt.Sprintf("copier-%d", p.id) }

// latest reports whether no later client has started with the same transactional ID.
func (p *txnProducer) latest(w *World) bool { return w.transactions.latest[p.id] == p }

// act performs the producer's next action.
func (p *txnProducer) act(w *World) {
	if p.waiting.busy(w.now) || p.wakes > w.now && !w.healing {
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
	w *World, late bool, about *kafka.TopicPartition, event func(fresh kafka.ProducerID) logcore.Event, answered func(txncore.Result),
) {
	leader, _ := w.leaderBy(w.brokers[w.transactions.rnd.IntN(brokerCount)], transactionsPartition)
	if leader == kafka.NoLeader {
		return
	}
	call := p.waiting.begin(w.now)
	w.callTxnCoordinator(w.brokers[leader], &txnRequest{
		from: outside, event: event, about: about, over: func() bool { return !late && (p.waiting.call != call || !p.waiting.busy(w.now)) },
		onResponse: func(a txncore.Result) {
			if p.waiting.done(call) {
				answered(a)
			}
		},
	})
}

// begin sends InitProducerId, with the current producer ID and epoch if the producer has them.
func (p *txnProducer) begin(w *World) {
	is := p.is
	p.request(w, false, nil, func(fresh kafka.ProducerID) logcore.Event {
		return txncore.Init{TransactionalID: p.name(), TimeoutMs: transactionMs, Expected: is, Fresh: fresh}
	}, func(a txncore.Result) {
		if a.Code != errcode.None {
			p.onError(w, "InitProducerId", a.Code)
			return
		}
		w.event("transactional producer initialized")
		p.become(w, a.Producer)
		p.state = idle
	})
}

// become adopts a producer ID and epoch. Sequence numbers restart in a new epoch.
func (p *txnProducer) become(w *World, is txncore.Producer) {
	if is.Epoch < 0 || is.Epoch == 1<<15-1 {
		w.fail("NoSpuriousFencing", "%s changed from %v to %v, which cannot be fenced", p.name(), p.is, is)
	}
	if p.is.ID != is.ID && p.is != txncore.NoProducer {
		w.event("producer epochs exhausted")
	}
	if p.is != is {
		p.perPartition = nil
		for _, name := range names() {
			p.perPartition = append(p.perPartition, &txnPartition{partitionClient: partitionClient{name: name}})
		}
		if w.plan.Groups {
			p.perPartition = append(p.perPartition, &txnPartition{partitionClient: partitionClient{name: offsetsPartition}})
		}
	}
	for _, l := range p.perPartition {
		l.in = false
	}
	p.is, p.number, p.unsure, p.decision, p.began = is, 0, false, undecided, 0
}

// actIdle acts between transactions. It starts the next transaction, fetches the group's offset, or starts a competitor.
func (p *txnProducer) actIdle(w *World) {
	rnd := w.transactions.rnd
	switch n := rnd.IntN(40); {
	case w.healing:
	case n == 0 && p.latest(w) && len(w.transactions.clients) == transactionalIDs:
		p.startCompetitor(w)
	case n < 8 && w.plan.Groups:
		p.fetchOffset(w)
	default:
		w.transactions.number++
		p.number, p.left, p.state = w.transactions.number, 1+rnd.IntN(4), writing
	}
}

func (p *txnProducer) startCompetitor(w *World) {
	w.tracef("%s (%v) gets a competitor", p.name(), p.is)
	w.transactions.enter(p.id, p.version)
}

// write creates, sends or retries a batch, or decides the transaction's outcome.
func (p *txnProducer) write(w *World) {
	rnd := w.transactions.rnd
	var pending []*txnPartition
	written := false
	for _, l := range p.perPartition {
		written = written || l.in
		if l.batch != nil {
			pending = append(pending, l)
		}
	}
	switch n := rnd.IntN(6000); {
	case w.healing && !written && len(pending) == 0:
		p.state = idle
	case n == 0 && !w.healing:
		p.wakes = w.now + rnd.Int64N(2*transactionMs)
	case n == 1 && !w.healing && p.latest(w) && len(w.transactions.clients) == transactionalIDs:
		p.startCompetitor(w)
	case p.left > 0 && !w.healing && (len(pending) == 0 || n%2 == 0):
		p.fill(w, p.perPartition[rnd.IntN(len(p.perPartition))])
	case len(pending) == 0:
		p.state, p.decision = ending, committed
		if n%3 == 0 {
			p.decision = aborted
		}
	case n < 30 && (written || p.version >= 2): // otherwise there is no transaction to end yet
		p.state, p.decision, p.unsure = ending, aborted, true
	default:
		p.send(w, pending[rnd.IntN(len(pending))])
	}
}

// fill builds a batch for a partition that has none pending. Its records contain the transaction number.
func (p *txnProducer) fill(w *World, l *txnPartition) {
	if l.batch != nil {
		return
	}
	p.left--
	if p.began == 0 {
		p.began = w.now
	}
	rnd := w.transactions.rnd
	b := batch.NewBuilder(batch.None.Default())
	b.SetProducer(p.is.ID, p.is.Epoch, l.next, true)
	l.count = 1 + rnd.Int32N(2)
	for range l.count {
		value := make([]byte, 16+rnd.IntN(100))
		binary.BigEndian.PutUint64(value, uint64(p.is.ID))
		binary.BigEndian.PutUint64(value[8:], uint64(p.number))
		b.Add(w.now, nil, value)
	}
	l.batch = b.AppendTo(nil, 0, kafka.NoEpoch)
}

// send sends or retries a partition's batch.
func (p *txnProducer) send(w *World, l *txnPartition) {
	if p.version < 2 && !l.in {
		p.add(w, l)
		return
	}
	to := l.leader(w)
	if to == nil {
		return
	}
	l.in = true
	id, is, number, records := p.name(), p.is, p.number, append([]byte(nil), l.batch...)
	first := producer.GuardRequest{Producer: is.ID, Epoch: is.Epoch, Sequence: l.next, Version: p.version}
	write := func(q *partition, respond func(kafka.Offset, error)) {
		if l.name == offsetsPartition {
			first.Sequence = 0
			q.commitIn(id, first, number, respond)
		} else {
			q.produceIn(id, first, records, respond)
		}
	}
	// Before version 2, a late offset commit cannot be distinguished from a commit in the next transaction, as in Apache Kafka.
	if w.transactions.rnd.IntN(12) == 0 && (p.version >= 2 || l.name != offsetsPartition) {
		w.transactions.comesLate(w, l.name, func(to *broker) {
			if q := to.partition(l.name); q != nil {
				write(q, func(kafka.Offset, error) {})
			}
		})
	}
	l.request(w, to, write, func(at kafka.Offset, err error) {
		if p.is != is || p.number != number || p.decision == aborted {
			return // the producer has moved on without the response
		}
		if code := errcode.CodeOf(err); code != errcode.None {
			p.onError(w, "a write to "+l.name.String(), code)
			return
		}
		if l.name != offsetsPartition {
			w.oracle.acknowledged(w, l.name, at, is.ID, l.next, l.count)
			l.next += l.count
		}
		l.batch = nil
	})
}

// add adds a partition to the transaction.
func (p *txnProducer) add(w *World, l *txnPartition) {
	q := txncore.Add{TransactionalID: p.name(), Producer: p.is, Partitions: []kafka.TopicPartition{l.name}, MayHold: true}
	p.request(w, false, &l.name, func(kafka.ProducerID) logcore.Event { return q }, func(a txncore.Result) {
		if a.Code != errcode.None {
			p.onError(w, "AddPartitionsToTxn", a.Code)
			return
		}
		l.in = true
	})
}

// end sends EndTxn, which is retried until it succeeds.
func (p *txnProducer) end(w *World) {
	is, commit := p.is, p.decision == committed
	p.request(w, p.version >= 2, nil, func(fresh kafka.ProducerID) logcore.Event {
		return txncore.End{TransactionalID: p.name(), Producer: is, Commit: commit, Version: p.version, Fresh: fresh}
	}, func(a txncore.Result) {
		if a.Code != errcode.None {
			p.onError(w, "EndTxn", a.Code)
			return
		}
		w.transactions.ledger.settle(w, p.number, p.decision)
		w.event("transaction " + p.decision.String())
		if commit && w.plan.Groups && p.perPartition[len(p.perPartition)-1].in {
			w.transactions.offsets[p.id] = p.number
		}
		unsure := p.unsure && p.version < 2
		p.become(w, a.Producer)
		if p.state = idle; unsure {
			p.state = uninitialized // reinitialize to get the next epoch
		}
	})
}

// onError handles an error response. After a fatal error, a producer without a competitor restarts, and any other producer stops.
func (p *txnProducer) onError(w *World, what string, code errcode.Code) {
	switch code {
	default:
		return // retriable
	case errcode.ProducerFenced, errcode.InvalidProducerEpoch, errcode.InvalidProducerIDMapping, errcode.InvalidTxnState, errcode.TransactionAbortable,
		errcode.OutOfOrderSequenceNumber, errcode.DuplicateSequenceNumber, errcode.CorruptMessage:
	}
	late := p.began > 0 && w.now-p.began >= transactionMs || w.coverage["clock jumped"] > 0
	// A new coordinator does not know the previous epoch, which a producer that missed its epoch bump would need in order to continue.
	missedBump := p.state == uninitialized && p.is != txncore.NoProducer
	if p.latest(w) && !late && !missedBump || p.state == ending && code == errcode.InvalidTxnState {
		w.fail("NoSpuriousFencing", "%s got %v for %s as %v, %d ms after its transaction %d started; %s",
			p.name(), code, what, p.is, w.now-p.began, p.number, w.describe())
	}
	w.event("producer fenced")
	if p.latest(w) {
		*p = txnProducer{id: p.id, version: p.version, is: txncore.NoProducer, waiting: waiting{call: p.waiting.call}}
		return
	}
	clients := w.transactions.clients
	for i := range clients {
		if clients[i] == p {
			w.transactions.clients = append(clients[:i:i], clients[i+1:]...)
			return
		}
	}
}

// fetchOffset fetches the offset of the producer's group. It must come from the last committed transaction that included an offset, regardless of the
// outcomes of other transactions.
func (p *txnProducer) fetchOffset(w *World) {
	to := w.coordinatorNow()
	if to == nil {
		return
	}
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Version, q.RequireStable = 8, true
	q.Groups = []kmsg.OffsetFetchRequestGroup{{
		Group: p.name(), Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topics[0], Partitions: []int32{rising}}},
	}}
	t := w.transactions
	known := t.offsets[p.id]
	w.callGroupCoordinator(&p.waiting, p.name(), to, q, func(from *groupCoordinator, r kmsg.Response) func() {
		g := r.(*kmsg.OffsetFetchResponse).Groups[0]
		if g.ErrorCode != 0 || g.Topics[0].Partitions[0].ErrorCode != 0 {
			return func() {}
		}
		w.event("transactional offset fetched")
		at := g.Topics[0].Partitions[0].Offset
		if at >= 0 && t.ledger.decided[at] != committed || max(at, 0) < known && !from.deposed() {
			w.fail("OffsetsAndRecordsTogether", "broker %d (coordinator epoch %d, deposed=%t) returned the offset of transaction %d, which is %v; transaction %d "+
				"committed an offset", from.b.id, from.epoch, from.deposed(), at, t.ledger.decided[at], known)
		}
		return func() {}
	})
}
