package storage

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// LeaderEpochs is the leader epoch cache of a log, and owns its checkpoint file. Requests read it concurrently with appends. Only a holder of Log.appending
// changes it.
//
// Past the recovery point, recovery derives the leader epochs from the batches. The leader epoch checkpoint may therefore be stale in that range, and
// may even contain epochs of truncated records. Flush writes the file before it advances the recovery point. As a result, becoming the leader of
// thousands of partitions requires no fsync.
type LeaderEpochs struct {
	dir *partitionDir
	// logEnd is the log end offset, at which the latest epoch ends. An append records a new epoch first, so a reader that holds mu never attributes the
	// records of that epoch to the previous one.
	logEnd *atomic.Int64

	mu     sync.Mutex
	starts *checkpoint.Epochs
	dirty  bool   // starts may differ from the file
	sum    uint64 // sumOf the file; 0 if unknown
}

// Latest returns the epoch of the last record, or a later epoch that this replica has started as leader. It returns NoEpoch if there is neither.
func (e *LeaderEpochs) Latest() kafka.LeaderEpoch {
	e.mu.Lock()
	defer e.mu.Unlock()
	latest, _ := e.starts.Latest()
	return latest.Epoch
}

// latestStart returns the offset at which the latest epoch starts.
func (e *LeaderEpochs) latestStart() kafka.Offset {
	e.mu.Lock()
	defer e.mu.Unlock()
	latest, _ := e.starts.Latest()
	return latest.Start
}

// At returns the leader epoch of the record at an offset, or NoEpoch if it is unknown.
func (e *LeaderEpochs) At(at kafka.Offset) kafka.LeaderEpoch {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.starts.ForOffset(at)
}

// Span implements batchscan.Epochs.
func (e *LeaderEpochs) Span(at kafka.Offset) (kafka.LeaderEpoch, kafka.Offset) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.starts.End(e.starts.ForOffset(at), batchscan.NoEnd)
}

// End implements OffsetForLeaderEpoch. It returns the largest epoch that does not exceed the requested one, and its end offset, or NoEpoch and
// NoOffset if they are unknown (KIP-101, KIP-279).
func (e *LeaderEpochs) End(epoch kafka.LeaderEpoch) (kafka.LeaderEpoch, kafka.Offset) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.starts.End(epoch, kafka.Offset(e.logEnd.Load()))
}

// All returns the start offsets of all epochs in ascending order. The caller owns the result.
func (e *LeaderEpochs) All() []kafka.EpochStart {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.starts.All()
}

// maxReportedEpochs limits the result of Recent. Logs diverge where leadership changed without a commit in between, which does not happen this
// many times in a row.
const maxReportedEpochs = 16

// Recent is like All, but returns only the latest epochs. They suffice to determine whether this log continues another replica's log.
func (e *LeaderEpochs) Recent() []kafka.EpochStart {
	all := e.All()
	return slices.Clone(all[max(0, len(all)-maxReportedEpochs):]) // Copy, so that the result does not pin the potentially long slice.
}

// before returns a copy of the epochs of the records below end.
func (e *LeaderEpochs) before(end kafka.Offset) *checkpoint.Epochs {
	epochs := epochsOf(e.All())
	epochs.TruncateEnd(end)
	return epochs
}

func epochsOf(starts []kafka.EpochStart) *checkpoint.Epochs {
	epochs := new(checkpoint.Epochs)
	for _, s := range starts {
		epochs.Assign(s.Epoch, s.Start)
	}
	return epochs
}

// assign records the start offset of an epoch. Negative epochs are ignored. The batch checksum does not cover the epoch, so a corrupt batch may contain any
// value (LogSegment.recover).
func (e *LeaderEpochs) assign(epoch kafka.LeaderEpoch, start kafka.Offset) {
	if epoch < 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if latest, ok := e.starts.Latest(); ok && epoch <= latest.Epoch && !planted.Is(planted.SameEpochAgain) {
		return
	}
	e.dirty = e.starts.Assign(epoch, start) || e.dirty
}

// noteAppend adds the epochs of appended batches, whose highest epoch is given.
func (e *LeaderEpochs) noteAppend(records []byte, highest kafka.LeaderEpoch) {
	if highest <= e.Latest() {
		return
	}
	for v := range batch.AllValidated(records) {
		e.assign(v.Epoch(), v.BaseOffset())
	}
}

// truncateStart removes everything before an offset.
func (e *LeaderEpochs) truncateStart(start kafka.Offset) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dirty = e.starts.TruncateStart(start) || e.dirty
}

// truncateEnd removes the epochs that start at or after an offset.
func (e *LeaderEpochs) truncateEnd(end kafka.Offset) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dirty = e.starts.TruncateEnd(end) || e.dirty
}

