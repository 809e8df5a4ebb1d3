package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/recovery"
	"kvorum/internal/kafka"
)

// Open opens the log in a directory, or starts a new log if the directory is empty (LogLoader). After an unclean shutdown, it validates the data past
// the recovery point, truncates the log before the first torn batch, and rebuilds the indexes of the segments that it read. Corrupt batches and missing
// segments do not prevent that (see Corruptions). A directory must not be opened twice at the same time.
func Open(o Options) (*Log, error) {
	l := &loader{Log: newLog(o)}
	for _, step := range []func() error{
		l.dir.releaseWAL, // Recovery may truncate a log that this process has written to before.
		l.load,
		l.adoptDeletions,
		l.storeLateEpochStart,
		l.adoptGaps,
		l.verify,
		l.restoreCorruptions,
		l.flushRecovered, // Only a flushed segment gets a sealed size.
		l.reconcileManifest,
		l.ownManifest,
		l.fenceCorruption,
		l.flushTruncation,
		l.tiering.reconcile,
		l.closeFiles,
	} {
		if err := step(); err != nil {
			return nil, fmt.Errorf("open log %s in %s: %w", o.Partition, o.Dir, err)
		}
	}
	return l.Log, nil
}

// NewEmpty returns the log of a new partition without any file I/O. CreateDir or the first append creates the directory (see dir.go).
func NewEmpty(o Options) *Log {
	l := &loader{Log: newLog(o)}
	l.dir.uncreated, l.deletions.adopted = true, true
	l.gaps.known.Store(true)
	l.initOffsets(l.initEmptyAt(o.LogStart))
	return l.Log
}

// loader opens a log. The log is not shared yet, so the loader's methods need none of its locks. They must not rely on LogStart or LogEnd, which are 0 until
// initOffsets has run. The loader instead corrects the checkpointed offsets in the log's copy of the options as it learns more.
type loader struct {
	*Log
	// names lists the files of the directory in ascending order.
	names []string
	// origin is the origin with which the manifest was found.
	origin manifest.Origin
	// tiered tells whether the log may be tiered, and remotePrefix is true if it then starts before its first segment.
	tiered       manifest.Tiering
	remotePrefix bool
	// unverifiedEpochs holds the checkpointed epochs past the recovery point during recover.
	unverifiedEpochs []kafka.EpochStart
	// confirmedEpochs holds the checkpointed epochs, unless they may have been derived from a corrupt log.
	confirmedEpochs []kafka.EpochStart
}

// load reads the small files, finds the start and the missing segments, and then finds the end of the log.
func (l *loader) load() error {
	all, err := l.readFiles()
	if err != nil {
		return err
	}
	if all, err = l.applyManifest(all); err != nil {
		return err
	}
	lacksEpochs := l.remotePrefix && l.epochsLost()
	if l.epochs.sum == 0 || l.epochs.starts.Len() == 0 && l.hasFlushedRecords(all) {
		damaged, err := l.rebuildEpochs(all)
		if err != nil {
			return err
		}
		lacksEpochs = lacksEpochs || damaged
	}
	end, err := l.findLog(all)
	if err != nil {
		return err
	}
	if err := l.dropRollMarkers(end); err != nil {
		return err
	}
	o, trusted := &l.options, end
	if !o.Clean && len(all) > 0 { // Recovery ignores the snapshots after the first segment that it scans.
		trusted = all[max(floor(all, o.RecoveryPoint), 0)].base
	}
	// Such a replica cannot compare its log with others, locate its remote records or tell their open transactions, so it must be replaced if another
	// one is intact.
	lacksProducers := l.remotePrefix && l.tiered == manifest.Tiered && (len(l.snapshots.offsets) == 0 || l.snapshots.offsets[0] > trusted)
	if o.DetectLoss && (lacksEpochs || lacksProducers) {
		l.dir.manifest.MarkIncomplete(o.LogStart)
	}
	if o.LogStart > end { // All records that remain have been deleted. verify still compares the log with its other checkpoints.
		stored, ok := l.dir.manifest.Deletions()
		if !o.DetectLoss && (!ok || stored.Start != o.LogStart) {
			return fmt.Errorf("the checkpointed log start offset %d is beyond the log end offset %d", o.LogStart, end)
		}
		l.reportLoss(recovery.LossBeforeStart(o.LogStart, end, stored.Proven()))
		l.deletions.setStart(o.LogStart) // The restart stores the state, which must keep its proofs.
		if end, err = o.LogStart, l.startAt(o.LogStart); err != nil {
			return err
		}
	}
	l.initOffsets(end)
	return nil
}

