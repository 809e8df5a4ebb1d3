package raft

import (
	"errors"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/rules"
)

// Log is the event loop's interface to the replicated metadata log. Host implements it. Tests may substitute another implementation.
type Log interface {
	// Append proposes batches, which must be complete v2 batches of the given epoch, contiguous from base, and at most 8 MiB in total. They are appended
	// only if, when the command is applied, epoch is current and base is the log end offset. Append copies the bytes and does not block.
	//
	// done is called once, on a goroutine owned by the log, in the order of the calls to Append. No other outcome is delivered while it runs. After
	// Close, done is no longer called. Its error means:
	//   - nil: the outcome is definite. Timeouts and transient rejections are retried internally, which the two conditions make safe.
	//   - ErrIndeterminate: this replica lost leadership before the outcome was known. The committed log shows the outcome.
	//   - ErrBusy: also definite, because nothing was proposed.
	Append(epoch kafka.LeaderEpoch, base kafka.Offset, batches []byte, done func(Outcome, error))
	// Claim proposes this node as the leader of epoch State.Base + term, where term is the Raft term that it leads. batch is the control batch
	// (LeaderChange) that starts the epoch. batchIfEmpty replaces it if the log is empty. The offsets and the epoch are set when the batch is applied.
	// done behaves as in Append.
	Claim(term uint64, batch, batchIfEmpty []byte, done func(Outcome, error))
	// Leadership returns the channel of Raft leadership changes. It delivers the latest value and may skip intermediate ones. It supports only one
	// reader.
	Leadership() <-chan Leadership
	// Store returns the committed log. Only the Log writes to it.
	Store() *metadatalog.Store
	// StoredState returns the replicated state. It is at least as recent as everything that the caller has read from Store.
	StoredState() (State, error)
	// Members returns the voters in the membership that this replica has applied, sorted by node ID.
	Members() []Member
}

// State is the replicated state other than the log.
type State = rules.State

// Outcome is the result of a proposal. Epoch, Leader and End describe the state right after the proposal was applied, even if it was rejected.
type Outcome struct {
	Accepted bool
	Epoch    kafka.LeaderEpoch
	Leader   kafka.NodeID
	// End is the exclusive log end offset.
	End kafka.Offset
}

// Leadership is Raft's view of the leader. It is only a hint: a node becomes the active controller only through a committed claim.
type Leadership struct {
	// Term is the Raft term. It never decreases.
	Term uint64
	// Leader is the leader's node ID, or kafka.NoNode if there is no leader or its replica is unknown.
	Leader kafka.NodeID
	// Self is true if this replica is the leader.
	Self bool
}

// Replica identifies a Raft replica by node, directory and format instance.
type Replica = membership.Replica

// ReplicaID is dragonboat's identifier for a replica.
type ReplicaID = membership.ReplicaID

// Member is one replica in the quorum.
type Member struct {
	Replica
	// RaftAddress is the address to dial, or "" if no address is known for the node.
	RaftAddress string
}

var (
	// ErrIndeterminate is returned for a proposal whose replica lost leadership before the outcome was known. The proposal may already be in the log, or
	// may still be committed.
	ErrIndeterminate = errors.New("raft leadership was lost before the proposal's outcome was known")
	// ErrClosed is returned for proposals that were pending at Close.
	ErrClosed = errors.New("the raft log is closed")
	// ErrBusy is returned for a proposal if too many are pending.
	ErrBusy = errors.New("too many pending proposals")
	// ErrTooLarge is returned for a proposal larger than 8 MiB.
	ErrTooLarge = errors.New("the proposal exceeds the limit of 8 MiB")
	// ErrUnknownCommand is returned for a command that the quorum's level does not support.
	ErrUnknownCommand = errors.New("the quorum level does not support this command")
)
