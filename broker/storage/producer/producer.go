// Package producer tracks the producer state of one partition (ProducerStateManager, ProducerStateEntry and ProducerAppendInfo in Apache Kafka 4.3).
// It detects duplicate batches, rejects batches that are out of order or come from a fenced producer, and tracks open transactions.
//
// A partition's log owns one State and calls it under its append lock:
//
//	s.Begin(origin)
//	for every batch that has a producer ID:
//		earlier, duplicate, err := s.Add(view, transactionVersion)
//	... write the batches ...
//	completed := s.Commit(end)   // add the aborted ones to the transaction index
//
// The state does not change before Commit, and the next Begin discards an uncommitted append. The package does no I/O and reads no clock. The caller
// passes in times and handles the files. The package only encodes and decodes the content of .snapshot files (see Snapshot).
//
// Each entry uses about 200 bytes. Expire removes an entry after producer.id.expiration.ms without a batch. At most MaxIdle entries have no open
// transaction. Beyond that limit, the producers that have been idle longest are evicted as if they had expired. A producer with an open transaction
// is never removed. The transaction coordinator admits one such producer per transactional ID, and ends its transaction after
// transaction.max.timeout.ms.
//
//kvorum:pure
package producer

import (
	"cmp"
	"math"
	"slices"

	"kvorum/internal/kafka"
)

// MaxIdle limits the number of producers without an open transaction per partition. Apache Kafka has no such limit. Every InitProducerId request
// allocates a new ID, so a day of short-lived clients could otherwise exhaust memory.
const MaxIdle = 100_000

// Retained is the number of batches retained per producer. A client has at most five requests in flight (ProducerStateEntry.NUM_BATCHES_TO_RETAIN).
const Retained = 5

// NoEpoch is the epoch of a producer that has not written, and of a batch
// without a producer.
const NoEpoch int16 = -1

// NoSequence is the sequence number of batches that have none, such as those that coordinators write.
const NoSequence int32 = -1

// Origin identifies the source of a batch, which determines how it is validated (AppendOrigin).
type Origin uint8

const (
	// Client is a producer. Its batches are checked for duplicates, epoch and sequence number.
	Client Origin = iota
	// Coordinator is the group coordinator or the transaction coordinator of this broker. Its batches have no sequence numbers, so only the epoch is
	// checked.
	Coordinator
	// Replication is the partition's leader, or the log itself during recovery. The leader has already validated the batches, so none is rejected for
	// its epoch or sequence number.
	Replication
)

// Batch is the retained metadata of an appended batch.
type Batch struct {
	// LastSequence is the sequence number of its last record.
	LastSequence int32
	// OffsetDelta is LastOffset minus the first record's offset.
	OffsetDelta int32
	LastOffset  kafka.Offset
	// TimestampMs is the batch's largest timestamp.
	TimestampMs int64
}

// FirstOffset returns the offset of the batch's first record.
func (b Batch) FirstOffset() kafka.Offset { return b.LastOffset - kafka.Offset(b.OffsetDelta) }

// FirstSequence returns the sequence number of the batch's first record.
func (b Batch) FirstSequence() int32 { return Decrement(b.LastSequence, b.OffsetDelta) }

// Increment adds by to a sequence number, wrapping from the largest int32 to 0 (DefaultRecordBatch.incrementSequence).
func Increment(sequence, by int32) int32 {
	if sequence > math.MaxInt32-by {
		return by - (math.MaxInt32 - sequence) - 1
	}
	return sequence + by
}

// Decrement is the inverse of Increment.
func Decrement(sequence, by int32) int32 {
	if sequence < by {
		return math.MaxInt32 - (by - sequence) + 1
	}
	return sequence - by
}

// Entry is the state of one producer.
type Entry struct {
	ID    kafka.ProducerID
	Epoch int16 // NoEpoch before its first batch or marker
	// CoordinatorEpoch is the coordinator epoch of the last marker, or -1 if there has been none.
	CoordinatorEpoch int32
	// TimestampMs is the largest timestamp of the producer's last batch, or the timestamp of its last marker. Expiration is measured from it.
	TimestampMs int64
	// TransactionFirst is the first offset of the open transaction, or NoOffset.
	TransactionFirst kafka.Offset

	// batches[:count] are the latest batches, oldest first. All of them belong to Epoch.
	batches [Retained]Batch
	count   uint8
}

// blank returns the initial entry of an unknown producer.
func blank(id kafka.ProducerID) Entry {
	return Entry{ID: id, Epoch: NoEpoch, CoordinatorEpoch: -1, TimestampMs: -1, TransactionFirst: kafka.NoOffset}
}

// Batches returns the retained batches, oldest first. The slice aliases e.
func (e *Entry) Batches() []Batch { return e.batches[:e.count] }

// Last returns the latest batch, or false if none is retained.
func (e *Entry) Last() (Batch, bool) {
	if e.count == 0 {
		return Batch{LastSequence: NoSequence, LastOffset: kafka.NoOffset}, false
	}
	return e.batches[e.count-1], true
}

// LastSequence returns the sequence number of the latest record, or NoSequence.
func (e *Entry) LastSequence() int32 { b, _ := e.Last(); return b.LastSequence }

func (e *Entry) setEpoch(epoch int16) {
	if e.Epoch != epoch {
		e.Epoch, e.count = epoch, 0
	}
}

