package producer

import (
	"maps"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// A producer's first transactional batch opens its transaction in a partition, and only a marker ends it. The leader therefore first verifies with
// the transaction coordinator that the partition is part of the transaction (KIP-890). Otherwise no marker would ever be written. The transaction may
// end between the verification and the append, so the verification is tied to a guard. The guard is valid until the transaction starts or ends in the
// log.

// GuardRequest describes a transactional batch that may be the first of its transaction.
type GuardRequest struct {
	Producer kafka.ProducerID
	Epoch    int16
	Sequence int32
	// Version is the transaction protocol version. From version 2, every transaction has its own epoch, which starts at sequence number 0.
	Version int16
	// EpochStart is the offset at which the current leader epoch starts. The log sets it.
	EpochStart kafka.Offset
}

// guarded is the state of a producer whose verification is in progress.
type guarded struct {
	guard kafka.Guard
	// first is the batch with the lowest sequence number seen so far. If a later batch were appended before it, it would be permanently out of order.
	first   GuardRequest
	sinceMs int64
	// adopted is the open transaction of an earlier epoch that the verified batch may continue (Adopt), or nil.
	adopted *Transaction
}

const (
	// maxGuarded limits the number of producers with a verification in progress, just as MaxIdle limits the number of known producers.
	maxGuarded = MaxIdle
	// guardedMs is the time after which an unused guard expires. A request between brokers takes at most request.timeout.ms, whose default is half of
	// this.
	guardedMs = 60_000
)

// Guard returns the guard with which a transactional batch must be appended. It is either kafka.OpenTransaction or a guard that may be used once the
// coordinator has verified the partition.
func (s *State) Guard(b GuardRequest, nowMs int64) (kafka.Guard, error) {
	if e := s.producers[b.Producer]; e != nil {
		if b.Epoch < e.Epoch {
			return 0, staleEpoch(&update{Entry: *e}, b.Epoch)
		}
		if e.continues(b) {
			return kafka.OpenTransaction, nil
		}
	}
	g := s.guarded[b.Producer]
	switch {
	case g == nil:
		if len(s.guarded) >= maxGuarded {
			s.expireGuards(nowMs)
		}
		if len(s.guarded) >= maxGuarded {
			return 0, errcode.New(errcode.NotEnoughReplicas, "too many producers (%d) are waiting for transaction verification", len(s.guarded))
		}
		if s.guarded == nil {
			s.guarded = make(map[kafka.ProducerID]*guarded)
		}
		s.guards++
		g = &guarded{guard: s.guards, first: b, sinceMs: nowMs}
		s.guarded[b.Producer] = g
	case b.Epoch > g.first.Epoch, b.Epoch == g.first.Epoch && b.Sequence < g.first.Sequence:
		g.first = b
	}
	g.sinceMs = nowMs // The coordinator may have been unavailable for a long time.
	return g.guard, nil
}

// inTransaction reports whether the producer has an open transaction in the given epoch.
func (e *Entry) inTransaction(epoch int16) bool {
	return e.TransactionFirst != kafka.NoOffset && e.Epoch == epoch
}

// continues reports whether a batch certainly belongs to the producer's open transaction. If the transaction has no batch in the current leader epoch,
// its marker may have been lost with the tail of the log. Sequence number 0 may come from another producer that was given the same epoch.
func (e *Entry) continues(b GuardRequest) bool {
	last, _ := e.Last()
	return e.inTransaction(b.Epoch) && b.Sequence != 0 && last.LastOffset >= b.EpochStart
}

// SetGuard sets the guard of the current append. It must be called after Begin.
func (s *State) SetGuard(g kafka.Guard) { s.pending.guard = g }

// checkGuard rejects a batch that would open a transaction without a valid guard, and a batch that has overtaken the transaction's first batch.
func (s *State) checkGuard(u *update, v batch.View) error {
	presented := s.pending.guard
	if presented == 0 || !v.Transactional() || u.inTransaction(v.ProducerEpoch()) {
		return nil
	}
	g := s.guarded[u.ID]
	if g == nil || g.guard != presented {
		return errcode.New(errcode.InvalidTxnState, "producer %d has no open transaction, and its transaction verification is no longer valid", u.ID)
	}
	first := v.BaseSequence()
	switch {
	case s.pending.origin != Client || v.ProducerEpoch() != g.first.Epoch:
		return nil
	case !u.unknown: // The usual sequence check applies. The lowest sequence number seen may belong to a delayed old batch.
		return nil
	case first > g.first.Sequence:
		return errcode.New(errcode.OutOfOrderSequenceNumber, "producer %d sent sequence number %d before %d", u.ID, first, g.first.Sequence)
	case g.first.Version >= 2 && first != 0:
		return errcode.New(errcode.OutOfOrderSequenceNumber, "producer %d started epoch %d with sequence number %d, expected 0", u.ID, g.first.Epoch, first)
	}
	return nil
}

// dropGuard invalidates a producer's guard after one of its batches or markers has resulted in state e. A delayed batch or marker from an earlier
// epoch does not affect the transaction that is being verified. In version 2, that transaction starts in the epoch of the previous transaction's
// marker, so only a marker with a later epoch ends it.
func (s *State) dropGuard(e *Entry) {
	g, ended := s.guarded[e.ID], e.TransactionFirst == kafka.NoOffset
	switch {
	case g == nil, e.Epoch < g.first.Epoch, ended && e.Epoch == g.first.Epoch && g.first.Version >= 2, ended && planted.Is(planted.KeepGuards):
	default:
		delete(s.guarded, e.ID)
	}
}

// Inherit copies the guards from the State of the log that this log replaces. Both logs have the same records, so a verification is valid for both.
func (s *State) Inherit(from *State) {
	s.guards, s.guarded = from.guards, make(map[kafka.ProducerID]*guarded, len(from.guarded))
	for id, g := range from.guarded {
		own := *g
		s.guarded[id] = &own
	}
}

// expireGuards removes the guards that have not been requested for guardedMs.
func (s *State) expireGuards(nowMs int64) {
	maps.DeleteFunc(s.guarded, func(_ kafka.ProducerID, g *guarded) bool { return nowMs-g.sinceMs >= guardedMs })
}
