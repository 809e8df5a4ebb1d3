package rules

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kvorum/internal/kafka"
)

// commandVersion is the command format that this binary writes, and the latest format that it applies at level 1.
const commandVersion = 1

// Kind is the type of a command. The meaning of an existing value must never change.
type Kind byte

// Command kinds.
const (
	Append     Kind = 1 // appends a leader's batches
	Claim      Kind = 2 // makes a node the leader of a new epoch
	RaiseBase  Kind = 3 // raises the base that is added to Raft terms to form epochs
	RaiseLevel Kind = 4 // raises the level of the rules in effect
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case Append:
		return "append"
	case Claim:
		return "claim"
	case RaiseBase:
		return "raise base"
	case RaiseLevel:
		return "raise level"
	}
	return fmt.Sprintf("kind %d", byte(k))
}

// Offsets of the fixed-size fields. See docs/internals/formats/raft-files.md for the layout.
const (
	commandHead = 2                    // version, kind
	appendHead  = commandHead + 4 + 8  // epoch, base
	claimHead   = commandHead + 4 + 16 // node, directory
	claimFixed  = claimHead + 8 + 4    // term, length of batch
	raiseSize   = commandHead + 4      // epoch or level
)

// MaxBatches limits the total size of the batches in one command, in bytes. It allows one metadata batch of the maximum size, or many small ones.
// Commands should stay near 1 MiB so that they do not stall replication.
const MaxBatches = 8 << 20

// Command is a proposal to the state machine. Kind determines which fields are used.
type Command struct {
	Kind Kind
	// Epoch is the proposer's epoch in an Append, and the new base in a RaiseBase.
	Epoch kafka.LeaderEpoch
	// Base is the log end offset that an Append expects.
	Base kafka.Offset
	// Batches holds the records of an Append, or the control batch of a Claim.
	Batches []byte
	// BatchIfEmpty replaces Batches if a Claim is applied to an empty log.
	BatchIfEmpty []byte
	// Node and Directory identify the claiming controller. Term is the Raft term that it claims.
	Node      kafka.NodeID
	Directory kafka.DirectoryID
	Term      uint64
	// Level is the new level in a RaiseLevel.
	Level uint32
}

// Encode appends the encoded command to dst.
func (c *Command) Encode(dst []byte) []byte {
	be := binary.BigEndian
	dst = append(dst, commandVersion, byte(c.Kind))
	switch c.Kind {
	case Append:
		dst = be.AppendUint32(dst, uint32(c.Epoch))
		dst = be.AppendUint64(dst, uint64(c.Base))
		return append(dst, c.Batches...)
	case Claim:
		dst = be.AppendUint32(dst, uint32(c.Node))
		dst = append(dst, c.Directory[:]...)
		dst = be.AppendUint64(dst, c.Term)
		dst = be.AppendUint32(dst, uint32(len(c.Batches)))
		dst = append(dst, c.Batches...)
		return append(dst, c.BatchIfEmpty...)
	case RaiseBase:
		return be.AppendUint32(dst, uint32(c.Epoch))
	case RaiseLevel:
		return be.AppendUint32(dst, c.Level)
	}
	panic(fmt.Sprintf("rules: unknown command kind %d", c.Kind))
}

// Size returns an upper bound on the encoded length, in bytes.
func (c *Command) Size() int { return claimFixed + len(c.Batches) + len(c.BatchIfEmpty) }

// TooLarge reports whether the command exceeds the size limit based on MaxBatches, in which case it must not be proposed.
func (c *Command) TooLarge() bool {
	if c.Kind == Append {
		return len(c.Batches) > MaxBatches
	}
	return c.Size() > claimFixed+2*MaxBatches
}

// ErrCommand is returned for bytes that are not a command of a known version. All replicas reject the same commands, because the set of known
// commands is part of the level.
var ErrCommand = errors.New("unknown command for this level")

// DecodeCommand decodes a command. The result shares memory with b.
func DecodeCommand(b []byte) (c Command, err error) {
	if len(b) < commandHead || len(b) > claimFixed+2*MaxBatches || b[0] != commandVersion {
		return c, ErrCommand
	}
	be := binary.BigEndian
	c.Kind = Kind(b[1])
	switch {
	case c.Kind == Append && len(b) >= appendHead:
		c.Epoch, c.Base = kafka.LeaderEpoch(be.Uint32(b[2:])), kafka.Offset(be.Uint64(b[6:]))
		c.Batches = b[appendHead:]
	case c.Kind == Claim && len(b) >= claimFixed:
		c.Node = kafka.NodeID(be.Uint32(b[2:]))
		copy(c.Directory[:], b[6:])
		c.Term = be.Uint64(b[claimHead:])
		n := be.Uint32(b[claimHead+8:])
		if rest := b[claimFixed:]; uint64(n) <= uint64(len(rest)) {
			c.Batches, c.BatchIfEmpty = rest[:n], rest[n:]
		} else {
			return c, ErrCommand
		}
	case c.Kind == RaiseBase && len(b) == raiseSize:
		c.Epoch = kafka.LeaderEpoch(be.Uint32(b[2:]))
	case c.Kind == RaiseLevel && len(b) == raiseSize:
		c.Level = be.Uint32(b[2:])
	default:
		return c, ErrCommand
	}
	return c, nil
}
