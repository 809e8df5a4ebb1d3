package rules

import (
	"encoding/binary"
	"fmt"

	"kvorum/internal/kafka"
)

// Levels version the behavior of the replicated state machine. The level is part of the replicated state, and it determines the behavior regardless
// of the binary's version. Old and new binaries therefore reach the same state from the same log.
const (
	// FirstLevel is the level of every new quorum, regardless of the binary that creates it. A controller that is replaced during an upgrade replays the
	// log from the start under the same rules as the others did.
	FirstLevel uint32 = 1
	// ChangingQuorum has the same commands as FirstLevel, but allows controllers to be added and removed at runtime. Older binaries know only the
	// controllers in their configuration, so they must stop instead of running with an incomplete view.
	ChangingQuorum uint32 = 2
	// Level is the highest level that this binary supports.
	Level = ChangingQuorum
)

// stateVersion is the format version of the stored state.
const stateVersion = 1

// State is the replicated state other than the log. It is written atomically with the log and published as an immutable value.
type State struct {
	// Level is the level of the rules in effect.
	Level uint32
	// Epoch is the current KRaft epoch, set by the last accepted claim. It is 0 before the first claim.
	Epoch kafka.LeaderEpoch
	// Leader is the node that claimed Epoch, or kafka.NoNode before the first claim. The claim is committed, but the node may no longer be running.
	Leader kafka.NodeID
	// Directory is the leader's directory ID.
	Directory kafka.DirectoryID
	// Claim is the offset of the first record of that claim, or kafka.NoOffset before the first claim.
	Claim kafka.Offset
	// Base is added to the Raft term to form an epoch. It never decreases.
	Base kafka.LeaderEpoch
}

// First returns the initial state of a quorum whose epochs start at base.
func First(base kafka.LeaderEpoch) State {
	return State{Level: FirstLevel, Leader: kafka.NoNode, Claim: kafka.NoOffset, Base: base}
}

const stateSize = 1 + 4 + 4 + 4 + 16 + 8 + 4

// Encode appends the encoded state to dst:
//
//	version uint8 | level uint32 | epoch int32 | leader int32 | directory 16
//	claim int64 | base int32
func (s State) Encode(dst []byte) []byte {
	be := binary.BigEndian
	dst = append(dst, stateVersion)
	dst = be.AppendUint32(dst, s.Level)
	dst = be.AppendUint32(dst, uint32(s.Epoch))
	dst = be.AppendUint32(dst, uint32(s.Leader))
	dst = append(dst, s.Directory[:]...)
	dst = be.AppendUint64(dst, uint64(s.Claim))
	return be.AppendUint32(dst, uint32(s.Base))
}

// DecodeState decodes a stored state. It rejects a newer format or level, because this binary does not implement the rules that produced it.
func DecodeState(b []byte) (s State, err error) {
	if len(b) > 0 && b[0] > stateVersion {
		return s, fmt.Errorf("raft: the store has state format %d, but this binary supports formats up to %d; use the newer binary",
			b[0], stateVersion)
	}
	if len(b) != stateSize || b[0] != stateVersion {
		return s, fmt.Errorf("raft: the store is corrupt: its state has %d bytes instead of %d", len(b), stateSize)
	}
	be := binary.BigEndian
	s.Level = be.Uint32(b[1:])
	s.Epoch, s.Leader = kafka.LeaderEpoch(be.Uint32(b[5:])), kafka.NodeID(be.Uint32(b[9:]))
	copy(s.Directory[:], b[13:])
	s.Claim, s.Base = kafka.Offset(be.Uint64(b[29:])), kafka.LeaderEpoch(be.Uint32(b[37:]))
	if s.Level > Level {
		return s, levelTooNew(s.Level)
	}
	return s, nil
}

func levelTooNew(level uint32) error {
	return fmt.Errorf("raft: the quorum runs at level %d, but this binary supports levels up to %d; use the newer binary on this controller",
		level, Level)
}
