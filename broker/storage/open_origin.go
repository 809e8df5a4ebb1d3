package storage

import (
	"errors"
	"slices"
	"syscall"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/recovery"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// A log whose manifest is foreign or lost gets a new one when it is opened (see importer.Load). The manifest has that origin until the last step of Open, so a
// crash repeats the steps in this file.

// loadManifest reads the manifest of a log that is being opened.
func (l *loader) loadManifest(names []string) error {
	o := &l.options
	m, err := importer.Load(importer.Source{
		FS: l.dir.FS, Dir: l.dir.Path, Names: names, Expected: o.Manifest, NewID: o.ManifestID,
		Clean: o.Clean, Flushed: o.Clean || o.RecoveryPoint > 0,
	})
	if err != nil {
		return err
	}
	l.dir.manifest = m
	l.dir.opened = m.Last()
	l.dir.obsolete = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !importer.Obsolete(name) })
	l.origin, _ = m.Origin()
	l.derived.inherited = l.origin == manifest.Foreign
	l.gaps.end.Store(int64(m.SparseEnd()))
	if l.origin == manifest.Lost {
		l.logger.Warn("rebuilding a missing, corrupt or outdated manifest", "partition", o.Partition.String(), "file", l.dir.At(sidecar.Manifest.Name))
		l.dir.countRebuild()
	}
	if !o.Clean { // Recovery acts on the edits, so a power loss must not undo them.
		m.RequireSync()
		if err := unlessExhausted(m.Sync()); err != nil {
			return err
		}
	}
	return l.checkManifestTopic()
}

// checkManifestTopic rewrites a damaged partition.metadata. If that file names another topic instead, the checksums in the manifest are no evidence.
func (l *loader) checkManifestTopic() error {
	m := l.dir.manifest
	switch id, ok := m.TopicID(); {
	case ok && id == l.TopicID():
		_, err := l.derived.checkTopicID()
		return unlessExhausted(err)
	case ok && !l.TopicID().IsZero():
		m.DeleteChecksums()
		m.SetTopicID(l.TopicID())
		return unlessExhausted(l.dir.commit())
	}
	return nil
}

// findStart returns the log start offset, and whether the records from there up to the first segment may be remote.
func (l *loader) findStart(e recovery.Evidence) (kafka.Offset, manifest.Tiering) {
	m, o, c := l.dir.manifest, &l.options, l.config.Load()
	stored, ok := m.Deletions()
	switch {
	case l.origin == manifest.Own && m.Last().Sequence == 0: // The log is new.
		return o.LogStart, manifest.Untiered
	case l.origin == manifest.Own:
		return stored.Start, m.Tiering()
	case !ok:
		stored.Start = kafka.NoOffset
	}
	_, startFile := m.Origin()
	e.Start = o.LogStart
	return importer.InferStart(importer.StartEvidence{
		Evidence: e, Checkpointed: o.HasLogStart, StoredStart: stored.Start, StartFile: startFile, ManifestLost: l.origin == manifest.Lost,
		Epochs: l.epochs.starts.All(), EpochsLost: l.epochsLost(),
		TopicTiered: c.EnablesTiering(), BrokerTiers: c.brokerTiers, ConfirmsUntiered: l.owner.ConfirmsUntiered,
	})
}

func (l *loader) epochsLost() bool {
	return l.epochs.sum == 0 || !slices.Contains(l.names, checkpoint.EpochsFile)
}

// adoptDeletions completes the deletion state of a log that has been loaded. A log without a stored state may have purged anything that it has compacted.
func (l *loader) adoptDeletions() error {
	s := l.deletions.current()
	if _, stored := l.dir.manifest.Deletions(); !stored && l.origin != manifest.Own {
		s.Inherited, s.Purge.End = s.Start, max(0, min(l.options.Cleaned, l.LogEnd()))
		s.Compaction = s.Compaction.Extend(s.Purge.End, l.epochs.At(s.Purge.End-1))
	}
	if s.Purge.End > 0 && s.Purge.ID == 0 { // A crash may also have interrupted a purge.
		s.Purge = s.Purge.Complete(0, l.deletions.purgeSalt(l.options.NowMs))
	}
	l.deletions.state.Store(&s)
	l.deletions.adopted = true
	if l.origin == manifest.Own {
		return nil
	}
	l.dir.manifest.SetTiering(l.tiered)
	if s != (deletion.State{}) {
		l.dir.manifest.SetDeletions(s)
	}
	return nil
}

// adoptGaps decides on the gaps of a log that has been loaded. An imported log's gaps are legal. A log that has lost its manifest verifies itself if it has
// no gap. Otherwise nothing tells compaction from a loss, so the log is incomplete until it is fetched again or elected.
func (l *loader) adoptGaps() error {
	defer l.gaps.known.Store(true)
	m := l.dir.manifest
	if l.origin == manifest.Own {
		return nil
	}
	if l.origin == manifest.Lost {
		at, found, err := l.firstGap()
		if err != nil || !found {
			return err
		}
		l.logger.Error("a log without a manifest has a gap", "partition", l.Partition().String(), "offset", int64(at))
		m.MarkIncomplete(at)
	}
	m.SetSparseEnd(l.LogEnd())
	l.gaps.end.Store(l.end.Load())
	return nil
}

// firstGap returns the first offset of the log that is in no batch and in no known corrupt range. It reads every batch header, up to the first corrupt one of
// each segment. A read finds any gap after that.
func (l *loader) firstGap() (at kafka.Offset, found bool, _ error) {
	for _, s := range *l.segments.Load() {
		next := s.base
		reach := func(to kafka.Offset) {
			_, corrupt := s.corruptionAt(next)
			if !found && !corrupt && to > max(next, l.LogStart()) {
				at, found = max(next, l.LogStart()), true
			}
		}
		var err error
		if s.size.Load() > 0 {
			err = l.eachHeader(logfile.Name(s.base, logfile.Log), func(h batchscan.Header) {
				reach(h.Base)
				next = h.Last + 1
			})
		}
		if err == nil {
			reach(min(l.endOfSegment(s), l.LogEnd()))
		} else if !batchscan.IsCorrupt(err) && !errors.Is(err, syscall.EIO) {
			return 0, false, err
		}
	}
	return at, found, nil
}

// ownManifest makes the manifest of a log that has been loaded authoritative. A power loss keeps a prefix of the edits, so the origin changes last.
func (l *loader) ownManifest() error {
	l.dir.manifest.SetOrigin(manifest.Own, kafka.NoOffset)
	return unlessExhausted(l.dir.commit())
}
