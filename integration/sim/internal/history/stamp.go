package history

import (
	"encoding/binary"
	"fmt"

	"kvorum/protocol/batch"
)

// Outcome is the result of a transaction.
type Outcome int

// Transaction outcomes.
const (
	Undecided Outcome = iota
	Committed
	Aborted
)

// String returns the name of the outcome.
func (o Outcome) String() string { return [...]string{"undecided", "committed", "aborted"}[o] }

// OutcomeOf returns Committed if commit is true, and Aborted otherwise.
func OutcomeOf(commit bool) Outcome {
	if commit {
		return Committed
	}
	return Aborted
}

// Stamp holds the transactional attributes of a batch: the transaction number for a data batch, or the outcome for a marker. It is zero for other
// batches.
type Stamp struct {
	Epoch   int16 // producer epoch
	Number  int64
	Outcome Outcome
	// CoordinatorEpoch is the epoch of the coordinator that wrote the marker.
	CoordinatorEpoch int32
}

// String returns a suffix for the description of a batch.
func (s Stamp) String() string {
	switch {
	case s == Stamp{}:
		return ""
	case s.Outcome != Undecided:
		return fmt.Sprintf(", marker with epoch %d: %v", s.Epoch, s.Outcome)
	default:
		return fmt.Sprintf(", in transaction %d of epoch %d", s.Number, s.Epoch)
	}
}

func stampOf(v batch.View) Stamp {
	if !v.Transactional() {
		return Stamp{}
	}
	s := Stamp{Epoch: v.ProducerEpoch()}
	if m, ok, _ := v.EndTxn(); ok {
		s.Outcome, s.CoordinatorEpoch = OutcomeOf(m.Commit), m.CoordinatorEpoch
		return s
	}
	if it := v.Records(); it.Next() {
		switch r := it.Record(); {
		case r.Key != nil && len(r.Value) >= 10: // an offset commit, whose offset is the transaction number
			s.Number = int64(binary.BigEndian.Uint64(r.Value[2:]))
		case len(r.Value) >= 16:
			s.Number = int64(binary.BigEndian.Uint64(r.Value[8:]))
		}
	}
	return s
}
