package storage

import (
	"context"
	"io/fs"
	"log/slog"
	"sort"
	"sync"
	"sync/atomic"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/wal"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/watched"
	"kvorum/protocol/errcode"
)

// errNotExist is the error that file systems return for a missing file.
var errNotExist = fs.ErrNotExist

// Files is the cache of open files that all logs of a broker share.
type Files = filecache.Cache

// NewFiles returns a cache of at most limit open files. limit must be at least 1.
func NewFiles(fs vfs.FS, limit int) *Files { return filecache.New(fs, limit) }

// Options specifies the location and the known state of a log. Open does not modify it.
type Options struct {
	Partition kafka.TopicPartition
	TopicID   kafka.TopicID
	Dir       string // the partition directory, which must exist
	Files     *Files
	Config    LogConfig

	// Manifest is what the log directory's journal expects of the log's manifest. ManifestID is a random ID for a manifest that has to be started.
	Manifest   ManifestExpectation
	ManifestID editlog.ID

	// LogStart and RecoveryPoint come from the log directory's checkpoints. They are 0 if the partition has no entry there. LogStart, HasLogStart and Cleaned
	// apply only to a log without an authoritative manifest.
	LogStart, RecoveryPoint kafka.Offset
	// HasLogStart is true if LogStart is 0 because the checkpoint specifies that value, as it does for a tiered log.
	HasLogStart bool
	// Cleaned is the log's entry in cleaner-offset-checkpoint, or 0. Directory is the ID of the log directory. Both serve only the deletion state.
	Cleaned   kafka.Offset
	Directory kafka.DirectoryID
	// Clean is true if the broker shut down cleanly, so that the files are as Close left them.
	Clean bool
	// NoLostWrites is true if only the process was killed, so that nothing but its last write can be incomplete.
	NoLostWrites bool

	// HighWatermark is the directory's checkpoint, and HadSegments is true if the log is known to have had a segment file.
	// Both serve only to detect a loss or corruption.
	HighWatermark kafka.Offset
	HadSegments   bool
	// DetectLoss makes the log report its losses to Owner.Lost.
	DetectLoss bool

	// ProducerExpirationMs is producer.id.expiration.ms.
	ProducerExpirationMs int64
	// Jitter is the fraction of segment.jitter.ms that this log subtracts from its roll time. The caller picks it at random from [0, 1), so that logs
	// that were created together do not roll together.
	Jitter float64
	NowMs  int64

	Owner  Owner        // nil means Standalone
	Logger *slog.Logger // nil disables logging
	// Rebuilds counts the rebuilds of corrupt or missing derived files. It may be nil.
	Rebuilds *atomic.Int64
	// Disk monitors the disk that contains Dir, for HasSpaceFor and for stall detection. It is nil if the disk is not monitored.
	Disk *diskspace.Disk
	// WAL is the write-ahead log of the log directory. If it is set, an append never waits for the fsync that flush.messages requires, and the caller must
	// call CompleteFlush. If it is nil, the append fsyncs the log's files before it returns.
	WAL *wal.WAL
	// SharedWait is the wait for the fsyncs of WAL and Owner, which must count as its progress. It may be nil.
	SharedWait *watched.Wait
	// RollPace is shared by the logs of a log directory. It may be nil.
	RollPace *RollPace
}

// Log is one partition on disk. It is safe for concurrent use. Appends and other modifications are serialized. Reads wait for neither appends nor
// fsyncs.
//
// Log itself owns the segments, their offsets and their durability. Each other kind of state has its own type, and the package comment lists them.
type Log struct {
	options Options
	owner   Owner
	logger  *slog.Logger

	config  atomic.Pointer[settings]
	failure atomic.Pointer[error] // not nil if the log is offline
	closed  atomic.Bool
	// topicConfirmed is true once ConfirmTopic has been called.
	topicConfirmed atomic.Bool

	dir         *partitionDir
	epochs      LeaderEpochs
	producers   Producers
	snapshots   snapshotFiles
	deletions   Deletions
	tiering     Tiering
	corruptions Corruptions
	gaps        Gaps
	derived     derivedFiles

	// loss and restoredNs do not change after the log is opened. restoredNs is the inode change time of the last segment
	// if something other than a write changed that file last, and otherwise 0.
	loss       *Loss
	restoredNs int64

	// segments is sorted by base offset and is never empty. The slice is copy-on-write.
	segments  atomic.Pointer[[]*segment]
	end, high atomic.Int64
	// truncations counts the truncations of the log. A task that rewrites segments must start over if the count changes.
	truncations atomic.Int64

	// appending serializes all modifications of the log.
	appending sync.Mutex
	unflushed int64 // number of records since a Flush was last started or due
	rolled    bool  // a segment was sealed since the last Flush
	// rollMarkers holds the ends of the rolled segments that are not flushed yet.
	rollMarkers markers
	// truncating is true while the active segment has batches beyond the log end offset.
	truncating bool
	// markerCheckedIn is the leader epoch for which markMirrored has run.
	markerCheckedIn kafka.LeaderEpoch

	// flushing serializes fsyncs. It is acquired before appending.
	flushing      sync.Mutex
	recoveryPoint atomic.Int64
	due           dueFlush
}

