package logdirs

import (
	"cmp"
	"errors"
	"fmt"

	"kvorum/broker/storage"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
)

// A corrupt log is repaired by fetching a copy into a future log in the same log directory. A move never targets the same directory, which
// distinguishes a repair from a move, even after a restart.
//
// The copy is not in the directory's checkpoints. They have one entry per partition, and that entry belongs to the corrupt log until the two logs are
// swapped. With a lower recovery point, recovery would mistake the corruption for a torn write and truncate the log there. With a higher one,
// recovery would trust records that were never synced.

// isRepairCopy reports whether e is a future log that repairs the current log in the same directory.
func (m *Moves) isRepairCopy(e *logEntry) bool {
	if !e.future {
		return false
	}
	sibling := m.logs.entry(e.partition)
	return sibling != nil && sibling.parent == e.parent
}

// checkCopies resets the offsets of the repair copies that were found in a directory at startup. After an unclean shutdown they are recovered from
// the first batch, because no checkpoint records how much of them was synced.
func (m *Moves) checkCopies(dir *directory) {
	for _, f := range m.futures {
		if f.parent == dir && m.isRepairCopy(f) {
			f.recovery, f.start, f.hasStart, f.high = 0, 0, false, kafka.NoOffset
			m.logs.MarkRepairNeeded()
		}
	}
}

// Repairing reports whether a partition has a repair copy.
func (m *Moves) Repairing(p kafka.TopicPartition) bool {
	f := m.futureOf(p)
	return f != nil && m.isRepairCopy(f)
}

// BeginRepair creates an empty repair copy in the same directory as the log of a partition. That log is unaffected and need not be open. The
// partition must not have a future log yet. The partition's owner fills the copy from the leader and then swaps it in with Finish, or with
// FinishRepair if the log cannot be opened. Cancel removes the copy. BeginRepair returns storage.ErrNoSpace if there is not enough disk space for
// leaderBytes. That is 0 if the size of the leader's log is unknown, and the size of the local log then takes its place.
//
// Unlike a move, a repair also starts while another directory is offline, or if the topic's name must be shortened in the copy's, because the replica
// would otherwise stay out of sync. At worst, a restart then leaves a stray.
func (m *Moves) BeginRepair(p kafka.TopicPartition, topic kafka.TopicID, leaderBytes int64) error {
	parent, err := m.repairTarget(p, leaderBytes)
	if err != nil {
		return err
	}
	return m.beginFuture(p, parent, topic, m.o.Config(p.Topic), nil)
}

// CanRepair returns the error that BeginRepair would return now.
func (m *Moves) CanRepair(p kafka.TopicPartition, leaderBytes int64) error {
	_, err := m.repairTarget(p, leaderBytes)
	return err
}

// CanReplace returns storage.ErrNoSpace unless a log of leaderBytes fits in place of the log of a partition.
func (m *Moves) CanReplace(p kafka.TopicPartition, leaderBytes int64) error {
	e := m.logs.entry(p)
	if e == nil {
		return fmt.Errorf("replace %s: %w", p, ErrNoLog)
	}
	return e.parent.disk.Request(diskspace.Replicate, leaderBytes-m.logs.describe(e).SizeBytes)
}

// repairTarget returns the directory for the repair copy of a partition.
func (m *Moves) repairTarget(p kafka.TopicPartition, leaderBytes int64) (*directory, error) {
	e := m.logs.entry(p)
	if e == nil {
		return nil, fmt.Errorf("repair %s: %w", p, ErrNoLog)
	}
	if err := e.parent.offline(); err != nil {
		return nil, err
	}
	if err := e.parent.disk.Request(diskspace.Replicate, cmp.Or(leaderBytes, m.logs.describe(e).SizeBytes)); err != nil {
		return nil, fmt.Errorf("copy %s in log directory %s: %w", p, e.parent.Path, err)
	}
	return e.parent, nil
}

// errReadable is returned if a log that previously failed to open has since been opened.
var errReadable = errors.New("the log has been opened since the repair started")

// FinishRepair is like Finish for a log that cannot be opened. It fails if the log has since been opened.
func (m *Moves) FinishRepair(p kafka.TopicPartition) (*storage.Log, error) {
	return m.finishIf(p, func(e *logEntry) error {
		if e.log.Load() != nil || e.err == nil {
			return errReadable
		}
		return nil
	})
}

// UnreadableTail returns the records that a repair copy lacks, from the log that cannot be opened (see storage.UnreadableTail).
func (m *Moves) UnreadableTail(replacement *storage.Log) (storage.Tail, error) {
	p := replacement.Partition()
	e := m.logs.entry(p)
	if e == nil {
		return storage.Tail{}, fmt.Errorf("%s: %w", p, ErrNoLog)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return storage.UnreadableTail(e.parent.Path, e.name, e.parent.disk, e.high, replacement)
}
