package storage

import (
	"kvorum/broker/deletion"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// This file turns a tiered log into an ordinary one once its topic is no longer tiered. If the config disables tiered storage explicitly, the leader raises
// the log start offset over its remote records (see LacksPrefix). Otherwise, the offset skips them only when retention expires them.

// confirmedUntiered reports whether the topic is known not to be tiered.
func (l *Log) confirmedUntiered() bool {
	return !l.config.Load().usesRemote() && (l.options.ConfirmUntiered == nil || l.options.ConfirmUntiered())
}

// ReconcileTiering applies the topic's config to a log that has been tiered, once Options.ConfirmUntiered allows it. Retention checks also do this.
func (l *Log) ReconcileTiering() {
	if l.config.Load().usesRemote() && !l.presumedTiered.Load() {
		return
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.check() != nil {
		return
	}
	if err := l.reconcileTiering(); err != nil {
		_ = l.fail(err) // The owner is notified.
	}
}

// reconcileTiering confirms or refutes the presumption that the log is tiered, and notifies the owner of a log that may lack its prefix. l.appending
// must be held.
func (l *Log) reconcileTiering() error {
	presumed := l.presumedTiered.Load()
	if l.config.Load().usesRemote() {
		if !presumed {
			return nil
		}
		defer l.presumedTiered.Store(false)
		return l.saveStart(l.LogStart())
	}
	l.copied.Store(0)
	if !presumed && l.LocalStart() > l.LogStart() && l.options.NeedsRepair != nil {
		l.options.NeedsRepair()
	}
	if !presumed || !l.confirmedUntiered() {
		return nil
	}
	if err := l.dropRemotePrefix(); err != nil {
		return err
	}
	l.presumedTiered.Store(false)
	return nil
}

// dropRemotePrefix durably advances the log start offset to the local start offset. l.appending must be held.
func (l *Log) dropRemotePrefix() error {
	local := l.LocalStart()
	if local <= l.LogStart() {
		return nil
	}
	l.logger.Info("topic is not tiered, advancing the log start offset", "partition", l.options.Partition.String(),
		"from", int64(l.LogStart()), "to", int64(local))
	if err := l.saveStart(local); err != nil {
		return err
	}
	l.moveStart(local)
	l.RequestFlush()
	return nil
}

// leaveTiering is like reconcileTiering, but also removes a start file that is no longer needed, so that ordinary retention resumes. A file that has
// just been changed remains until the next call, because the checkpoints still have the old offset. l.appending must be held.
func (l *Log) leaveTiering() error {
	saved := l.savedStart()
	if saved == kafka.NoOffset || l.LocalStart() > l.LogStart() || !l.confirmedUntiered() {
		return l.reconcileTiering()
	}
	// The deletion state has a lower offset if the log was opened with a later start file, and the leader epochs no longer reach back to it.
	if err := l.saveDeletions(l.deletionState()); err != nil && !vfs.Exhausted(err) {
		return err
	}
	if err := l.dir.RemoveDurably(sidecar.StartFile.At(saved)); err != nil {
		return err
	}
	l.startFile.Store(int64(kafka.NoOffset))
	return l.reconcileTiering()
}

// ConfirmTopic records that the metadata has the log's topic ID, so that the log's config is not merely the default for an unknown or deleted topic.
func (l *Log) ConfirmTopic() { l.topicConfirmed.Store(true) }

// LacksPrefix reports whether the log starts before its local records although its topic is not tiered.
func (l *Log) LacksPrefix() bool {
	return l.LocalStart() > l.LogStart() && l.topicConfirmed.Load() && !l.presumedTiered.Load() && l.confirmedUntiered()
}

// HasUnreadablePrefix reports whether the log lacks its prefix, and no config specifies the deletion of those records. This
// happens if tiered storage was disabled and the configs were removed while the replica was offline, but also if the controllers have lost the configs.
func (l *Log) HasUnreadablePrefix() bool {
	return l.LacksPrefix() && !l.config.Load().DisablesTiering()
}

// expireUnreadablePrefix applies the topic's retention to the records of HasUnreadablePrefix. Their sizes and timestamps are unknown here, so they
// expire together, once the local segments alone prove that retention no longer covers them. nowMs comes from a confirmed permit. l.appending must
// be held.
func (l *Log) expireUnreadablePrefix(nowMs int64) error {
	c, all := l.Config(), *l.segments.Load()
	if c.usesRemote() || !c.Delete || c.Held || !l.HasUnreadablePrefix() {
		return nil
	}
	expired := c.RetentionBytes >= 0 && sizeOf(all) >= c.RetentionBytes
	if !expired && c.RetentionMs >= 0 {
		written, err := l.lastWritten(all[0])
		if err != nil {
			return l.searchFailed(err)
		}
		// Producers choose the timestamps, so old ones in the first segment prove nothing about earlier records. Its modification time does.
		expired = nowMs-max(written, all[0].modified) > c.RetentionMs
	}
	if !expired {
		return nil
	}
	l.logger.Info("topic is not tiered, and retention has expired its remote records", "partition", l.options.Partition.String(),
		"from", int64(l.LogStart()), "to", int64(l.LocalStart()))
	defer l.RequestFlush()
	return l.expireBelow(l.LocalStart(), c.Retention(), deletion.Permit{NowMs: nowMs, Confirmed: true})
}