// newLog returns a log without segments.
func newLog(o Options) *Log {
	dir := newPartitionDir(o)
	l := &Log{options: o, owner: o.Owner, dir: dir, logger: dir.logger, markerCheckedIn: kafka.NoEpoch}
	if l.owner == nil {
		l.owner = Standalone{}
	}
	l.snapshots.dir = dir
	l.gaps.log = l
	dir.announce = func(x ManifestExpectation) {
		if l.check() == nil { // Otherwise, the directory may belong to another log by now.
			l.owner.ManifestCommitted(x)
		}
	}
	l.producers.log, l.deletions.log, l.tiering.log, l.corruptions.log, l.derived.log = l, l, l, l, l
	l.epochs = LeaderEpochs{dir: dir, logEnd: &l.end, starts: new(checkpoint.Epochs)}
	l.rollMarkers, l.corruptions.markers = dir.markers(manifest.Rolled), dir.markers(manifest.Corrupt)
	l.deletions.state.Store(new(deletion.State))
	l.due.from.Store(noneDue)
	l.storeConfig(o.Config)
	l.producers.state, l.producers.reset = producer.New(o.LogStart, o.ProducerExpirationMs), knownReset{l.owner.ProducerReset(), kafka.NoEpoch}
	l.producers.state.SetReset(l.producers.reset.LeaderEpoch, false)
	return l
}

// Epochs returns the leader epoch cache.
func (l *Log) Epochs() *LeaderEpochs { return &l.epochs }

// Producers returns the producer state.
func (l *Log) Producers() *Producers { return &l.producers }

// Deletions returns the owner of the log start offset and the deletion state.
func (l *Log) Deletions() *Deletions { return &l.deletions }

// Tiering returns the log's view of remote storage.
func (l *Log) Tiering() *Tiering { return &l.tiering }

// Corruptions returns the record of the corrupt ranges.
func (l *Log) Corruptions() *Corruptions { return &l.corruptions }

// Partition returns the partition that the log stores.
func (l *Log) Partition() kafka.TopicPartition { return l.options.Partition }

// TopicID returns the ID of the partition's topic.
func (l *Log) TopicID() kafka.TopicID { return l.options.TopicID }

// Dir returns the path of the partition directory.
func (l *Log) Dir() string { return l.dir.Path }

// LogStart returns the log start offset, which is the first offset of the partition. See also LocalStart.
func (l *Log) LogStart() kafka.Offset { return kafka.Offset(l.deletions.start.Load()) }

// LogEnd returns the log end offset, which is the offset of the next record.
func (l *Log) LogEnd() kafka.Offset { return kafka.Offset(l.end.Load()) }

// HighWatermark returns the offset below which all records are replicated.
func (l *Log) HighWatermark() kafka.Offset { return kafka.Offset(l.high.Load()) }

// LastStable returns the last stable offset, below which all transactions are complete. It never exceeds the high watermark.
func (l *Log) LastStable() kafka.Offset {
	if planted.Is(planted.ShowOpenTransactions) {
		return l.HighWatermark()
	}
	return kafka.Offset(min(l.high.Load(), l.producers.unstable.Load()))
}

// RecoveryPoint returns the offset below which all records are fsynced.
func (l *Log) RecoveryPoint() kafka.Offset { return kafka.Offset(l.recoveryPoint.Load()) }

// Config returns the current config.
func (l *Log) Config() LogConfig { return l.config.Load().LogConfig }

