package storage

import (
	"errors"
	"fmt"
	"sort"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// Open opens the log in a directory, or starts a new log if the directory is empty (LogLoader). After an unclean shutdown, it validates the data past
// the recovery point, truncates the log before the first torn batch, and rebuilds the indexes of the segments that it read. Corrupt batches and missing
// segments do not prevent that (see Corruptions). A directory must not be opened twice at the same time.
func Open(o Options) (*Log, error) {
	l := newLog(o)
	err := l.dir.releaseWAL() // Recovery may truncate a log that this process has written to before.
	if err == nil {
		err = l.load()
	}
	if err == nil {
		err = l.adoptDeletions()
	}
	if err == nil {
		err = l.storeLateEpochStart()
	}
	if err == nil {
		err = l.verify()
	}
	if err == nil {
		err = l.restoreCorruptions()
	}
	if err == nil {
		err = l.reconcileManifest()
	}
	if err == nil {
		l.findHiddenEpochs()
		err = l.rollPastCorruption(o.NowMs)
	}
	if err == nil {
		err = l.flushTruncation()
	}
	if err == nil {
		err = l.flushRecovered()
	}
	if err == nil {
		err = l.reconcileTiering()
	}
	if err != nil {
		return nil, fmt.Errorf("open log %s in %s: %w", o.Partition, o.Dir, err)
	}
	for _, s := range *l.segments.Load() { // An idle log holds no file descriptors.
		if err := s.closeIfIdle(); err != nil {
			return nil, fmt.Errorf("open log %s in %s: %w", o.Partition, o.Dir, err)
		}
	}
	return l, nil
}

func newLog(o Options) *Log {
	dir := newPartitionDir(o)
	l := &Log{options: o, dir: dir, logger: dir.logger}
	l.list.dir, l.truncation.dir = dir, dir
	l.rollMarkers, l.corruptMarkers = dir.Markers(sidecar.RollMarker, nil), dir.Markers(sidecar.CorruptionMarker, nil)
	l.startFile.Store(int64(kafka.NoOffset))
	l.deletions.state.Store(new(deletion.State))
	l.due.from.Store(noneDue)
	l.storeConfig(o.Config)
	l.producers = producer.New(o.LogStart, o.ProducerExpirationMs)
	l.markerCheckedIn = kafka.NoEpoch
	if o.ProducerReset != nil {
		l.reset = knownReset{o.ProducerReset(), kafka.NoEpoch}
		l.producers.SetReset(l.reset.LeaderEpoch, false)
	}
	return l
}

// NewEmpty returns the log of a new partition without any file I/O. CreateDir or the first append creates the directory (see dir.go).
func NewEmpty(o Options) *Log {
	l := newLog(o)
	l.epochs, l.dir.uncreated, l.deletions.adopted = new(checkpoint.Epochs), true, true
	end := l.initEmptyAt(o.LogStart)
	if err := l.initOffsets(end); err != nil {
		panic(fmt.Sprintf("storage: initialize log %s: %v", o.Partition, err))
	}
	return l
}

// initEmptyAt gives the log its first segment, which has no file until the first append.
func (l *Log) initEmptyAt(base kafka.Offset) kafka.Offset {
	l.dir.newDir = true
	l.segments.Store(&[]*segment{freshSegment(l.dir, base, l.options.NowMs, l.prepare)})
	l.producers.Clear(base)
	return base
}

func (l *Log) load() error {
	names, err := l.completeInterruptedOps()
	if err != nil {
		return err
	}
	l.corruptMarkers = l.dir.Markers(sidecar.CorruptionMarker, names)
	if err := l.loadManifest(names); err != nil {
		return err
	}
	if l.epochs, err = checkpoint.LoadEpochs(l.dir.FS, l.dir.Path, l.dir.manifest); err != nil {
		if !errors.Is(err, checkpoint.ErrCorrupt) {
			return err
		}
		l.logger.Warn("ignoring a corrupt leader epoch checkpoint", "partition", l.options.Partition.String(), "error", err)
		l.epochs = new(checkpoint.Epochs)
	} else {
		l.epochSum = sumOf(l.epochs)
	}
	if l.corruptMarkers.Len() == 0 {
		l.confirmedEpochs = l.epochs.All()
	}
	all, err := l.openSegments(names)
	if err != nil {
		return err
	}
	if err := l.loadDeletions(names, all); err != nil {
		return err
	}
	l.snapshots, l.rollMarkers = logfile.Offsets(names, logfile.Snapshot), l.dir.Markers(sidecar.RollMarker, names)
	if all, err = l.restoreMissing(all); err != nil {
		return err
	}
	if err := l.loadStart(names, all); err != nil {
		return err
	}
	lacksEpochs := l.hasRemotePrefix(all) && l.epochFileLost(names)
	if l.epochSum == 0 || l.epochs.Len() == 0 && l.hasFlushedRecords(all) {
		damaged, err := l.rebuildEpochs(all)
		if err != nil {
			return err
		}
		lacksEpochs = lacksEpochs || damaged
	}
	if err := l.truncation.load(names); err != nil {
		return err
	}
	end, err := l.findLog(all, names)
	if err != nil {
		return err
	}
	if err := l.dropRollMarkers(end); err != nil {
		return err
	}
	// Such a replica cannot compare its log with others, locate its remote records or tell their open transactions, so it must be replaced if another
	// one is intact.
	if l.options.Lost != nil && (lacksEpochs || l.lacksRemoteProducers(all, end)) {
		l.list.lowerGap(l.options.LogStart)
		l.list.dirty = true
	}
	if l.options.LogStart > end && (l.options.Lost != nil || l.storesStart(l.options.LogStart)) {
		return l.restartAfterLoss(end)
	}
	return l.initOffsets(end)
}

// findLog loads the segments and returns the log end offset. If there are no segments, it starts an empty log.
func (l *Log) findLog(all []*segment, names []string) (kafka.Offset, error) {
	if len(all) == 0 {
		if err := l.dropSnapshotsDurably(0); err != nil {
			return 0, err
		}
		return l.initEmptyAt(l.options.LogStart), nil
	}
	l.dir.newDir = !l.options.Clean
	l.segments.Store(&all)
	if err := l.completeIndexes(all, names); err != nil {
		return 0, err
	}
	if l.options.Clean {
		return l.loadClean(all)
	}
	return l.recover(all, false)
}

// completeIndexes rebuilds missing indexes.
func (l *Log) completeIndexes(all []*segment, names []string) error {
	exists := make(map[string]bool, len(names))
	for _, name := range names {
		exists[name] = true
	}
	if err := l.expectIndexes(all, exists); err != nil {
		return err
	}
	scanned := len(all) // Recovery rebuilds the indexes from this segment on.
	if !l.options.Clean {
		scanned = max(floor(all, l.options.RecoveryPoint), 0)
	}
	if err := l.findShortSegments(all, scanned); err != nil {
		return err
	}
	for _, s := range all[:scanned] {
		if exists[logfile.Name(s.base, logfile.Index)] && exists[logfile.Name(s.base, logfile.TimeIndex)] {
			continue
		}
		l.logger.Warn("rebuilding missing index", "partition", l.options.Partition.String(), "file", s.log.Name())
		l.dir.countRebuild()
		if err := l.rebuildIndexes(s, s.size.Load()); err != nil {
			return err
		}
	}
	return nil
}

// initOffsets initializes the offsets of a log whose segments have been loaded.
func (l *Log) initOffsets(end kafka.Offset) error {
	start, local := l.options.LogStart, max(l.options.LogStart, l.FirstSegmentBase())
	if !l.hasRemotePrefix(*l.segments.Load()) {
		start = local
	}
	if start > end {
		return fmt.Errorf("the checkpointed log start offset %d is beyond the log end offset %d", start, end)
	}
	l.start.Store(int64(start))
	l.end.Store(int64(end))
	l.high.Store(int64(local))
	point := min(l.options.RecoveryPoint, end)
	if l.options.Clean {
		point = end
	}
	l.recoveryPoint.Store(int64(point))
	l.newEpochs = l.epochs.TruncateEnd(end) || l.newEpochs
	l.newEpochs = l.epochs.TruncateStart(start) || l.newEpochs
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.LogStart(start)
	l.producers.HighWatermark(local)
	l.publishUnstable()
	return nil
}

// openSegments returns the existing segments, sorted by base offset.
func (l *Log) openSegments(names []string) ([]*segment, error) {
	var all []*segment
	var last kafka.Offset
	for _, name := range names {
		base, suffix, ok := logfile.Parse(name)
		if !ok || suffix != logfile.Log {
			continue
		}
		s := newSegment(l.dir, base, "", l.options.NowMs)
		info, err := l.dir.FS.Stat(s.log.Name())
		if err != nil {
			return nil, err
		}
		s.size.Store(info.Size())
		s.modified = info.ModTime().UnixMilli()
		if base >= last {
			last, l.restoredNs = base, restoredNs(info)
		}
		all = append(all, s)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].base < all[j].base })
	return all, nil
}
