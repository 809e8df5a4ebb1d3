package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// Flush makes all appended records durable and advances the recovery point to the log end offset at the time of the call. Appends and reads can run
// concurrently. Flush also makes the manifest durable.
func (l *Log) Flush() error {
	l.flushing.Lock()
	err := l.flushRecords()
	l.flushing.Unlock() // An acknowledgment must not wait for the manifest.
	if err != nil {
		return err
	}
	return l.failFlush(unlessExhausted(l.dir.commit()))
}

// failFlush takes the log offline unless err is nil.
func (l *Log) failFlush(err error) error {
	if err == nil {
		return nil
	}
	return l.fail(fmt.Errorf("flush log %s: %w", l.options.Partition, err))
}

// flushRecords is the part of Flush that an acknowledgment needs. l.flushing must be held.
func (l *Log) flushRecords() error {
	if err := l.check(); err != nil {
		return err
	}
	w, err := l.pending()
	if err == nil {
		err = l.syncPending(w)
	}
	if err == nil {
		err = l.options.WAL.Err() // Linux reports a write error only once, possibly to the write-ahead log's fsync of the same segment.
	}
	if err == nil {
		err = errors.Join(l.dir.dropTruncationMarker(), l.derived.noteFlush(w))
	}
	if err != nil {
		return l.failFlush(err)
	}
	l.recoveryPoint.Store(int64(w.end))
	return nil
}

// RequestFlush requests a background Flush.
func (l *Log) RequestFlush() { l.owner.Schedule(l, FlushTask) }

// pendingWork lists what a flush must fsync to advance the recovery point to end.
type pendingWork struct {
	end       kafka.Offset
	segments  []*segment
	sizes     []int64
	snapshots []kafka.Offset
	newDir    bool
	topicID   bool
	names     bool
	epochs    *checkpoint.Epochs // nil if the leader epoch checkpoint is up to date
	// rollMarkers become unnecessary once the segments are durable.
	rollMarkers []kafka.Offset
}

// pending collects everything that is not yet durable, and writes the buffered index entries.
func (l *Log) pending() (pendingWork, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	w := pendingWork{end: l.LogEnd(), names: l.dir.newFiles, newDir: l.dir.newDir, topicID: l.dir.newDir && !l.dir.idSynced}
	if l.fresh() {
		return pendingWork{end: w.end}, nil // A log without a segment file has nothing to lose.
	}
	point := l.RecoveryPoint()
	all := *l.segments.Load()
	first := floor(all, point)
	if l.rolled { // A segment whose records were flushed before the roll still needs the fsyncs of its indexes.
		first = floor(all, point-1)
	}
	for _, s := range all[max(first, 0):] {
		if err := errors.Join(s.offsets.Flush(), s.times.Flush()); err != nil {
			return w, err
		}
		w.segments, w.sizes = append(w.segments, s), append(w.sizes, s.size.Load())
	}
	for _, at := range l.snapshots.offsets {
		if at >= point {
			w.snapshots = append(w.snapshots, at)
		}
	}
	w.epochs = l.epochs.takeChanges(w.end)
	w.rollMarkers = slices.Clone(l.rollMarkers.offsets)
	l.dir.newFiles, l.dir.newDir, l.rolled, l.unflushed = false, false, false, 0
	return w, nil
}

// syncPending performs the fsyncs without holding l.appending. The offset and time indexes of the last segment are not synced, because recovery
// rebuilds them.
func (l *Log) syncPending(w pendingWork) error {
	if w.topicID {
		if err := checkpoint.SyncTopicID(l.dir.FS, l.dir.Path); err != nil {
			return err
		}
	}
	if w.epochs != nil {
		if err := l.check(); err != nil { // The directory may belong to another log by now.
			return err
		}
		if err := l.epochs.write(w.epochs); err != nil {
			return err
		}
	}
	for i, s := range w.segments {
		if err := l.syncSegment(s, w.sizes[i], i < len(w.segments)-1); err != nil && !errors.Is(err, filecache.ErrGone) {
			return err
		}
	}
	for _, at := range w.snapshots {
		if err := l.snapshots.sync(at); err != nil {
			return err
		}
	}
	if w.names || w.newDir {
		if err := l.dir.Sync(); err != nil {
			return err
		}
	}
	if w.newDir {
		return l.dir.shared(l.owner.SyncParent)
	}
	return nil
}

