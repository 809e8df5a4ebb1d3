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

// Results of a command, in statemachine.Result.Value.
const (
	resultRejected = iota
	resultAccepted
	resultUnknown // no command of this level
)

// machine is the replicated state machine: committed commands become batches of
// the metadata store, as quorum/raft/rules decides. It implements dragonboat's
// IOnDiskStateMachine, which calls Update, Sync, PrepareSnapshot,
// RecoverFromSnapshot and Close one at a time.
//
// Durability: Update writes without fsync, atomically with the applied index;
// raft's log is on disk before and gives back what a crash takes. Sync fsyncs,
// and dragonboat calls it before it cuts its log.
//
// Every replica must come to the same state by the same commands: nothing here
// reads a clock, a configuration or anything else of its own.
type machine struct {
	store *metadatalog.Store
	dir   string            // of .checkpoint files
	base  kafka.LeaderEpoch // of epochs, before the first command
	ready chan struct{}     // closed when the start's checks have passed

	// needsCopy is true of a replica that joined a quorum with an imported log:
	// raft's log does not hold what was imported, so that applying it from its
	// beginning would make another state.
	needsCopy bool

	// awaitRoom returns when the disk has some; nil where it is not watched.
	awaitRoom func()

	state atomic.Pointer[State]
	// applied is the raft index of the last applied command. Unlike the store's, it can be read without waiting for a write.
	applied atomic.Uint64
}

// newMachine makes the machine of a store and reads its state. base is the
// quorum's origin.Base.
func newMachine(store *metadatalog.Store, dir string, base kafka.LeaderEpoch) (*machine, error) {
	m := &machine{store: store, dir: dir, base: base, ready: make(chan struct{})}
	return m, m.load()
}

// load publishes the state that is in the store.
func (m *machine) load() error {
	s, err := storedState(m.store, m.base)
	if err != nil {
		return err
	}
	m.state.Store(&s)
	m.applied.Store(m.store.AppliedIndex())
	return nil
}

// stateKey is where the state lies among the store's private values.
const stateKey = "raft"

// storedState is the state in a store, or the first one.
func storedState(store *metadatalog.Store, base kafka.LeaderEpoch) (State, error) {
	if b, ok := store.Private(stateKey); ok {
		return rules.DecodeState(b)
	}
	return rules.First(base), nil
}

// Open waits for the start's checks and says up to where the store has applied
// the log. Dragonboat applies and votes only after it.
func (m *machine) Open(stop <-chan struct{}) (uint64, error) {
	select {
	case <-m.ready:
		return m.store.AppliedIndex(), nil
	case <-stop:
		return 0, statemachine.ErrOpenStopped
	}
}

// Update applies committed commands in order. An error stops the process: the
// disk failed, or the quorum has gone to a level that this binary lacks.
func (m *machine) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	if m.needsCopy {
		return nil, errors.New("raft: this controller replaces one of a quorum that began with an imported log, " +
			"and the leader sent commands instead of a copy of its store: start it again when the leader has cut its raft log")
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
	// Rejected commands change nothing, but a log that is cut behind the last
	// one must not be asked for it again.
	if n := len(entries); n > 0 && m.store.AppliedIndex() < entries[n-1].Index {
		if err := m.store.Append(metadatalog.Append{AppliedIndex: entries[n-1].Index}); err != nil {
			return nil, fmt.Errorf("record applied raft index %d: %w", entries[n-1].Index, err)
		}
	}
	return entries, nil
}

const outcomeSize = 4 + 4 + 8

// outcome is what the proposer learns besides yes or no.
func (m *machine) outcome() []byte {
	s := m.state.Load()
	b := make([]byte, 0, outcomeSize)
	b = binary.BigEndian.AppendUint32(b, uint32(s.Epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Leader))
	return binary.BigEndian.AppendUint64(b, uint64(m.store.EndOffset()))
}

// apply lets the rules decide about one command, and writes what they say.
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

// write stores batches and a state that is new in one write, and publishes it.
func (m *machine) write(old State, d rules.Decision, index uint64) error {
	w := metadatalog.Append{Batches: d.Batches, AppliedIndex: index}
	if d.State != old {
		w.Private = map[string][]byte{stateKey: d.State.Encode(nil)}
	} else if len(d.Batches) == 0 {
		return nil // the leader's claim once more
	}
	if err := m.store.Append(w); err != nil {
		return err
	}
	m.state.Store(&d.State)
	return nil
}

// Lookup is not used: readers read the store.
func (m *machine) Lookup(any) (any, error) { return nil, nil }

// Sync makes everything applied durable. Dragonboat writes small files after it, and
// ends the process if it cannot.
func (m *machine) Sync() error {
	if m.awaitRoom != nil {
		m.awaitRoom()
	}
	return m.store.Sync()
}

// PrepareSnapshot takes a cheap consistent view.
func (m *machine) PrepareSnapshot() (any, error) { return takeCopy(m.store, m.dir) }

// SaveSnapshot streams a view to a replica that lags.
func (m *machine) SaveSnapshot(taken any, w io.Writer, stop <-chan struct{}) error {
	c := taken.(*stateCopy)
	defer c.close()
	err := c.write(&stoppableWriter{w: w, stop: stop})
	for _, sentinel := range []error{statemachine.ErrSnapshotStreaming, statemachine.ErrSnapshotStopped, statemachine.ErrSnapshotAborted} {
		if errors.Is(err, sentinel) {
			return sentinel // dragonboat compares without unwrapping
		}
	}
	return err
}

// RecoverFromSnapshot replaces the store by what another replica streamed.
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

// Close does nothing: the store belongs to who opened it.
func (m *machine) Close() error { return nil }