func (e *Entry) push(b Batch) {
	if e.count == Retained {
		copy(e.batches[:], e.batches[1:])
		e.count--
	}
	e.batches[e.count] = b
	e.count++
}

// find returns the retained batch that has exactly this epoch and these sequence numbers.
func (e *Entry) find(epoch int16, first, last int32) (Batch, bool) {
	if e.Epoch != epoch {
		return Batch{}, false
	}
	for _, b := range e.batches[:e.count] {
		if b.LastSequence == last && b.FirstSequence() == first {
			return b, true
		}
	}
	return Batch{}, false
}

// State is the producer state of one partition. It is not safe for concurrent use, and the log's lock guards it. The zero value is not usable. Use
// New.
type State struct {
	expirationMs int64
	producers    map[kafka.ProducerID]*Entry
	// idle counts the producers without an open transaction.
	idle int
	// open contains the transactions that have no marker yet. unreplicated contains those whose marker is at or above the high watermark. Both are
	// sorted by first offset.
	open, unreplicated []transaction
	// end is the offset up to which the log is folded into the state.
	end     kafka.Offset
	reset   resetTrigger
	pending pending
	// guarded contains the producers whose verification is in progress. guards is the last guard that was issued.
	guarded map[kafka.ProducerID]*guarded
	guards  kafka.Guard
}

// transaction is the offset range of one transaction. last is the offset of its marker.
type transaction struct {
	producer    kafka.ProducerID
	first, last kafka.Offset
}

// New returns the empty state of a log that starts at offset start. expirationMs is producer.id.expiration.ms.
func New(start kafka.Offset, expirationMs int64) *State {
	return &State{expirationMs: expirationMs, end: start}
}

// SetExpiration changes producer.id.expiration.ms.
func (s *State) SetExpiration(ms int64) { s.expirationMs = ms }

// End returns the offset (exclusive) up to which the log has been folded into s (mapEndOffset).
func (s *State) End() kafka.Offset { return s.end }

// SetEnd sets the end offset without changing any producer. It is used after appending batches that have no producer ID, and after a replay.
func (s *State) SetEnd(end kafka.Offset) { s.end = end }

// Len returns the number of producers.
func (s *State) Len() int { return len(s.producers) }

// Get returns the state of a producer.
func (s *State) Get(id kafka.ProducerID) (Entry, bool) {
	if e := s.producers[id]; e != nil {
		return *e, true
	}
	return Entry{}, false
}

// Entries returns a copy of all entries, sorted by producer ID, for DescribeProducers and Snapshot.
func (s *State) Entries() []Entry {
	all := make([]Entry, 0, len(s.producers))
	for _, e := range s.producers {
		all = append(all, *e)
	}
	slices.SortFunc(all, func(a, b Entry) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// Clear resets the state to an empty log that starts and ends at offset (truncateFullyAndStartAt, and the first half of truncateAndReload).
func (s *State) Clear(offset kafka.Offset) {
	clear(s.producers)
	clear(s.guarded)
	s.open, s.unreplicated, s.idle = nil, nil, 0
	s.pending.reset(s.pending.origin)
	s.end = offset
}

// Load replaces the state with the entries of a snapshot taken at offset. The caller then adds the log's batches from that offset onward. Load does
// not expire producers. Expiration uses record timestamps, so a producer that writes old records would look expired while its retries are still in
// flight.
func (s *State) Load(entries []Entry, offset kafka.Offset) {
	s.Clear(offset)
	for i := range entries {
		e := entries[i]
		s.put(&e)
		if e.TransactionFirst != kafka.NoOffset {
			s.start(transaction{producer: e.ID, first: e.TransactionFirst, last: kafka.NoOffset})
		}
	}
}

// Expire removes the producers that have been idle for producer.id.expiration.ms and have no open transaction, and returns their number.
func (s *State) Expire(nowMs int64) int {
	s.expireGuards(nowMs)
	before := len(s.producers)
	for id, e := range s.producers {
		if e.TransactionFirst == kafka.NoOffset && nowMs-e.TimestampMs >= s.expirationMs {
			delete(s.producers, id)
			s.idle--
		}
	}
	return before - len(s.producers)
}

// put stores e as the entry of its producer, updates the idle count, and enforces MaxIdle.
func (s *State) put(e *Entry) {
	if s.producers == nil {
		s.producers = make(map[kafka.ProducerID]*Entry)
	}
	old := s.producers[e.ID]
	if old != nil && old.TransactionFirst == kafka.NoOffset {
		s.idle--
	}
	if e.TransactionFirst == kafka.NoOffset {
		s.idle++
	}
	if old != nil {
		*old = *e
	} else {
		kept := *e
		s.producers[e.ID] = &kept
	}
	if s.idle > MaxIdle {
		s.evict()
	}
}

// evict removes the MaxIdle/16 producers that have been idle longest. Evicting in bulk amortizes the sort over that number of appends.
func (s *State) evict() {
	idle := make([]*Entry, 0, s.idle)
	for _, e := range s.producers {
		if e.TransactionFirst == kafka.NoOffset {
			idle = append(idle, e)
		}
	}
	slices.SortFunc(idle, func(a, b *Entry) int {
		return cmp.Or(cmp.Compare(a.TimestampMs, b.TimestampMs), cmp.Compare(a.ID, b.ID))
	})
	for _, e := range idle[:MaxIdle/16] {
		delete(s.producers, e.ID)
		s.idle--
	}
}
