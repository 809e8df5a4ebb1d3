package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/statemachine"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/quorum/raft/rules"
)

// Command results, stored in statemachine.Result.Value.
const (
	resultRejected = iota
	resultAccepted
	resultUnknown // not a valid command at this level
)

// machine is the replicated state machine. It turns committed commands into batches in the metadata store according to quorum/raft/rules. It
// implements dragonboat's IOnDiskStateMachine. Dragonboat never calls Update, Sync, PrepareSnapshot, RecoverFromSnapshot and Close concurrently.
//
// Durability: Update writes the batches atomically with the applied index, without fsync. The Raft log is already on disk at that point, and is
// replayed to recover writes that a crash loses. Sync fsyncs the store, and dragonboat calls it before compacting the Raft log.
//
// Determinism: every replica must reach the same state from the same commands, so this code must not read a clock, the configuration or any other
// local state.
type machine struct {
	store *metadatalog.Store
	dir   string            // directory of the .checkpoint files
	base  kafka.LeaderEpoch // epoch base before the first command
	ready chan struct{}     // closed when the startup checks have passed

	// needsCopy is true for a replica that joined a quorum with an imported log. The Raft log does not contain the imported records, so replaying it
	// from the start would produce a different state.
	needsCopy bool

	// awaitSpace blocks until the disk has free space. It is nil if the disk is not monitored.
	awaitSpace func()

	// maySend reports whether a checkpoint is intact. It may be nil.
	maySend func(path string) bool

	// keepSnapshotDir recreates dragonboat's snapshot directory if it was deleted. It may be nil.
	keepSnapshotDir func()

	state atomic.Pointer[State]
	// applied is the Raft index of the last applied command. Unlike the store's applied index, it can be read without waiting for a write.
	applied atomic.Uint64
}

// newMachine creates the state machine for a store and loads its state. base is the quorum's origin.Base.
func newMachine(store *metadatalog.Store, dir string, base kafka.LeaderEpoch) (*machine, error) {
	m := &machine{store: store, dir: dir, base: base, ready: make(chan struct{})}
	return m, m.load()
}

// load publishes the state from the store.
func (m *machine) load() error {
	s, err := storedState(m.store, m.base)
	if err != nil {
		return err
	}
	m.state.Store(&s)
	m.applied.Store(m.store.AppliedIndex())
	return nil
}

// stateKey is the key of the state among the store's private values.
const stateKey = "raft"

// storedState returns the state in a store, or the initial state if there is none.
func storedState(store *metadatalog.Store, base kafka.LeaderEpoch) (State, error) {
	if b, ok := store.Private(stateKey); ok {
		return rules.DecodeState(b)
	}
	return rules.First(base), nil
}

// Open waits for the startup checks and returns the store's applied index. Dragonboat does not apply entries or vote until Open returns.
func (m *machine) Open(stop <-chan struct{}) (uint64, error) {
	select {
	case <-m.ready:
		return m.store.AppliedIndex(), nil
	case <-stop:
		return 0, statemachine.ErrOpenStopped
	}
}

// Update applies committed commands in order. An error stops the process. It means that the disk failed or that the quorum has moved to a level that
// this binary does not support.
func (m *machine) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	if m.needsCopy {
		return nil, errors.New("raft: this controller joined a quorum that started from an imported log, but the leader sent log entries instead of a snapshot " +
			"of its store; restart this controller after the leader has compacted its raft log")
	}
	for i := range entries {
		e := &entries[i]
		value, err := m.apply(e.Cmd, e.Index)
		if err != nil {
			return nil, fmt.Errorf("apply raft index %d at offset %d: %w", e.Index, m.store.EndOffset(), err)
		}
		e.Result = statemachine.Result{Value: value, Data: m.outcome()}
		m.applied.Store(e.Index)
	}
	// Rejected commands change nothing, but the applied index must still advance. Otherwise a restart could request entries that have been compacted.
	if n := len(entries); n > 0 && m.store.AppliedIndex() < entries[n-1].Index {
		if err := m.store.Append(metadatalog.Append{AppliedIndex: entries[n-1].Index}); err != nil {
			return nil, fmt.Errorf("record applied raft index %d: %w", entries[n-1].Index, err)
		}
	}
	return entries, nil
}

