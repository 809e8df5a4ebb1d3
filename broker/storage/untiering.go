package storage

import (
	"errors"
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// This file turns a tiered log into an ordinary one once its topic is no longer tiered. The log start offset then skips the remote records, which lets the
// leader delete them. That happens immediately if the config disables tiered storage explicitly, and otherwise only when retention expires the records.

// confirmedUntiered reports whether the topic is known not to be tiered.
func (l *Log) confirmedUntiered() bool {
	return !l.config.Load().usesRemote() && (l.options.ConfirmUntiered == nil || l.options.ConfirmUntiered())
}

// ReconcileTiering applies a config that disables tiered storage, if Options.ConfirmUntiered has not allowed that so far. Retention checks also do this.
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

// reconcileTiering advances the log start offset to the local start offset if tiered storage has been disabled (KIP-950). The config must state that
// explicitly, because a deleted topic, which may yet be restored, has the default config. l.appending must be held.
func (l *Log) reconcileTiering() error {
	c, presumed := l.config.Load(), l.presumedTiered.Load()
	if c.usesRemote() {
		if !presumed {
			return nil
		}
		defer l.presumedTiered.Store(false)
		return l.saveStart(l.LogStart())
	}
	l.copied.Store(0)
	if !l.looksTiered() || !presumed && !c.disablesTiering() || !l.confirmedUntiered() {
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
	l.wantFlush()
	return nil
}

// leaveTiering is like reconcileTiering, but also removes a start file that is no longer needed, so that ordinary retention resumes. A file that has
// just been changed remains until the next call, because the checkpoints still have the old offset. l.appending must be held.
func (l *Log) leaveTiering() error {
	saved := l.savedStart()
	if saved == kafka.NoOffset || l.LocalStart() > l.LogStart() || !l.confirmedUntiered() {
		return l.reconcileTiering()
	}
	if err := l.fs().Remove(l.at(fileName(saved, startSuffix))); err != nil && !errors.Is(err, errNotExist) {
		return err
	}
	if err := vfs.SyncDir(l.fs(), l.dir); err != nil {
		return err
	}
	l.startFile.Store(int64(kafka.NoOffset))
	return l.reconcileTiering()
}

// ConfirmTopic records that the metadata has the log's topic ID, so that the log's config is not merely the default for an unknown or deleted topic.
func (l *Log) ConfirmTopic() { l.topicConfirmed.Store(true) }

// HasUnreadablePrefix reports whether the log has remote records although its topic is not tiered, and no config specifies their deletion. This
// happens if tiered storage was disabled and the configs were removed while the replica was offline, but also if the controllers have lost the configs.
func (l *Log) HasUnreadablePrefix() bool {
	return l.LocalStart() > l.LogStart() && l.topicConfirmed.Load() && !l.presumedTiered.Load() && !l.config.Load().disablesTiering() && l.confirmedUntiered()
}

// expireUnreadablePrefix applies the topic's retention to the records of HasUnreadablePrefix. Their sizes and timestamps are unknown here, so they
// expire together, once the local segments alone prove that retention no longer covers them. l.appending must be held.
func (l *Log) expireUnreadablePrefix(nowMs int64) error {
	c, all := l.Config(), *l.segments.Load()
	if c.usesRemote() || !c.Delete || !l.HasUnreadablePrefix() {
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
	if err := l.dropRemotePrefix(); err != nil {
		return l.fail(fmt.Errorf("expire the remote records of %s: %w", l.options.Partition, err))
	}
	return nil
}
