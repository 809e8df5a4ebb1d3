package storage

import (
	"fmt"
	"slices"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// Past the recovery point, recovery derives the leader epochs from the batches. The leader epoch checkpoint may therefore be stale in that range, and
// may even contain epochs of truncated records. Flush writes the file before it advances the recovery point. As a result, becoming the leader of
// thousands of partitions requires no fsync.

// AssignEpochStart records that a leader epoch starts at the given offset. It is called with the log end offset when the broker becomes leader. An
// epoch that is not newer than the latest one is ignored.
func (l *Log) AssignEpochStart(epoch kafka.LeaderEpoch, start kafka.Offset) {
	l.appending.Lock()
	defer l.appending.Unlock()
	_ = l.learnReset(epoch) // An error has taken the log offline.
	if start > 0 {          // The records may come from a bucket or from release 0.9.0. After an error, the next append tries again.
		_ = l.markMirrored(epoch)
	}
	l.assign(epoch, start)
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.EnterEpoch(l.LatestEpoch())
}

// assign records the start offset of an epoch. l.appending must be held. Negative epochs are ignored. The batch checksum does not cover the epoch, so
// a corrupt batch may contain any value (LogSegment.recover).
func (l *Log) assign(epoch kafka.LeaderEpoch, start kafka.Offset) {
	if epoch < 0 {
		return
	}
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	if latest, ok := l.epochs.Latest(); ok && epoch <= latest.Epoch && !planted.Is(planted.SameEpochAgain) {
		return
	}
	l.newEpochs = l.epochs.Assign(epoch, start) || l.newEpochs
}

// noteEpochs adds the epochs of appended batches to the leader epoch cache.
func (l *Log) noteEpochs(records []byte, r appendSummary) {
	if latest := l.LatestEpoch(); r.epoch <= latest {
		return
	}
	for rest := records; len(rest) > 0; {
		v, after, err := batch.Next(rest)
		if err != nil {
			panic(fmt.Sprintf("storage: append of unvalidated batches: %v", err))
		}
		l.assign(v.Epoch(), v.BaseOffset())
		rest = after
	}
}

// ReplaceEpochs durably replaces the leader epochs with another valid description of the same history, and reports whether it did. It does nothing
// unless the log still has the old epochs.
func (l *Log) ReplaceEpochs(old, replacement []kafka.EpochStart) (bool, error) {
	l.flushing.Lock()
	defer l.flushing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil || !slices.Equal(l.Outline().Epochs, old) {
		return false, err
	}
	epochs := new(checkpoint.Epochs)
	for _, e := range replacement {
		epochs.Assign(e.Epoch, e.Start)
	}
	if err := l.storeEpochs(epochs); err != nil {
		return false, l.fail(fmt.Errorf("replace the leader epochs of %s: %w", l.options.Partition, err))
	}
	return true, nil
}

// storeEpochs durably replaces the leader epochs. l.flushing and l.appending must be held.
func (l *Log) storeEpochs(epochs *checkpoint.Epochs) error {
	if err := l.writeEpochs(epochs); err != nil {
		return err
	}
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	l.epochs, l.epochSum = epochs, sumOf(epochs)
	return nil
}

// writeEpochs durably replaces the leader epoch checkpoint. l.flushing must be held.
func (l *Log) writeEpochs(epochs *checkpoint.Epochs) error {
	return checkpoint.Write(l.dir.FS, l.dir.At(checkpoint.EpochsFile), epochs.Append(nil), l.dir.manifest)
}

// LatestEpoch returns the epoch of the last record, or a later epoch that this replica has started as leader. It returns NoEpoch if there is neither.
func (l *Log) LatestEpoch() kafka.LeaderEpoch {
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	if latest, ok := l.epochs.Latest(); ok {
		return latest.Epoch
	}
	return kafka.NoEpoch
}

// maxReportedEpochs limits the result of RecentEpochs. Logs diverge where leadership changed without a commit in between, which does not happen this
// many times in a row.
const maxReportedEpochs = 16

// RecentEpochs returns the start offsets of the latest epochs in ascending order. They suffice to determine whether this log continues another
// replica's log. The caller owns the result.
func (l *Log) RecentEpochs() []kafka.EpochStart {
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	all := l.epochs.All()
	return slices.Clone(all[max(0, len(all)-maxReportedEpochs):]) // Copy, so that the result does not pin the potentially long slice.
}

// EpochEnd implements OffsetForLeaderEpoch. It returns the largest epoch that does not exceed the requested one, and its end offset, or NoEpoch and
// NoOffset if they are unknown (KIP-101, KIP-279).
func (l *Log) EpochEnd(epoch kafka.LeaderEpoch) (kafka.LeaderEpoch, kafka.Offset) {
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	return l.epochs.End(epoch, l.LogEnd())
}

// EpochAt returns the leader epoch of the record at an offset, or NoEpoch if it is unknown.
func (l *Log) EpochAt(at kafka.Offset) kafka.LeaderEpoch {
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	return l.epochs.ForOffset(at)
}
