package raft

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/lni/dragonboat/v4/statemachine"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/unstable"
	"kvorum/quorum/raft/rules"
)

// Stopped is the metadata log of a controller that is not running. After an unclean shutdown the store on disk is stale: the last applied commands
// exist only in the Raft log, and the next startup applies them again. Stopped performs that replay in memory.
type Stopped struct {
	// Store contains everything that this controller knows to be committed. It is read-only, and Close closes it.
	Store *metadatalog.Store
	// Doubt explains why acknowledged changes may be missing, or is nil if none can be. It wraps ErrPending if the Raft log contains changes that this
	// controller does not know to be committed.
	Doubt error
	// Epoch is the highest epoch in which this controller may have been the leader or voted.
	Epoch kafka.LeaderEpoch

	// disk is the on-disk store if Store is an overlay on top of it, and nil otherwise. Its lock prevents a controller from modifying the files.
	disk *metadatalog.Store
}

// ErrPending may be wrapped by Stopped.Doubt.
var ErrPending = errors.New("the raft log ends with changes that this controller does not know to be committed")

// OpenStopped opens the metadata log directory of a controller that is not running, without modifying it. If pending is true, it also applies the
// entries at the end of the Raft log that are not known to be committed. The quorum would commit them if this controller became the next leader, so
// this is correct for the controller with the longest log.
func OpenStopped(dir string, pending bool) (*Stopped, error) {
	store, err := metadatalog.Open(filepath.Join(dir, nodedir.StoreDir), metadatalog.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	s := &Stopped{Store: store, Epoch: store.LastEpoch()}
	if err := s.catchUp(dir, pending); err != nil {
		s.Doubt = fmt.Errorf("raft: %w", err)
	}
	return s, nil
}

// Close releases the resources held by s.
func (s *Stopped) Close() error { return errors.Join(s.Store.Close(), s.disk.Close()) }

// errNoCopy explains why the store of a controller that joined an existing quorum may be empty or may not connect to its Raft log.
var errNoCopy = errors.New("this controller has not received a metadata snapshot from the quorum yet")

// catchUp applies the Raft log entries that the store lacks.
func (s *Stopped) catchUp(dir string, pending bool) error {
	file, path, err := membership.Load(dir)
	switch {
	case err != nil:
		return err
	case file == nil && s.Store.AppliedIndex() > 0:
		return fmt.Errorf("%s is missing", path)
	case file != nil && file.Join && !file.Started:
		return errNoCopy
	case file == nil || !file.Started:
		return nil // the directory has only its initial contents
	}
	if err := file.Check(path, file.ClusterID, Replica(file.Self)); err != nil {
		return err
	}
	log, err := unstable.OpenStoppedLog(filepath.Join(dir, raftFiles), Replica(file.Self).ID())
	if err != nil {
		return err
	}
	defer log.Close()
	known := log.State.Commit
	if len(file.Members) == 1 || pending {
		known = log.Last
	}
	applied := s.Store.AppliedIndex()
	if applied < log.Snapshot.OnDiskIndex || file.Join && applied == 0 && (file.OriginOffset > 0 || known == 0) {
		return errNoCopy
	}
	// The store has everything up to the snapshot. Below that index, the Raft log may still contain entries that the quorum has overwritten.
	applied = max(applied, log.Snapshot.Index)
	if known > applied {
		if err := s.apply(dir, file, log, applied, known); err != nil {
			return err
		}
	}
	return s.checkPending(file, log, max(known, applied))
}

// checkPending sets Epoch, and returns an error if the Raft log has changes after the given index, up to which Store is complete.
func (s *Stopped) checkPending(file *membership.File, log *unstable.StoppedLog, after uint64) error {
	state, err := storedState(s.Store, file.OriginBase)
	if err != nil {
		return err
	}
	s.Epoch = max(s.Store.LastEpoch(), state.Base+kafka.LeaderEpoch(log.State.Term))
	changes, err := s.changes(log, after)
	if err == nil && changes > 0 {
		err = fmt.Errorf("%w (%d)", ErrPending, changes)
	}
	return err
}

// apply applies the commands with indexes in (after, last] to an in-memory overlay of the store.
func (s *Stopped) apply(dir string, file *membership.File, log *unstable.StoppedLog, after, last uint64) error {
	store, err := metadatalog.Open(filepath.Join(dir, nodedir.StoreDir), metadatalog.Options{FS: vfs.Overlay(vfs.Default)})
	if err != nil {
		return err
	}
	if err := applyLog(store, dir, file, log, after, last); err != nil {
		return errors.Join(err, store.Close())
	}
	s.Store, s.disk = store, s.Store
	return nil
}

func applyLog(store *metadatalog.Store, dir string, file *membership.File, log *unstable.StoppedLog, after, last uint64) error {
	m, err := newMachine(store, dir, file.Origin().Base)
	if err != nil {
		return err
	}
	for e, err := range log.Entries(after+1, last) {
		if err != nil {
			return err
		}
		if e.Cmd == nil {
			continue
		}
		if _, err := m.Update([]statemachine.Entry{e}); err != nil {
			return err
		}
	}
	return nil
}

// changes counts the records in the Raft log after the given index that could still be appended to the store, excluding no-op records.
func (s *Stopped) changes(log *unstable.StoppedLog, after uint64) (n int, err error) {
	for e, err := range log.Entries(after+1, log.Last) {
		if err != nil {
			return n, err
		}
		c, err := rules.DecodeCommand(e.Cmd)
		if err != nil || c.Kind != rules.Append || c.Base < s.Store.EndOffset() {
			continue
		}
		for v, err := range batch.All(c.Batches) {
			if err != nil {
				break // the state machine rejects such a command
			}
			if !v.Control() {
				n += changesOf(v)
			}
		}
	}
	return n, nil
}

func changesOf(v batch.View) (n int) {
	for records := v.MetadataRecords(); records.Next(); {
		m, err := record.Decode(records.Value())
		if _, nothing := m.Record.(*record.NoOpRecord); err != nil || !nothing {
			n++
		}
	}
	return n
}
