package producer

import (
	"kvorum/internal/invariant"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// pending is an append that has been validated but not yet written. Its memory is reused across appends.
type pending struct {
	origin    Origin
	guard     kafka.Guard
	ends      *Transaction // the only transaction that a marker may end, or nil for any
	updates   []update
	index     map[kafka.ProducerID]int // index into updates; omits the first, because most appends have only one producer
	started   []transaction
	completed []Completed
	barrier   bool         // the append contains a producer barrier, or crosses a producer reset
	trigger   resetTrigger // State.reset after the append
}

// update is the state that a producer will have after the append.
type update struct {
	Entry
	// unknown is true if the producer had no entry before this append. Any sequence number is then accepted, because retention may have deleted the
	// producer's records.
	unknown bool
}

// find returns the update of a producer, or nil if the append has not touched it.
func (p *pending) find(id kafka.ProducerID) *update {
	if len(p.updates) > 0 && p.updates[0].ID == id {
		return &p.updates[0]
	}
	if i, ok := p.index[id]; ok {
		return &p.updates[i]
	}
	return nil
}

func (p *pending) reset(origin Origin) {
	p.origin, p.guard, p.barrier = origin, 0, false
	p.ends = nil
	clear(p.index)
	p.updates, p.started, p.completed = p.updates[:0], p.started[:0], p.completed[:0]
}

// Begin starts an append. It discards the previous append if that was not committed.
func (s *State) Begin(origin Origin) {
	s.pending.reset(origin)
	s.pending.trigger = s.reset
}

// Add validates one batch of the append against the state and the batches added before it. The batch must have its final offsets. A batch without a
// producer ID has no effect, unless it is a producer barrier.
//
// If a client's batch matches a retained batch, it is a duplicate. Add then returns the original batch, and the append must not be written.
// transactionVersion comes from the WriteTxnMarkers request and applies only to markers. It is 0 if unknown.
//
// Add returns the protocol errors OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED, INVALID_TXN_STATE (a batch
// outside its producer's open transaction), NOT_ENOUGH_REPLICAS (a batch that must wait for an older transaction to end), CONCURRENT_TRANSACTIONS (see
// SetEnds) and CORRUPT_MESSAGE (an invalid marker). It never returns UNKNOWN_PRODUCER_ID, because since Apache Kafka 2.4 an unknown producer may start
// with any sequence number. After an error, the caller must discard the append.
func (s *State) Add(v batch.View, transactionVersion int16) (earlier Batch, duplicate bool, err error) {
	if s.pending.trigger.enter(v.Epoch()) || v.Barrier() {
		s.pending.addBarrier()
	}
	id := v.ProducerID()
	if id < 0 {
		return Batch{}, false, nil
	}
	if v.Control() {
		return Batch{}, false, s.addMarker(v, transactionVersion)
	}
	first, last := v.BaseSequence(), sequenceOfLast(v)
	if s.pending.origin == Client {
		if e := s.producers[id]; e != nil {
			if b, found := e.find(v.ProducerEpoch(), first, last); found {
				return b, true, nil
			}
		}
	}
	u := s.update(id)
	if err := s.checkData(u, v); err != nil {
		return Batch{}, false, err
	}
	return Batch{}, false, s.addData(u, v, last)
}

func sequenceOfLast(v batch.View) int32 {
	if v.BaseSequence() == NoSequence {
		return NoSequence
	}
	return Increment(v.BaseSequence(), int32(v.LastOffset()-v.BaseOffset()))
}

// update returns the pending entry of a producer.
func (s *State) update(id kafka.ProducerID) *update {
	p := &s.pending
	if u := p.find(id); u != nil {
		return u
	}
	u := update{unknown: true, Entry: blank(id)}
	if e := s.producers[id]; e != nil && (!p.barrier || e.TransactionFirst != kafka.NoOffset) {
		u = update{Entry: *e, unknown: e.Epoch == NoEpoch}
	}
	if p.barrier {
		u.count = 0
	}
	if u.count == 0 && u.TransactionFirst != kafka.NoOffset { // The transaction was open at a reset, and may continue.
		u.unknown = true
	}
	if len(p.updates) > 0 {
		if p.index == nil {
			p.index = make(map[kafka.ProducerID]int)
		}
		p.index[id] = len(p.updates)
	}
	p.updates = append(p.updates, u)
	return &p.updates[len(p.updates)-1]
}

// checkData validates a data batch. It checks the epoch first, because a producer can recover from being fenced but not from INVALID_TXN_STATE
// (KAFKA-19690).
func (s *State) checkData(u *update, v batch.View) error {
	if s.pending.origin == Replication {
		return nil
	}
	if v.ProducerEpoch() < u.Epoch {
		return staleEpoch(u, v.ProducerEpoch())
	}
	if err := s.checkOlderEnded(u, v); err != nil {
		return err
	}
	if err := s.checkGuard(u, v); err != nil || s.pending.origin != Client {
		return err
	}
	return u.checkSequence(v.ProducerEpoch(), v.BaseSequence())
}

func staleEpoch(u *update, epoch int16) error {
	return errcode.New(errcode.InvalidProducerEpoch, "producer %d sent epoch %d, but its current epoch is %d", u.ID, epoch, u.Epoch)
}

func (u *update) checkSequence(epoch int16, first int32) error {
	if epoch != u.Epoch {
		if first != 0 && u.Epoch != NoEpoch {
			return errcode.New(errcode.OutOfOrderSequenceNumber,
				"producer %d started epoch %d with sequence number %d, expected 0 (previous epoch %d)", u.ID, epoch, first, u.Epoch)
		}
		return nil
	}
	last := u.LastSequence()
	// Compare in 64 bits, as Apache Kafka does. Increment would let -1 follow a producer that has no sequence number.
	if u.unknown || int64(first) == int64(last)+1 || first == 0 && last == maxSequence {
		return nil
	}
	return errcode.New(errcode.OutOfOrderSequenceNumber,
		"producer %d sent out-of-order sequence number %d; its last sequence number is %d", u.ID, first, last)
}

const maxSequence = 1<<31 - 1

func (s *State) addData(u *update, v batch.View, lastSequence int32) error {
	u.setEpoch(v.ProducerEpoch())
	u.push(Batch{
		LastSequence: lastSequence,
		OffsetDelta:  int32(v.LastOffset() - v.BaseOffset()),
		LastOffset:   v.LastOffset(),
		TimestampMs:  v.MaxTimestamp(),
	})
	u.TimestampMs = v.MaxTimestamp()
	switch open := u.TransactionFirst != kafka.NoOffset; {
	case open && !v.Transactional():
		return errcode.New(errcode.InvalidTxnState,
			"producer %d sent a non-transactional batch while its transaction from offset %d is open", u.ID, u.TransactionFirst)
	case !open && v.Transactional():
		u.TransactionFirst = v.BaseOffset()
		s.pending.started = append(s.pending.started, transaction{producer: u.ID, first: v.BaseOffset(), last: kafka.NoOffset})
	}
	return nil
}

// Commit applies the append to the state after it has been written. end is the new log end offset. Commit returns the transactions that the append
// completed, in marker order. The caller adds the aborted ones to the transaction index. The slice is valid until the next Begin.
func (s *State) Commit(end kafka.Offset) []Completed {
	p := &s.pending
	for i := range p.updates {
		s.put(&p.updates[i].Entry)
		s.dropGuard(&p.updates[i].Entry)
	}
	if p.barrier {
		s.forget(p)
	}
	for _, t := range p.started {
		s.start(t)
	}
	for i := range p.completed {
		s.complete(&p.completed[i])
	}
	if end < s.end {
		invariant.Broken("producer state end offset moved backward from %d to %d", s.end, end)
	}
	s.end, s.reset = end, p.trigger
	done := p.completed
	p.reset(p.origin)
	return done
}

// Replay applies one batch that is already in the log, and returns the result of Commit. A batch that affects no producer leaves End unchanged.
func (s *State) Replay(v batch.View) ([]Completed, error) {
	if !AffectedBy(v) {
		s.EnterEpoch(v.Epoch())
		return nil, nil
	}
	s.Begin(Replication)
	if _, _, err := s.Add(v, 0); err != nil {
		return nil, err
	}
	return s.Commit(v.EndOffset()), nil
}
