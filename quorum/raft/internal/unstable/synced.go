package unstable

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/vfs"
)

// Pebble treats the first invalid record of its last WAL as the end of the log, and does not notice a truncated or deleted WAL. The sync mark records
// separately what the Raft log has made durable, so that such a loss differs from a torn write. The mark is written after each fsync and before Raft
// sends an acknowledgment. It needs no fsync itself, because an outdated mark is still true.

// SyncMarkFile is the name of the sync mark in dragonboat's directory.
const SyncMarkFile = "kvorum-synced"

// syncMark is a lower bound for the state of a Raft log. The zero value holds for every log.
type syncMark struct {
	Replica, Term, Vote uint64
	// Index is the last entry that the leader of Term has supplied. Only the leader of a later term can truncate it.
	Index uint64
}

const syncMarkSize = 4*8 + 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// after returns the mark for a log that has also saved u.
func (m syncMark) after(u *raftpb.Update) syncMark {
	newTerm := u.Term > m.Term
	if newTerm {
		m = syncMark{Replica: u.ReplicaID, Term: u.Term}
	}
	if u.Term == m.Term {
		m.Vote = u.Vote
	}
	// An update that starts a term can include entries from the previous leader.
	if n := len(u.EntriesToSave); n > 0 && (!newTerm || u.EntriesToSave[n-1].Term == m.Term) {
		m.Index = u.EntriesToSave[n-1].Index
	}
	return m
}

// holds reports whether a log with the given state and last index has everything that the mark records.
func (m syncMark) holds(state raftpb.State, last uint64) bool {
	return state.Term > m.Term || state.Term == m.Term && (m.Vote == 0 || state.Vote == m.Vote) && last >= m.Index
}

func (m syncMark) encode() []byte {
	b := make([]byte, 0, syncMarkSize)
	for _, v := range [...]uint64{m.Replica, m.Term, m.Vote, m.Index} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readSyncMark returns the zero mark if the file is missing or invalid, which a power loss can cause.
func readSyncMark(dir string) syncMark {
	be := binary.BigEndian
	b, err := vfs.ReadStart(vfs.Default, filepath.Join(dir, SyncMarkFile), syncMarkSize)
	if err != nil || len(b) < syncMarkSize || be.Uint32(b[32:]) != crc32.Checksum(b[:32], castagnoli) {
		return syncMark{}
	}
	return syncMark{be.Uint64(b), be.Uint64(b[8:]), be.Uint64(b[16:]), be.Uint64(b[24:])}
}

// markedLog is a Raft log database that maintains the sync mark.
type markedLog struct {
	raftio.ILogDB
	hooks Hooks

	// mu serializes the writes, so that at most one record of the WAL is not durable. verifyRecords relies on that.
	mu   sync.Mutex
	mark syncMark
	file *os.File
}

// SaveRaftState implements raftio.ILogDB.
func (l *markedLog) SaveRaftState(updates []raftpb.Update, worker uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.ILogDB.SaveRaftState(updates, worker); err != nil {
		return err
	}
	before := l.mark
	for i := range updates {
		l.mark = l.mark.after(&updates[i])
	}
	if l.mark != before {
		_, _ = l.file.WriteAt(l.mark.encode(), 0) // After a failure, as on a full disk, the previous mark is still true.
	}
	return nil
}

// ReadRaftState implements raftio.ILogDB. Dragonboat calls it before the first update, and omits an unchanged term from updates.
func (l *markedLog) ReadRaftState(shard, replica, snapshot uint64) (raftio.RaftState, error) {
	s, err := l.ILogDB.ReadRaftState(shard, replica, snapshot)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mark.Replica != replica || l.mark.Term != s.State.Term {
		l.mark = syncMark{Replica: replica, Term: s.State.Term, Vote: s.State.Vote}
	}
	return s, err
}

// SaveSnapshots implements raftio.ILogDB.
func (l *markedLog) SaveSnapshots(updates []raftpb.Update) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ILogDB.SaveSnapshots(updates)
}

// RemoveEntriesTo implements raftio.ILogDB.
func (l *markedLog) RemoveEntriesTo(shard, replica, index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ILogDB.RemoveEntriesTo(shard, replica, index)
}

// IterateEntries implements raftio.ILogDB. Some of its callers panic on an error without using the logger.
func (l *markedLog) IterateEntries(entries []raftpb.Entry, size, shard, replica, low, high, maxSize uint64) ([]raftpb.Entry, uint64, error) {
	entries, size, err := l.ILogDB.IterateEntries(entries, size, shard, replica, low, high, maxSize)
	return entries, size, l.hooks.check(err)
}

// Close implements raftio.ILogDB.
func (l *markedLog) Close() error { return errors.Join(l.ILogDB.Close(), l.file.Close()) }