const outcomeSize = 4 + 4 + 8

// outcome encodes the state that is returned to the proposer with the result.
func (m *machine) outcome() []byte {
	s := m.state.Load()
	b := make([]byte, 0, outcomeSize)
	b = binary.BigEndian.AppendUint32(b, uint32(s.Epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Leader))
	return binary.BigEndian.AppendUint64(b, uint64(m.store.EndOffset()))
}

// apply evaluates one command with the rules and writes the result.
func (m *machine) apply(b []byte, index uint64) (result uint64, err error) {
	c, err := rules.DecodeCommand(b)
	if err != nil {
		return resultUnknown, nil
	}
	state := *m.state.Load()
	d, err := rules.Apply(state, kafka.EpochOffset{Offset: m.store.EndOffset(), Epoch: m.store.LastEpoch()}, c)
	if err != nil || !d.Accepted {
		return resultRejected, err
	}
	return resultAccepted, m.write(state, d, index)
}

// write atomically stores the batches and any state change, and publishes the state.
func (m *machine) write(old State, d rules.Decision, index uint64) error {
	w := metadatalog.Append{Batches: d.Batches, AppliedIndex: index}
	if d.State != old {
		w.Private = map[string][]byte{stateKey: d.State.Encode(nil)}
	} else if len(d.Batches) == 0 {
		return nil // a repeated claim by the current leader
	}
	if err := m.store.Append(w); err != nil {
		return err
	}
	m.state.Store(&d.State)
	return nil
}

// Lookup is unused. Readers access the store directly.
func (m *machine) Lookup(any) (any, error) { return nil, nil }

// Sync fsyncs everything that has been applied. It first waits for disk space, because dragonboat writes small files afterward and terminates the
// process if that fails.
func (m *machine) Sync() error {
	if m.awaitSpace != nil {
		m.awaitSpace()
	}
	if m.keepSnapshotDir != nil { // Dragonboat calls Sync before each snapshot, and every three minutes.
		defer m.keepSnapshotDir()
	}
	return m.store.Sync()
}

// PrepareSnapshot captures a cheap, consistent view of the store.
func (m *machine) PrepareSnapshot() (any, error) { return takeCopy(m.store, m.dir) }

// SaveSnapshot streams a view to a lagging replica.
func (m *machine) SaveSnapshot(taken any, w io.Writer, stop <-chan struct{}) error {
	c := taken.(*stateCopy)
	defer c.close()
	if c.checkpoint != nil && m.maySend != nil && !m.maySend(c.checkpoint.Name()) {
		return statemachine.ErrSnapshotAborted
	}
	err := c.write(&stoppableWriter{w: w, stop: stop})
	for _, sentinel := range []error{statemachine.ErrSnapshotStreaming, statemachine.ErrSnapshotStopped, statemachine.ErrSnapshotAborted} {
		if errors.Is(err, sentinel) {
			return sentinel // dragonboat compares errors without unwrapping them
		}
	}
	return err
}

// RecoverFromSnapshot replaces the store with a snapshot streamed by another replica.
func (m *machine) RecoverFromSnapshot(r io.Reader, stop <-chan struct{}) error {
	if err := restoreCopy(m.store, m.dir, &stoppableReader{r: r, stop: stop}); err != nil {
		if errors.Is(err, statemachine.ErrSnapshotStopped) {
			return statemachine.ErrSnapshotStopped
		}
		return err
	}
	m.needsCopy = false
	return m.load()
}

// Close does nothing. The store is closed by the code that opened it.
func (m *machine) Close() error { return nil }