func (l *Log) syncSegment(s *segment, size int64, sealed bool) error {
	if s.synced.Load() < size && !planted.Is(planted.FlushNothing) {
		if err := s.log.Sync(); err != nil {
			return err
		}
		s.synced.Store(size)
	}
	if err := s.aborted.Sync(); err != nil {
		return err
	}
	if !sealed {
		return nil
	}
	return errors.Join(s.offsets.File().Sync(), s.times.File().Sync())
}

// Close makes the log durable, writes a producer snapshot so that the next Open has nothing to replay, and closes the files. For an offline log it
// only closes the files. Outstanding Slices remain valid until they are released.
func (l *Log) Close() error {
	err := l.finish()
	l.appending.Lock()
	defer l.appending.Unlock()
	l.closed.Store(true)
	l.dir.manifest.Close()
	for _, s := range *l.segments.Load() {
		err = errors.Join(err, s.invalidate())
	}
	return err
}

// finish brings the files into the state that a clean shutdown guarantees.
func (l *Log) finish() error {
	if vfs.Exhausted(l.Err()) && !l.closed.Load() { // The log is about to be reopened, and the edits that the full disk has held back are still true.
		return unlessExhausted(l.dir.commit())
	}
	if l.check() != nil {
		return nil // Leave the files to recovery.
	}
	l.flushing.Lock()
	defer l.flushing.Unlock()
	none, err := l.complete()
	if err != nil {
		return l.fail(fmt.Errorf("close log %s: %w", l.options.Partition, err))
	}
	if !none {
		if err := l.flushRecords(); err != nil {
			return err
		}
	}
	return l.failFlush(l.dir.commitRemovals()) // A manifest that a full disk has left outdated must not count as cleanly closed.
}

// complete writes everything that a clean shutdown requires, except the leader epochs. none is true if the log has no segment file.
// l.flushing must be held.
func (l *Log) complete() (none bool, err error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.fresh() {
		return true, nil
	}
	err = l.derived.seal(l.active())
	if err == nil && (len(l.snapshots.offsets) > 0 || l.producers.needsSnapshot()) {
		err = l.producers.writeSnapshot(l.LogEnd())
	}
	if err == nil {
		err = l.derived.saveManifest(true)
	}
	return false, err
}

// CloseWithoutSync closes a removed log without waiting for fsyncs. intact is true if the files, once the caller has fsynced them, are in the same
// state as after a clean shutdown.
func (l *Log) CloseWithoutSync() (intact bool, err error) {
	if l.flushing.TryLock() { // Otherwise, leave the files to recovery.
		intact = l.writeRest() == nil
		l.flushing.Unlock()
	}
	return intact, l.Abandon()
}

// writeRest is like complete, but also writes the leader epochs. l.flushing must be held.
func (l *Log) writeRest() error {
	if err := l.check(); err != nil {
		return err
	}
	if none, err := l.complete(); none || err != nil {
		return err
	}
	w, err := l.pending()
	if err != nil || w.epochs == nil {
		return err
	}
	if l.RecoveryPoint() > 0 { // Recovery would not rebuild the epochs below the recovery point if a power loss emptied the file.
		return l.epochs.write(w.epochs)
	}
	revision := checkpoint.Revision(l.dir.manifest.File, checkpoint.EpochsFile) + 1
	return logfile.Write(l.dir.FS, l.dir.At(checkpoint.EpochsFile), checkpoint.Seal(w.epochs.Append(nil), revision))
}

// errRemoved is the reason why a removed log is offline.
var errRemoved = errors.New("partition was removed from the log directory")

// Abandon takes a removed log offline and closes it without writing to its files. They remain, and need recovery if they are opened again. The
// directory may be renamed afterwards.
func (l *Log) Abandon() error {
	l.Fail(errRemoved) // Prevent Close from writing.
	l.appending.Lock()
	err := l.dir.releaseWAL() // The segments are still open, so the kernel has not forgotten a write error.
	l.appending.Unlock()
	return errors.Join(err, l.Close())
}
