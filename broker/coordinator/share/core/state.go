package core

import (
	"encoding/binary"
	"fmt"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// state is the state of one partition of __share_group_state. It implements logcore.State.
type state struct {
	end   kafka.Offset
	parts kind.Tree[*partitionState] // by Part.key
	// lossy is true if records are missing from the log, so an unknown share-partition may have had state.
	lossy bool
}

// partitionState is the progress of a share group in one partition. It is immutable; a change replaces it.
type partitionState struct {
	snapshotEpoch, stateEpoch, leaderEpoch int32

	start    kafka.Offset // all earlier records are in a terminal state; -1 if consumption has not started
	complete int32        // terminal records at or after start; -1 if unknown
	batches  []Batch
	writer   Writer

	createdMs, writtenMs int64 // snapshot timestamps; a cold snapshot keeps createdMs

	// These fields are not stored in the snapshot: the highest epochs seen, the number of updates since the latest snapshot, and the offset of that
	// snapshot.
	maxLeaderEpoch, maxStateEpoch int32
	updates                       int
	at                            kafka.Offset
}

// New returns the state of an empty partition.
func New() logcore.State { return &state{parts: kind.NewTree[*partitionState]()} }

// Clone implements logcore.State.
func (s *state) Clone() logcore.State { return &state{s.end, s.parts.Copied(), s.lossy} }

// End implements logcore.State.
func (s *state) End() kafka.Offset { return s.end }

// Advance implements core.Fold.
func (s *state) Advance(end kafka.Offset) { s.end = max(s.end, end) }

// LoadEnd implements core.Fold. This log has no transactional writes.
func (s *state) LoadEnd(at kafka.Offset, _ kafka.ProducerID, _ bool) { s.Advance(at + 1) }

// Lose implements core.Incomplete. Lost state can cause redelivery, which share consumers must tolerate anyway. If the partition were not loaded,
// they would receive no records at all.
func (s *state) Lose() { s.lossy = true }

// Load implements core.Fold.
func (s *state) Load(at kafka.Offset, _ kafka.ProducerID, key, value []byte) error {
	if len(key) < 2 {
		return fmt.Errorf("record at offset %d has an invalid key of %d bytes", at, len(key))
	}
	recordType, part := binary.BigEndian.Uint16(key), string(key[2:])
	if recordType != typeSnapshot && recordType != typeUpdate {
		s.Advance(at + 1) // skip a record type written by a later release before a downgrade
		return nil
	}
	if _, err := parseKey(part); err != nil {
		return fmt.Errorf("record at offset %d: %w", at, err)
	}
	if value == nil {
		s.parts.Delete(part)
		s.Advance(at + 1)
		return nil
	}
	d, err := parse(recordType, value)
	if err != nil {
		return fmt.Errorf("record at offset %d: %w", at, err)
	}
	s.fold(at, recordType, part, d)
	return nil
}

// fold applies a decoded record to the state.
func (s *state) fold(at kafka.Offset, recordType uint16, part string, rec *partitionState) {
	d := *rec
	old := s.parts.Find(part)
	d.batches, d.at, d.updates = merge(nil, rec.batches, rec.start), at, 0
	d.maxLeaderEpoch, d.maxStateEpoch = rec.leaderEpoch, rec.stateEpoch
	switch {
	case old == nil && recordType == typeUpdate: // its snapshot was lost
		d.updates = 1
	case old == nil:
	case recordType == typeUpdate:
		d = *old
		d.complete, d.updates = rec.complete, old.updates+1
		d.writer = rec.writer
		if rec.start != unset {
			d.start = rec.start
		}
		if rec.leaderEpoch != unset {
			d.leaderEpoch = rec.leaderEpoch
		}
		d.batches = merge(old.batches, rec.batches, d.start)
		d.maxLeaderEpoch = max(old.maxLeaderEpoch, rec.leaderEpoch)
	default:
		d.maxLeaderEpoch, d.maxStateEpoch = max(old.maxLeaderEpoch, rec.leaderEpoch), max(old.maxStateEpoch, rec.stateEpoch)
	}
	s.parts.Set(part, &d)
	s.Advance(at + 1)
}
