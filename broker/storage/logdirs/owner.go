package logdirs

import (
	"math/rand/v2"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// logOptions returns the options for the log of e.
func (d *Dirs) logOptions(e *logEntry, topic kafka.TopicID, config storage.LogConfig) storage.Options {
	o := storage.Options{
		Partition: e.partition, TopicID: topic, Dir: d.o.FS.PathJoin(e.parent.Path, e.name), Files: d.files, Config: config,
		LogStart: e.start, HasLogStart: e.hasStart, RecoveryPoint: e.recovery, Clean: e.clean,
		ProducerExpirationMs: d.tuning.Load().ProducerExpirationMs, Jitter: rand.Float64(), NowMs: d.wallMs(),
		Logger: d.o.Logger, Disk: e.parent.disk, SharedWait: &e.parent.sharedWait, Directory: e.parent.ID, Rebuilds: &d.rebuilds,
		RollPace: &e.parent.rollPace, ManifestID: newManifestID(), Owner: &logOwner{dirs: d, entry: e, name: e.name, topic: topic},
		// The controllers do not rely on a future log, but it must know whether it is incomplete when it becomes current.
		DetectLoss: true,
	}
	if !e.future {
		_, o.HadSegments = e.parent.listed(e.partition, topic)
		o.HighWatermark, o.NoLostWrites = e.high, e.killed && e.parent.noLostWrites
		o.WAL = e.parent.wal // The write-ahead log identifies a log by its directory name, and no acknowledgement depends on a future log.
	}
	return o
}

// logOwner implements storage.Owner for one log. A future log is not in the inventory, and its losses do not concern the controllers.
type logOwner struct {
	dirs  *Dirs
	entry *logEntry
	name  string // of the partition directory
	topic kafka.TopicID
}

func (o *logOwner) Schedule(l *storage.Log, task storage.Task) {
	switch task {
	case storage.FlushTask:
		o.dirs.noteUnflushed(l)
	case storage.TimedFlushTask:
		o.dirs.flushes.Store(true)
	case storage.RepairTask:
		o.dirs.MarkRepairNeeded()
	case storage.RetentionTask:
		o.dirs.Retention.due.Store(true)
	}
}

func (o *logOwner) SegmentCreated(l *storage.Log) {
	o.dirs.firstAppends.Add(1)
	if !o.entry.future {
		o.dirs.addToInventory(o.entry.parent, l)
	}
}

func (o *logOwner) ManifestCommitted(x storage.ManifestExpectation) {
	o.dirs.noteManifest(o.entry, o.name, x)
}

func (o *logOwner) Lost(loss storage.Loss) {
	if e := o.entry; !loss.Suspected || e.lostWithWAL() {
		loss.Topic, loss.Tail = o.topic, tailOf(e.clean, e.high, e.recovery)
	}
	loss.Restored = o.entry.restored
	if !o.entry.future {
		o.dirs.o.Lost(o.entry.partition, loss)
	}
}

func (o *logOwner) Failed(l *storage.Log, cause error) { o.dirs.logFailed(o.entry, l, cause) }

func (o *logOwner) LowerRecoveryPoint(to kafka.Offset) error {
	return o.dirs.lowerRecoveryPoint(o.entry, to)
}

func (o *logOwner) CheckDirName() error { return o.dirs.checkDirName(o.entry.partition.String()) }

func (o *logOwner) RecordTopicID() (bool, error) { return o.dirs.commitTopicID(o.entry) }

func (o *logOwner) SyncParent() error {
	d, e := o.dirs, o.entry
	if err := e.parent.sync(); err != nil || e.id.Load() == nil {
		return err
	}
	d.dropTopicIDs(e.parent, e)
	d.noteMetadataChanged(e, o.topic)
	return nil
}

// ConfirmsUntiered reads the config again, because a log that is being recovered or has no replica yet still has the config with which it was opened.
func (o *logOwner) ConfirmsUntiered() bool {
	options := &o.dirs.o
	return options.Metadata == nil || options.Metadata.ConfigCurrent() && !options.Config(o.entry.partition.Topic).EnablesTiering()
}

func (o *logOwner) ProducerReset() kafka.ProducerReset {
	if o.dirs.o.Metadata == nil {
		return kafka.ProducerReset{}
	}
	return o.dirs.o.Metadata.ProducerReset(o.topic, o.entry.partition.Partition)
}

func (o *logOwner) EverMirrored() bool {
	return o.dirs.o.Metadata != nil && o.dirs.o.Metadata.EverMirrored(o.topic, o.entry.partition.Partition)
}