// SetConfig replaces the config, effective from the next append.
func (l *Log) SetConfig(c LogConfig) {
	wasTiered := !l.tiering.IsLocal()
	l.storeConfig(c)
	if wasTiered {
		l.tiering.Reconcile()
	}
}

func (l *Log) storeConfig(c LogConfig) {
	c.Tiered = c.Tiered && canTier(l.options.Partition.Topic)
	l.config.Store(newSettings(c))
	if c.FlushesByTime() {
		l.owner.Schedule(l, TimedFlushTask)
	}
}

// Size returns the total size of all segments in bytes, excluding indexes.
func (l *Log) Size() int64 { return sizeOf(*l.segments.Load()) }

func sizeOf(all []*segment) (n int64) {
	for _, s := range all {
		n += s.size.Load()
	}
	return n
}

// active returns the active segment.
func (l *Log) active() *segment {
	all := *l.segments.Load()
	return all[len(all)-1]
}

// segmentAt returns the segment that contains an offset, or the first segment.
func (l *Log) segmentAt(at kafka.Offset) *segment {
	all := *l.segments.Load()
	return all[max(floor(all, at), 0)]
}

// floor returns the index of the last segment whose base offset is at or below at, or -1 if there is none.
func floor(all []*segment, at kafka.Offset) int {
	return sort.Search(len(all), func(i int) bool { return all[i].base > at }) - 1
}

// check returns an error if the log is closed or offline.
func (l *Log) check() error {
	if l.closed.Load() {
		return errcode.New(errcode.NotLeaderOrFollower, "log %s is closed", l.options.Partition)
	}
	if err := l.failure.Load(); err != nil {
		return errcode.New(errcode.KafkaStorageError, "log %s in %s is offline", l.options.Partition, l.dir.Path)
	}
	return nil
}

// Fail takes the log offline, for example because its directory has failed. It does not modify any files.
func (l *Log) Fail(cause error) { l.failure.CompareAndSwap(nil, &cause) }

// Err returns the reason why the log is offline, or nil if it is online.
func (l *Log) Err() error {
	if err := l.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// fail takes the log offline after a storage error, notifies the owner, and returns the error for the client. Of the later errors, it reports only a
// failed fsync, because the owner might otherwise reopen the log.
func (l *Log) fail(cause error) error {
	if l.failure.CompareAndSwap(nil, &cause) || vfs.SyncFailed(cause) {
		level := slog.LevelError
		if vfs.Exhausted(cause) && l.options.Owner != nil {
			level = slog.LevelDebug // The owner logs one message for all affected logs.
		}
		l.logger.Log(context.Background(), level, "log went offline", "partition", l.options.Partition.String(), "dir", l.dir.Path, "error", cause)
		l.owner.Failed(l, cause)
	}
	return l.check()
}

// Succeed prepares a log to replace old, whose records it has copied. It takes over what is only in memory: the effect of ConfirmTopic and the copied end, so
// that retention continues, and the producers' verification guards and last batches.
func (l *Log) Succeed(old *Log) {
	if old.topicConfirmed.Load() {
		l.ConfirmTopic()
	}
	if copied := kafka.Offset(old.tiering.copied.Load()); copied > 0 {
		l.tiering.SetCopiedEnd(copied, old.epochs.At(copied-1))
	}
	l.producers.inherit(old)
}

// TopicConfirmed reports whether ConfirmTopic has been called. Until then, the log's config must not delete anything.
func (l *Log) TopicConfirmed() bool { return l.topicConfirmed.Load() }

// ConfirmTopic records that the metadata has the log's topic ID, so that the log's config is not merely the default for an unknown or deleted topic.
func (l *Log) ConfirmTopic() { l.topicConfirmed.Store(true) }

// LocalStart returns the first offset that can be read from this log's segments. The records from LogStart up to it are in remote storage.
func (l *Log) LocalStart() kafka.Offset { return max(l.LogStart(), l.FirstSegmentBase()) }

// ActiveBase returns the base offset of the active segment. It acquires no lock.
func (l *Log) ActiveBase() kafka.Offset { return l.active().base }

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

// modify calls change with l.appending held, unless the log is closed or offline. An error of change takes the log offline.
func (l *Log) modify(change func() error) error {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	if err := change(); err != nil {
		return l.fail(err)
	}
	return nil
}
