package core

import (
	"encoding/binary"
	"fmt"

	"github.com/tidwall/btree"
	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// state is the state of one partition of __transaction_state. Other packages see only the logcore.State interface.
type state struct {
	end     kafka.Offset
	entries btree.Map[string, *entry] // by transactional ID
	// held contains the requests that are waiting for a transactional ID's transaction to complete, in arrival order. The lists are immutable.
	held btree.Map[string, []held]
	// lost is the offset at which records are missing. If an ID's latest record is before it, the outcome of its transaction is unknown (see inDoubt).
	lost kafka.Offset
}

// New returns the state of an empty partition.
func New() logcore.State { return new(state) }

// CountIDs returns the number of transactional IDs in a state that New has created.
func CountIDs(s logcore.State) int { return s.(*state).entries.Len() }

// Clone implements logcore.State.
func (s *state) Clone() logcore.State {
	return &state{s.end, *s.entries.Copy(), *s.held.Copy(), s.lost}
}

// End implements logcore.State.
func (s *state) End() kafka.Offset { return s.end }

// Advance implements core.Fold.
func (s *state) Advance(end kafka.Offset) { s.end = max(s.end, end) }

// Load implements core.Fold.
func (s *state) Load(at kafka.Offset, _ kafka.ProducerID, key, value []byte) error {
	if err := s.load(at, key, value); err != nil {
		return fmt.Errorf("record at offset %d: %w", at, err)
	}
	s.Advance(at + 1)
	return nil
}

func (s *state) load(at kafka.Offset, key, value []byte) error {
	if len(key) < 2 {
		return fmt.Errorf("invalid key of %d bytes", len(key))
	}
	if binary.BigEndian.Uint16(key) != keyTransaction {
		return nil // skip a key type written by a later release before a downgrade
	}
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return fmt.Errorf("invalid key: %w", err)
	}
	if value == nil {
		s.entries.Delete(k.TransactionalID)
		return nil
	}
	e, err := parse(k.TransactionalID, value)
	if err != nil {
		return fmt.Errorf("transactional ID %q: %w", k.TransactionalID, err)
	}
	e.at = at
	s.entries.Set(e.id, e)
	return nil
}

// Lose implements core.Incomplete.
func (s *state) Lose() { s.lost = s.end }

// LoadEnd implements core.Fold. This log has no transactional writes.
func (s *state) LoadEnd(at kafka.Offset, _ kafka.ProducerID, _ bool) { s.Advance(at + 1) }
