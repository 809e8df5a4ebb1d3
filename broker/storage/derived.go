package storage

import (
	"errors"
	"fmt"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// CheckDerived verifies the indexes and the producer snapshots of the segment that contains an offset, and rebuilds those that are damaged. For the active
// segment, it does the same for the other files of the partition. It fails if a rebuild has to wait for the repair of a segment or for disk space.
func (l *Log) CheckDerived(at kafka.Offset) error {
	if err := l.check(); err != nil || !l.DirCreated() {
		return err
	}
	all := *l.segments.Load()
	i := max(floor(all, at), 0)
	s := all[i]
	err := errors.Join(l.exclusively(s, l.checkFileSize), l.checkSnapshots(s), l.checkInherited(s), l.checkIndexes(s), l.auditAborted(s), l.checkAborted(s))
	err = errors.Join(err, l.exclusively(s, func(*segment) error { return l.saveManifest(false) }))
	if i == len(all)-1 {
		err = errors.Join(err, l.exclusively(s, func(*segment) error { return l.checkPartitionFiles() }))
	}
	switch {
	case vfs.SyncFailed(err):
		return l.fail(err)
	case err == nil, errors.Is(err, filecache.ErrGone):
		return nil
	}
	return fmt.Errorf("check the derived files of segment %d of %s: %w", s.base, l.Partition(), err)
}

// exclusively calls f with l.flushing and l.appending held, or returns filecache.ErrGone if the segment is no longer in the log.
func (l *Log) exclusively(s *segment, f func(*segment) error) error {
	l.flushing.Lock()
	defer l.flushing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.current(l.stateOf(s)) {
		return filecache.ErrGone
	}
	return f(s)
}

func (l *Log) checkFileSize(s *segment) error {
	info, err := l.dir.FS.Stat(s.log.Name())
	if errors.Is(err, errNotExist) {
		return l.checkSize(s, 0)
	}
	if err != nil {
		return err
	}
	return l.checkSize(s, info.Size())
}

// checkIndexes verifies the offset index and the time index. It blocks appends only to confirm a mismatch, which an append can also cause.
func (l *Log) checkIndexes(s *segment) error {
	verify := func() error { return errors.Join(s.offsets.Verify(), s.times.Verify()) }
	err := verify()
	return l.exclusively(s, func(s *segment) error {
		if err != nil {
			err = verify()
		}
		switch {
		case errors.Is(err, index.ErrCorrupt):
			l.dir.logRebuild(s.log.Name(), err)
			return l.rebuildIndexes(s, s.size.Load())
		case err == nil && s != l.active(): // A full disk may have deferred the writes of a rebuild.
			return errors.Join(s.offsets.Flush(), s.times.Flush())
		}
		return err
	})
}

// checkAborted verifies the transaction index. Entries that are in memory are known to be correct, and are only written again.
func (l *Log) checkAborted(s *segment) error {
	if s.aborted.Verify() == nil {
		return nil
	}
	s.aborted.MarkLost(nil)
	if err := l.repairAbortedOf(s); err != nil {
		return err
	}
	return l.exclusively(s, func(s *segment) error {
		cause := s.aborted.Verify()
		list, err := s.aborted.All()
		if !errors.Is(cause, index.ErrCorrupt) || err != nil {
			return errors.Join(cause, err)
		}
		l.dir.logRebuild(s.aborted.File().Name(), cause)
		return errors.Join(s.aborted.Replace(list), s.aborted.Verify())
	})
}

// checkInherited compares indexes that have no checksums with the batches, and gives them checksums. It gives up if the segment grows concurrently.
func (l *Log) checkInherited(s *segment) error {
	if s.offsets.Sum() != index.NoSum || s.corrupt() {
		return nil
	}
	var state segmentState
	err := l.exclusively(s, func(s *segment) error { state = l.stateOf(s); return l.seal(s) })
	if err != nil {
		return err
	}
	audit, mismatch := index.Audit(s.log, state.bytes, l.Config().IndexIntervalBytes, s.offsets, s.times)
	if batchscan.IsCorrupt(mismatch) { // Scrub records corrupt batches.
		return nil
	}
	if mismatch != nil && !errors.Is(mismatch, index.ErrCorrupt) {
		return mismatch
	}
	return l.exclusively(s, func(s *segment) error {
		if l.stateOf(s) != state {
			return nil
		}
		l.derived.saved = nil
		if s.offsets.Sum() != index.NoSum {
			return nil
		}
		if mismatch == nil && !audit.HasMarkers && s.aborted.Sum() == (index.Sum{}) { // This saves auditAborted a second pass.
			s.aborted.Inherited.Store(false)
		}
		if mismatch != nil { // This is no evidence against the disk, because another program wrote the index.
			l.logger.Info("rebuilding inherited index", "partition", l.options.Partition.String(), "file", s.log.Name(), "reason", mismatch)
			return l.rebuildIndexes(s, state.bytes)
		}
		s.expect(manifest.Segment{Offsets: audit.Offsets, Times: audit.Times, Largest: audit.Largest})
		return nil
	})
}

// auditAborted derives the inherited transaction indexes of segments again. A compaction or an upload would make a missing entry permanent. l.appending must
// not be held.
func (l *Log) auditAborted(segments ...*segment) error {
	for _, s := range segments {
		if !s.aborted.Inherited.Load() {
			continue
		}
		list, state, err := l.deriveUnlocked(s)
		if errors.Is(err, batchscan.ErrLegacy) || errors.Is(err, producer.ErrCorrupt) { // The index may never become derivable.
			continue
		}
		if err := l.storeAudited(state, list, err); err != nil {
			return err
		}
	}
	return nil
}

// storeAudited replaces the entries that a replay has covered, and retains the entries of later appends.
func (l *Log) storeAudited(s segmentState, list []AbortedTransaction, failure error) error {
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.current(s) {
		return filecache.ErrGone
	}
	if failure != nil {
		l.recordReplayFailure(failure)
		return failure
	}
	stored, _ := s.aborted.All() // An append has loaded the index if it has added an entry.
	for _, a := range stored {
		if s.end <= a.Last && a.Last < l.endOfSegment(s.segment) {
			list = append(list, a)
		}
	}
	err := s.aborted.Replace(list)
	s.aborted.Inherited.Store(err != nil)
	l.derived.saved = nil
	return err
}

// checkPartitionFiles writes the damaged files that belong to no segment again from memory. l.flushing and l.appending must be held.
func (l *Log) checkPartitionFiles() error {
	rewritten, err := l.checkTopicID()
	if err != nil || l.fresh() {
		return err
	}
	if rewritten {
		l.segmentCreated() // The inventory identifies the file.
	}
	if name := l.deletions.file.name; name != "" {
		err = l.dir.restoreFile(name, nil)
	} else if s := l.deletionState(); s.Start > l.FirstSegmentBase() || s.Purge.End > 0 { // Only the checkpoints have the state of an inherited log.
		err = l.saveDeletions(s)
	}
	if start := l.savedStart(); start != kafka.NoOffset {
		err = errors.Join(err, l.dir.restoreFile(sidecar.StartFile.At(start), nil))
	}
	return errors.Join(err, l.checkEpochs(), l.dir.manifest.Check(), l.list.restore())
}

// checkTopicID rewrites partition.metadata unless it has the log's topic ID.
func (l *Log) checkTopicID() (rewritten bool, err error) {
	if l.TopicID().IsZero() || checkpoint.CheckTopicID(l.dir.FS, l.dir.Path, l.TopicID()) == nil {
		return false, nil
	}
	return true, l.dir.restoreFile(checkpoint.PartitionMetadata, checkpoint.AppendTopicID(nil, l.TopicID()))
}

// checkEpochs rewrites the leader epoch checkpoint if it is not what was last written, or has no checksum yet.
func (l *Log) checkEpochs() error {
	m := l.dir.manifest
	stored, err := checkpoint.LoadEpochs(l.dir.FS, l.dir.Path, m)
	if err != nil && !errors.Is(err, checkpoint.ErrCorrupt) {
		return err
	}
	l.epochLock.Lock()
	written := l.epochSum
	l.epochLock.Unlock()
	switch {
	case err != nil || written != 0 && sumOf(stored) != written:
		l.dir.logRebuild(l.dir.At(checkpoint.EpochsFile), err)
	case written != 0 && (stored.Len() == 0 || m.Revision(checkpoint.EpochsFile) > 0), written == 0 && l.RecoveryPoint() == 0:
		return nil
	}
	epochs, err := checkpoint.ParseEpochs(checkpoint.EpochsFile, l.epochsBefore(l.LogEnd()))
	if err == nil {
		err = l.writeEpochs(epochs)
	}
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	if l.epochSum, l.newEpochs = 0, true; err == nil {
		l.epochSum = sumOf(epochs)
	}
	return err
}
