package rules

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kvorum/internal/kafka"
)

// commandVersion is the format of commands that this binary writes, and the
// newest that it applies at level 1.
const commandVersion = 1

// Kind says what a command does. Kinds are never given another meaning.
type Kind byte

// The kinds of commands.
const (
	Append     Kind = 1 // adds a leader's batches
	Claim      Kind = 2 // makes a node the leader of a new epoch
	RaiseBase  Kind = 3 // raises what is added to raft's terms
	RaiseLevel Kind = 4 // raises the rules in force
)

// String is the kind's name.
func (k Kind) String() string {
	switch k {
	case Append:
		return "append"
	case Claim:
		return "claim"
	case RaiseBase:
		return "raise of the base"
	case RaiseLevel:
		return "raise of the level"
	}
	return fmt.Sprintf("kind %d", byte(k))
}

// Places of the fixed fields; docs/internals/formats/raft-files.md draws them.
const (
	commandHead = 2                    // version, kind
	appendHead  = commandHead + 4 + 8  // epoch, base
	claimHead   = commandHead + 4 + 16 // node, directory
	claimFixed  = claimHead + 8 + 4    // term, length of batch
	raiseSize   = commandHead + 4      // epoch or level
)

// MaxBatches bounds the batches of one command, in bytes: one batch of the
// greatest size that a metadata log may hold, or many small ones. Commands near
// 1 MiB keep the raft log moving.
const MaxBatches = 8 << 20

// Command is what a node proposes. Which fields count depends on the kind.
type Command struct {
	Kind Kind
	// Epoch is the proposer's in an append, and the new base in a raise.
	Epoch kafka.LeaderEpoch
	// Base is the offset at which an append expects the log to end.
	Base kafka.Offset
	// Batches are an append's records, or a claim's control batch.
	Batches []byte
	// BatchIfEmpty takes Batches' place when a claim finds the log empty.
	BatchIfEmpty []byte
	// Node, Directory and Term are who claims, and by which raft term.
	Node      kafka.NodeID
	Directory kafka.DirectoryID
	Term      uint64
	// Level is that of a raise.
	Level uint32
}

// Encode encodes the command after dst.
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
	panic(fmt.Sprintf("rules: command of kind %d", c.Kind))
}

// Size is at least the encoded length, in bytes.
func (c *Command) Size() int { return claimFixed + len(c.Batches) + len(c.BatchIfEmpty) }

// TooLarge reports whether the command holds more than MaxBatches, so that no
// replica would apply it.
func (c *Command) TooLarge() bool {
	if c.Kind == Append {
		return len(c.Batches) > MaxBatches
	}
	return c.Size() > claimFixed+2*MaxBatches
}

// ErrCommand marks bytes that are no command of a known version. Every replica
// rejects them alike, because what a level knows is part of the level.
var ErrCommand = errors.New("not a command of this level")

// DecodeCommand reads a command. The result shares memory with b.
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
