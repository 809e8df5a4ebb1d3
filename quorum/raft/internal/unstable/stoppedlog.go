package unstable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/cockroachdb/pebble"
	pebblevfs "github.com/cockroachdb/pebble/vfs"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/dragonboat/v4/statemachine"

	"kvorum/quorum/raft/internal/membership"
)

// StoppedLog reads the Raft log of a replica that is not running. Dragonboat cannot open its log read-only, so StoppedLog reads the underlying
// database. That has one key per entry, and one each for the Raft state, the last index and the last snapshot (dragonboat's internal/logdb/key.go).
// A database with a different layout produces an error, never an empty log.
type StoppedLog struct {
	db       *pebble.DB
	replica  membership.ReplicaID
	State    raftpb.State    // includes the commit index known to this replica
	Last     uint64          // index of the last entry
	Snapshot raftpb.Snapshot // the latest snapshot, local or received; zero if there is none
}

// The first two bytes of dragonboat's keys.
const (
	keyEntry     = 0x0101
	keyState     = 0x0202
	keyLastIndex = 0x0303
	keySnapshot  = 0x0505
)

// key returns a database key for this replica. Entry keys include the index.
func (l *StoppedLog) key(kind uint16, index ...uint64) []byte {
	be := binary.BigEndian
	k := be.AppendUint16(nil, kind)
	k = be.AppendUint16(k, 0)
	k = be.AppendUint64(be.AppendUint64(k, membership.ShardID), uint64(l.replica))
	for _, i := range index {
		k = be.AppendUint64(k, i)
	}
	return k
}

// quiet is a Pebble logger that discards messages. Failures are returned as errors.
type quiet struct{}

func (quiet) Infof(string, ...any)           {}
func (quiet) Fatalf(format string, a ...any) { panic(fmt.Errorf(format, a...)) }

// openReadOnly opens a Raft log database. If a WAL ends with a batch of at least half of MemTableSize, this version of Pebble replays the next WAL into a
// memtable that precedes the batch, and Get returns outdated values. MemTableSize is therefore far above the size of any batch. It is only a limit:
// memtables start at 256 KiB and double as needed.
func openReadOnly(path string, files pebblevfs.FS) (*pebble.DB, error) {
	return pebble.Open(path, &pebble.Options{ReadOnly: true, ErrorIfNotExists: true, Logger: quiet{}, FS: files, MemTableSize: math.MaxInt32})
}

// OpenStoppedLog opens the Raft log in dragonboat's directory.
func OpenStoppedLog(dir string, replica membership.ReplicaID) (l *StoppedLog, err error) {
	path, err := findLog(dir)
	if err != nil {
		return nil, fmt.Errorf("find the raft log: %w", err)
	}
	l = &StoppedLog{replica: replica}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
		if err != nil {
			l, err = nil, errors.Join(fmt.Errorf("read the raft log in %s: %w", path, err), l.Close())
		}
	}()
	if l.db, err = openReadOnly(path, pebblevfs.Default); err != nil {
		return l, err
	}
	return l, l.readState()
}

// readState sets State, Last and Snapshot.
func (l *StoppedLog) readState() error {
	err := l.get(l.key(keyState), l.State.Unmarshal)
	if err == nil {
		err = l.get(l.key(keyLastIndex), func(b []byte) error {
			if len(b) != 8 {
				return fmt.Errorf("invalid last index of %d bytes", len(b))
			}
			l.Last = binary.BigEndian.Uint64(b)
			return nil
		})
	}
	if err == nil {
		err = l.readSnapshot()
	}
	return err
}

// readSnapshot reads the metadata of the latest snapshot. Snapshot keys include the index.
func (l *StoppedLog) readSnapshot() error {
	it := l.db.NewIter(&pebble.IterOptions{LowerBound: l.key(keySnapshot, 0), UpperBound: l.key(keySnapshot, math.MaxUint64)})
	defer it.Close()
	if !it.Last() {
		return it.Error()
	}
	if err := l.Snapshot.Unmarshal(it.Value()); err != nil {
		return fmt.Errorf("key %x: %w", it.Key(), err)
	}
	return nil
}

func (l *StoppedLog) get(key []byte, read func([]byte) error) error {
	value, closer, err := l.db.Get(key)
	if err != nil {
		return fmt.Errorf("key %x: %w", key, err)
	}
	return errors.Join(read(value), closer.Close())
}

// Close closes the database.
func (l *StoppedLog) Close() error {
	if l.db == nil {
		return nil
	}
	return l.db.Close()
}

// Entries yields the entries with indexes in [from, to]. Raft's internal entries have no command. A missing entry is an error.
func (l *StoppedLog) Entries(from, to uint64) iter.Seq2[statemachine.Entry, error] {
	return func(yield func(statemachine.Entry, error) bool) {
		if from > to {
			return
		}
		it := l.db.NewIter(&pebble.IterOptions{LowerBound: l.key(keyEntry, from), UpperBound: l.key(keyEntry, to+1)})
		defer it.Close()
		next := from
		for it.First(); it.Valid() && next <= to; it.Next() {
			var e raftpb.Entry
			if err := e.Unmarshal(it.Value()); err != nil || e.Index != next {
				break
			}
			cmd, err := payload(e)
			if !yield(statemachine.Entry{Index: e.Index, Cmd: cmd}, err) || err != nil {
				return
			}
			next++
		}
		if err := it.Error(); err != nil || next <= to {
			yield(statemachine.Entry{}, errors.Join(fmt.Errorf("raft log entry %d is missing or corrupt", next), err))
		}
	}
}

// payload returns the command in an entry. Dragonboat prefixes it with one byte, which is 0 if it is not compressed. Entries without that prefix are
// internal to Raft.
func payload(e raftpb.Entry) ([]byte, error) {
	if e.Type != raftpb.EncodedEntry {
		return nil, nil
	}
	if len(e.Cmd) == 0 || e.Cmd[0] != 0 {
		return nil, fmt.Errorf("raft log entry %d has an encoding that this binary does not support", e.Index)
	}
	return e.Cmd[1:], nil
}
