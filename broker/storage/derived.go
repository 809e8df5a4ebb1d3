package storage

import (
	"errors"
	"fmt"
	"slices"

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
	s := l.segmentAt(at)
	active := s == l.active()
	err := errors.Join(l.exclusively(s, l.corruptions.checkFileSize), l.derived.checkSnapshots(s), l.derived.checkInherited(s),
		l.derived.checkIndexes(s), l.derived.auditAborted(s), l.derived.checkAborted(s))
	err = errors.Join(err, l.exclusively(s, func(*segment) error { return l.derived.saveManifest(false) }))
	if active {
		err = errors.Join(err, l.exclusively(s, func(*segment) error { return l.derived.checkPartitionFiles() }))
	}
	switch {
	case vfs.SyncFailed(err):
		return l.fail(err)
	case err == nil, errors.Is(err, filecache.ErrGone):
		return nil
	}
	return fmt.Errorf("check the derived files of segment %d of %s: %w", s.base, l.Partition(), err)
}

// checkIndexes verifies the offset index and the time index. It blocks appends only to confirm a mismatch, which an append can also cause.
func (d *derivedFiles) checkIndexes(s *segment) error {
	verify := func() error { return errors.Join(s.offsets.Verify(), s.times.Verify()) }
	err := verify()
	return d.log.exclusively(s, func(s *segment) error {
		if err != nil {
			err = verify()
		}
		switch {
		case errors.Is(err, index.ErrCorrupt):
			return d.replaceIndexes(s, err)
		case err == nil && s != d.log.active(): // A full disk may have deferred the writes of a rebuild.
			return errors.Join(s.offsets.Flush(), s.times.Flush())
		}
		return err
	})
}

// checkAborted verifies the transaction index. Entries that are in memory are known to be correct, and are only written again.
func (d *derivedFiles) checkAborted(s *segment) error {
	if s.aborted.Verify() == nil {
		return nil
	}
	s.aborted.MarkLost(nil)
	if err := d.repairAbortedOf(s); err != nil {
		return err
	}
	return d.log.exclusively(s, func(s *segment) error {
		cause := s.aborted.Verify()
		list, err := s.aborted.All()
		if !errors.Is(cause, index.ErrCorrupt) || err != nil {
			return errors.Join(cause, err)
		}
		d.log.dir.logRebuild(s.aborted.File().Name(), cause)
		return errors.Join(s.aborted.Replace(list), s.aborted.Verify())
	})
}

// checkInherited compares indexes that have no checksums with the batches, and gives them checksums. It gives up if the segment grows concurrently.
func (d *derivedFiles) checkInherited(s *segment) error {
	l := d.log
	if s.offsets.Sum() != index.NoSum || s.corrupt() {
		return nil
	}
	var state segmentState
	err := l.exclusively(s, func(s *segment) error { state = l.stateOf(s); return d.seal(s) })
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
		d.saved = nil
		if s.offsets.Sum() != index.NoSum {
			return nil
		}
		if mismatch == nil && !audit.HasMarkers && s.aborted.Sum() == (index.Sum{}) { // This saves auditAborted a second pass.
			s.aborted.Inherited.Store(false)
		}
		if mismatch != nil { // This is no evidence against the disk, because another program wrote the index.
			l.logger.Info("rebuilding inherited index", "partition", l.options.Partition.String(), "file", s.log.Name(), "reason", mismatch)
			return d.rebuildIndexes(s)
		}
		s.expect(manifest.Segment{Offsets: audit.Offsets, Times: audit.Times, Largest: audit.Largest})
		return nil
	})
}

// auditAborted derives the inherited transaction indexes of segments again. A compaction or an upload would make a missing entry permanent. Log.appending must
// not be held.
func (d *derivedFiles) auditAborted(segments ...*segment) error {
	for _, s := range segments {
		if !s.aborted.Inherited.Load() {
			continue
		}
		list, state, err := d.deriveUnlocked(s)
		if errors.Is(err, batchscan.ErrLegacy) || errors.Is(err, producer.ErrCorrupt) { // The index may never become derivable.
			continue
		}
		if err := d.storeAudited(state, list, err); err != nil {
			return err
		}
	}
	return nil
}

// storeAudited replaces the entries that a replay has covered, and retains the entries of later appends.
func (d *derivedFiles) storeAudited(s segmentState, list []AbortedTransaction, failure error) error {
	l := d.log
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.current(s) {
		return filecache.ErrGone
	}
	if failure != nil {
		l.corruptions.recordReplayFailure(failure)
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
	d.saved = nil
	return err
}

// checkPartitionFiles writes the damaged files that belong to no segment again from memory. Log.flushing and Log.appending must be held.
func (d *derivedFiles) checkPartitionFiles() error {
	l := d.log
	rewritten, err := d.checkTopicID()
	if err != nil || l.fresh() {
		return err
	}
	if rewritten {
		l.owner.SegmentCreated(l) // The journal identifies the file.
	}
	damaged, err := l.dir.manifest.Check()
	if damaged {
		l.dir.logRebuild(l.dir.At(sidecar.Manifest.Name), errors.New("the file is not what was written"))
	}
	return errors.Join(err, l.epochs.restore(l.RecoveryPoint() > 0), l.dir.commit())
}

// checkTopicID rewrites partition.metadata unless it has the log's topic ID.
func (d *derivedFiles) checkTopicID() (rewritten bool, err error) {
	l := d.log
	if l.TopicID().IsZero() {
		return false, nil
	}
	if err = checkpoint.CheckTopicID(l.dir.FS, l.dir.Path, l.TopicID()); err == nil || vfs.Exhausted(err) {
		return false, err
	}
	path := l.dir.At(checkpoint.PartitionMetadata)
	l.dir.logRebuild(path, err)
	return true, vfs.Replace(l.dir.FS, path, checkpoint.AppendTopicID(nil, l.TopicID()))
}

// checkSnapshots verifies the snapshots in the offset range of a segment. It rebuilds the one at the base offset if earlier segments exist. The others date
// from clean shutdowns, and only shorten a replay.
func (d *derivedFiles) checkSnapshots(s *segment) error {
	l := d.log
	var state segmentState
	var rebuild bool
	err := l.exclusively(s, func(s *segment) (err error) {
		state = l.stateOf(s)
		for _, at := range l.snapshots.offsets {
			if at >= s.base && (at < state.end || s == l.active()) {
				err = errors.Join(err, l.snapshots.check(at))
			}
		}
		rebuild = s.base > l.FirstSegmentBase() && !slices.Contains(l.snapshots.offsets, s.base)
		return err
	})
	if err != nil || !rebuild {
		return err
	}
	data, err := l.producers.snapshotAt(s.base)
	return l.exclusively(s, func(s *segment) error {
		if !l.current(state) {
			return filecache.ErrGone
		}
		if err != nil {
			l.corruptions.recordReplayFailure(err)
			return err
		}
		return l.snapshots.store(s.base, data)
	})
}