// readFiles completes the operations that a crash has interrupted, reads the small files, and returns the segments.
func (l *loader) readFiles() (all []*segment, err error) {
	if l.names, err = l.completeInterruptedOps(); err != nil {
		return nil, err
	}
	l.corruptions.markers, l.rollMarkers = l.dir.markers(manifest.Corrupt), l.dir.markers(manifest.Rolled)
	l.snapshots.offsets = logfile.Offsets(l.names, logfile.Snapshot)
	l.deletions.load()
	if err := l.epochs.load(); err != nil {
		return nil, err
	}
	if len(l.corruptions.markers.offsets) == 0 {
		l.confirmedEpochs = l.epochs.starts.All()
	}
	return l.openSegments()
}

// applyManifest sets the log start offset, and records the missing segments. It returns all segments, including the missing ones.
func (l *loader) applyManifest(all []*segment) ([]*segment, error) {
	o, found := &l.options, all
	e := recovery.Evidence{
		RecoveryPoint: o.RecoveryPoint, Clean: o.Clean, Listed: l.dir.manifest.All(manifest.Listed), RollMarkers: l.rollMarkers.offsets,
		Reaches: func(base, at kafka.Offset) bool { return l.reaches(found[floor(found, base)], at) },
	}
	for _, s := range all {
		e.Segments = append(e.Segments, recovery.Segment{Base: s.base, Empty: s.size.Load() == 0})
	}
	o.LogStart, l.tiered = l.findStart(e)
	e.Start = max(o.LogStart, l.deletions.state.Load().Start, l.dir.manifest.RemovedEnd())
	for _, r := range e.Missing() {
		if err := unlessExhausted(l.corruptions.mark(Corruption{From: r.From, To: r.To})); err != nil { // The segment stays listed.
			return nil, err
		}
		i := floor(all, r.From)
		if i >= 0 && all[i].base == r.From {
			continue
		}
		s := newSegment(l.dir, r.From, "", l.options.NowMs)
		if err := errors.Join(logfile.Write(l.dir.FS, s.log.Name(), nil), l.dir.Sync()); err != nil {
			return nil, err
		}
		s.arrival.ms.Store(all[i+1].arrival.ms.Load())
		all = slices.Insert(all, i+1, s)
	}
	l.remotePrefix = l.tiered != manifest.Untiered && len(all) > 0 && o.LogStart < all[0].base
	l.deletions.tiered.Store(l.tiered == manifest.Tiered)
	l.tiering.presumed.Store(l.tiered == manifest.Presumed)
	return all, nil
}

// closeFiles closes the files that Open has used, because an idle log holds no file descriptors.
func (l *loader) closeFiles() error {
	for _, s := range *l.segments.Load() {
		if err := errors.Join(s.log.CloseIfIdle(), s.offsets.File().CloseIfIdle(), s.times.File().CloseIfIdle(), s.aborted.File().CloseIfIdle()); err != nil {
			return err
		}
	}
	return nil
}

// initEmptyAt gives the log its first segment, which has no file until the first append.
func (l *loader) initEmptyAt(base kafka.Offset) kafka.Offset {
	l.dir.newDir = true
	l.segments.Store(&[]*segment{freshSegment(l.dir, base, l.options.NowMs, l.prepare)})
	l.producers.state.Clear(base)
	return base
}

// findLog loads the segments and returns the log end offset. If there are no segments, it starts an empty log.
func (l *loader) findLog(all []*segment) (kafka.Offset, error) {
	if len(all) == 0 {
		if err := l.snapshots.dropDurablyFrom(0); err != nil {
			return 0, err
		}
		return l.initEmptyAt(l.options.LogStart), nil
	}
	l.dir.newDir = !l.options.Clean
	l.segments.Store(&all)
	if err := l.completeIndexes(all); err != nil {
		return 0, err
	}
	if l.options.Clean {
		return l.loadClean(all)
	}
	return l.recover(all, false)
}

// initOffsets initializes the offsets of a log whose segments have been loaded.
func (l *loader) initOffsets(end kafka.Offset) {
	start, local := l.options.LogStart, max(l.options.LogStart, l.FirstSegmentBase())
	if !l.remotePrefix {
		start = local
	}
	l.deletions.setStart(start)
	l.end.Store(int64(end))
	point := min(l.options.RecoveryPoint, end)
	if l.options.Clean {
		point = end
	}
	l.recoveryPoint.Store(int64(point))
	l.epochs.truncateEnd(end)
	l.epochs.truncateStart(start)
	l.producers.advanceStart(start)
	l.SetHighWatermark(local)
}
