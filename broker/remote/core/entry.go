package core

import (
	"iter"

	"kvorum/internal/kafka"
)

// The memory estimates of a catalog's parts, including their share of maps and of unused slice capacity.
const (
	entryBytes      = 175
	detailsBytes    = 64
	extraEpochBytes = 48
	epochIndexBytes = 80
)

// entry is the compact form in which a catalog stores a Segment. Every broker holds the segments of the whole cluster, and most of them have one leader
// epoch and no custom metadata. Such a segment is a single allocation of 80 bytes.
type entry struct {
	id                      SegmentID
	last                    kafka.Offset
	maxTimestampMs, eventMs int64
	// epoch holds the only leader epoch and the start offset, unless details is set. It is never modified, because Segment.Epochs refers to it.
	epoch         [1]kafka.EpochStart
	details       *details
	size          int32
	arrival       Arrival
	broker        kafka.BrokerID
	state         State
	txnIndexEmpty bool
	condemned     bool
}

// details holds the fields of a segment that does not fit the compact form.
type details struct {
	start  kafka.Offset
	epochs []kafka.EpochStart
	custom []byte
}

func newEntry(s *Segment) *entry {
	e := &entry{id: s.ID, last: s.Last, maxTimestampMs: s.MaxTimestampMs, arrival: s.Arrival, size: s.Size, txnIndexEmpty: s.TxnIndexEmpty, condemned: s.Condemned}
	if len(s.Epochs) == 1 && s.Epochs[0].Start == s.Start {
		e.epoch[0] = s.Epochs[0]
	} else {
		e.details = &details{start: s.Start, epochs: s.Epochs}
	}
	e.update(s)
	return e
}

// update sets the fields that a SegmentUpdated record carries.
func (e *entry) update(s *Segment) {
	e.state, e.broker, e.eventMs = s.State, s.Broker, s.EventMs
	switch {
	case e.details != nil:
		e.details.custom = s.Custom
	case s.Custom != nil:
		e.details = &details{e.epoch[0].Start, e.epoch[:], s.Custom}
	}
}

// segment expands the entry without allocating.
func (e *entry) segment() Segment {
	s := Segment{
		ID: e.id, Start: e.epoch[0].Start, Last: e.last, MaxTimestampMs: e.maxTimestampMs, EventMs: e.eventMs, Epochs: e.epoch[:],
		Arrival: e.arrival, Size: e.size, Broker: e.broker, State: e.state, TxnIndexEmpty: e.txnIndexEmpty, Condemned: e.condemned,
	}
	if d := e.details; d != nil {
		s.Start, s.Epochs, s.Custom = d.start, d.epochs, d.custom
	}
	return s
}

func (e *entry) memoryBytes() int64 {
	if d := e.details; d != nil {
		return int64(entryBytes + detailsBytes + (len(d.epochs)-1)*extraEpochBytes + len(d.custom))
	}
	return entryBytes
}

// spans yields the leader epochs in which the segment has records.
func (e *entry) spans() iter.Seq2[kafka.LeaderEpoch, span] {
	return func(yield func(kafka.LeaderEpoch, span) bool) {
		s := e.segment()
		for i, epoch := range s.Epochs {
			in := span{max(epoch.Start, s.Start), epochEnd(s.Epochs, i, s.Last+1), e}
			if in.first < in.end && !yield(epoch.Epoch, in) {
				return
			}
		}
	}
}