// clear removes all epochs. A tiered log must do so durably, because after a crash the old epochs would not fit its new log start
// offset. Removing the file works on a full disk too.
func (e *LeaderEpochs) clear(durably bool) error {
	e.mu.Lock()
	e.dirty = e.starts.Len() > 0 || e.dirty
	if e.starts.Clear(); durably {
		e.sum = sumOf(e.starts)
	}
	e.mu.Unlock()
	if !durably {
		return nil
	}
	return e.dir.RemoveDurably(checkpoint.EpochsFile)
}

// load reads the file of a log that is being opened. A corrupt file leaves the cache empty and the sum unknown.
func (e *LeaderEpochs) load() error {
	stored, err := checkpoint.LoadEpochs(e.dir.FS, e.dir.Path, e.dir.manifest.File)
	switch {
	case errors.Is(err, checkpoint.ErrCorrupt):
		e.dir.logger.Warn("ignoring a corrupt leader epoch checkpoint", "partition", e.dir.partition.String(), "error", err)
	case err != nil:
		return err
	default:
		e.starts, e.sum = stored, sumOf(stored)
	}
	return nil
}

// takeChanges returns a copy of the epochs of the records before end, which the caller must write, or nil if the file already contains exactly those. An
// epoch that starts at end has no records yet, so it need not be durable, and Open drops it. Becoming the leader of a log without appending to it therefore
// causes no I/O.
func (e *LeaderEpochs) takeChanges(end kafka.Offset) *checkpoint.Epochs {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.dirty {
		return nil
	}
	changed := epochsOf(e.starts.All())
	e.dirty = changed.TruncateEnd(end)
	sum := sumOf(changed)
	if sum == e.sum {
		return nil
	}
	e.sum = sum
	return changed
}

// write durably replaces the file. Log.flushing must be held.
func (e *LeaderEpochs) write(epochs *checkpoint.Epochs) error {
	return checkpoint.Write(e.dir.FS, e.dir.At(checkpoint.EpochsFile), epochs.Append(nil), e.dir.manifest.File)
}

// replace durably replaces the file and the cache. Log.flushing must be held.
func (e *LeaderEpochs) replace(epochs *checkpoint.Epochs) error {
	if err := e.write(epochs); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.starts, e.sum = epochs, sumOf(epochs)
	return nil
}

// restore rewrites the file if it is not what was last written, or has no checksum yet. flushed is false if the log's recovery point is 0. Log.flushing and
// Log.appending must be held.
func (e *LeaderEpochs) restore(flushed bool) error {
	m := e.dir.manifest.File
	stored, err := checkpoint.LoadEpochs(e.dir.FS, e.dir.Path, m)
	if err != nil && !errors.Is(err, checkpoint.ErrCorrupt) {
		return err
	}
	e.mu.Lock()
	written := e.sum
	e.mu.Unlock()
	switch {
	case err != nil || written != 0 && sumOf(stored) != written:
		e.dir.logRebuild(e.dir.At(checkpoint.EpochsFile), err)
	case written != 0 && (stored.Len() == 0 || checkpoint.Revision(m, checkpoint.EpochsFile) > 0), written == 0 && !flushed:
		return nil
	}
	epochs := e.before(kafka.Offset(e.logEnd.Load()))
	err = e.write(epochs)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.sum, e.dirty = 0, true; err == nil {
		e.sum = sumOf(epochs)
	}
	return err
}

var epochSeed = maphash.MakeSeed()

// sumOf returns a hash of the encoded leader epoch checkpoint.
func sumOf(e *checkpoint.Epochs) uint64 { return maphash.Bytes(epochSeed, e.Append(nil)) }

// AssignEpochStart records that a leader epoch starts at the given offset. It is called with the log end offset when the broker becomes leader. An
// epoch that is not newer than the latest one is ignored.
func (l *Log) AssignEpochStart(epoch kafka.LeaderEpoch, start kafka.Offset) {
	l.appending.Lock()
	defer l.appending.Unlock()
	_ = l.producers.learnReset(epoch) // An error has taken the log offline.
	if start > 0 {                    // The records may come from a bucket or from release 0.9.0. After an error, the next append tries again.
		_ = l.markMirrored(epoch)
	}
	l.epochs.assign(epoch, start)
	l.producers.enterEpoch(l.epochs.Latest())
}

// ReplaceEpochs durably replaces the leader epochs with another valid description of the same history, and reports whether it did. It does nothing
// unless the log still has the old epochs.
func (l *Log) ReplaceEpochs(old, replacement []kafka.EpochStart) (bool, error) {
	l.flushing.Lock()
	defer l.flushing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil || !slices.Equal(l.epochs.All(), old) {
		return false, err
	}
	if err := l.epochs.replace(epochsOf(replacement)); err != nil {
		return false, l.fail(fmt.Errorf("replace the leader epochs of %s: %w", l.options.Partition, err))
	}
	return true, nil
}
