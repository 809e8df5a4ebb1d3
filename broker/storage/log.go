package storage

import (
	"context"
	"io/fs"
	"log/slog"
	"sort"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/wal"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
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

	// LogStart and RecoveryPoint come from the log directory's checkpoints. They are 0 if the partition has no entry there.
	LogStart, RecoveryPoint kafka.Offset
	// HasLogStart is true if LogStart is 0 because the checkpoint specifies that value, as it does for a tiered log.
	HasLogStart bool
	// ConfirmUntiered reports whether up-to-date metadata confirms that the topic is not tiered. Until then, a log that has been tiered retains its log start
	// offset, because its config may come from an old metadata image. It may be called with the log's locks held. If it is nil, the config is trusted.
	ConfirmUntiered func() bool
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
	// Lost is called by Open if the log has lost records, before the evidence changes. If Lost is nil, the log neither
	// detects losses nor maintains a segment list.
	Lost func(Loss)
	// FirstSegment is called with the log's locks held when an empty log gets a segment file. It may be nil.
	FirstSegment func(*Log)

	// ProducerExpirationMs is producer.id.expiration.ms.
	ProducerExpirationMs int64
	// ProducerReset returns the partition's producer reset in the broker's latest metadata. It may be nil, and is called with the log's locks held.
	ProducerReset func() kafka.ProducerReset
	// EverMirrored reports whether the topic is or was a mirror topic in that metadata. It may be nil, and is called like ProducerReset.
	EverMirrored func() bool
	// Jitter is the fraction of segment.jitter.ms that this log subtracts from its roll time. The caller picks it at random from [0, 1), so that logs
	// that were created together do not roll together.
	Jitter float64
	NowMs  int64

	Logger *slog.Logger // nil disables logging

	// WantsFlush is called after a roll or a truncation to request a background Flush. Failed is called when a read or a write fails, after which the
	// log returns KAFKA_STORAGE_ERROR. Both may be nil. They are called with the log's locks held and must not call the log.
	WantsFlush func(*Log)
	// FlushedByTime is called when the log receives a config that sets flush.ms. It may be nil.
	FlushedByTime func()
	// NeedsRepair is called when corruption is found, and when the log may lack its prefix. NeedsRetention is called when
	// another replica makes a new claim, which SelectExpired picks up. Both may be nil. They are called with the log's locks held and must not call the log.
	NeedsRepair, NeedsRetention func()
	// Rebuilds counts the rebuilds of corrupt or missing derived files. It may be nil.
	Rebuilds *atomic.Int64

	Failed func(*Log, error)
	// LowerRecoveryPoint is called by a truncation below the recovery point, before any bytes are removed. The new recovery point must be durable when
	// it returns, or recovery after a crash would trust data that was never fsynced. It may be nil.
	LowerRecoveryPoint func(*Log, kafka.Offset) error
	// SyncParent makes the name of Dir durable. Many logs can share one fsync. It is called with the log's locks held, and may be nil if Dir is already
	// durable.
	SyncParent func() error
	// Disk monitors the disk that contains Dir, for HasSpaceFor and for stall detection. It is nil if the disk is not monitored.
	Disk *diskspace.Disk
	// WAL is the write-ahead log of the log directory. If it is set, an append never waits for the fsync that flush.messages requires, and the caller must
	// call CompleteFlush. If it is nil, the append fsyncs the log's files before it returns.
	WAL *wal.WAL
}

// Log is one partition on disk. It is safe for concurrent use. Appends and other modifications are serialized. Reads wait for neither appends nor
// fsyncs.
type Log struct {
	options Options
	dir     *partitionDir
	logger  *slog.Logger

	config  atomic.Pointer[settings]
	failure atomic.Pointer[error] // not nil if the log is offline
	closed  atomic.Bool

	// segments is sorted by base offset and is never empty. The slice is copy-on-write.
	segments atomic.Pointer[[]*segment]

	start, end, high atomic.Int64
	// unstable is the first unstable offset, or noUnstable.
	unstable atomic.Int64
	// startFile is the offset in the name of the start file, or NoOffset. copied is the offset below which the local records are also remote, or 0.
	// Both change only with appending held.
	startFile, copied atomic.Int64
	// expired and evicted are the offsets below which local retention and a full disk have selected the segments of a tiered log. See SelectedEnd.
	expired, evicted atomic.Int64
	// presumedTiered is true while the files suggest that the log is tiered and the metadata has neither confirmed nor refuted that.
	presumedTiered atomic.Bool
	// topicConfirmed is true once ConfirmTopic has been called.
	topicConfirmed atomic.Bool

	deletions deletions
	derived   derivedFiles

	list segmentList
	// loss and restoredNs do not change after the log is opened. restoredNs is the inode change time of the last segment
	// if something other than a write changed that file last, and otherwise 0.
	loss       *Loss
	restoredNs int64

	// truncations counts the truncations of the log. A task that rewrites segments must start over if the count changes.
	truncations atomic.Int64

	// appending serializes all modifications of the log.
	appending sync.Mutex
	unflushed int64          // number of records since a Flush was last started or due
	rolled    bool           // a segment was sealed since the last Flush
	snapshots []kafka.Offset // offsets of the producer snapshots, ascending
	// rollMarkers holds the roll markers that no Flush has taken over.
	rollMarkers sidecar.Markers
	// corruptMarkers has a marker for the first offset of each corrupt range.
	corruptMarkers sidecar.Markers
	// truncating is true while the active segment has batches beyond the log end offset.
	truncating bool

	// producing guards producers. It is acquired after appending, and is held across neither write(2) nor fsync.
	producing sync.Mutex
	producers *producer.State
	// suspended is the corrupt range that prevents a replay of the producer state, or nil. replaying is true during a replay, and producing guards it.
	suspended atomic.Pointer[Corruption]
	replaying bool
	reset     knownReset // guarded by appending
	// markerCheckedIn is the leader epoch for which markMirrored has run.
	markerCheckedIn kafka.LeaderEpoch

	// epochLock guards the leader epochs, which requests read concurrently with appends.
	epochLock sync.Mutex
	epochs    *checkpoint.Epochs
	newEpochs bool           // the checkpoint file is out of date
	epochSum  uint64         // sumOf the checkpoint file; 0 if unknown
	hidden    []hiddenEpochs // does not change after the log is opened

	// flushing serializes fsyncs. It is acquired before appending.
	flushing      sync.Mutex
	recoveryPoint atomic.Int64
	due           dueFlush
	truncation    truncationMarker
}

const noUnstable = int64(1<<63 - 1)

// Partition returns the partition that the log stores.
func (l *Log) Partition() kafka.TopicPartition { return l.options.Partition }

// TopicID returns the ID of the partition's topic.
func (l *Log) TopicID() kafka.TopicID { return l.options.TopicID }

// Dir returns the path of the partition directory.
func (l *Log) Dir() string { return l.dir.Path }

// LogStart returns the log start offset, which is the first offset of the partition. See also LocalStart.
func (l *Log) LogStart() kafka.Offset { return kafka.Offset(l.start.Load()) }

// LogEnd returns the log end offset, which is the offset of the next record.
func (l *Log) LogEnd() kafka.Offset { return kafka.Offset(l.end.Load()) }

// HighWatermark returns the offset below which all records are replicated.
func (l *Log) HighWatermark() kafka.Offset { return kafka.Offset(l.high.Load()) }

// LastStable returns the last stable offset, below which all transactions are complete. It never exceeds the high watermark.
func (l *Log) LastStable() kafka.Offset {
	if planted.Is(planted.ShowOpenTransactions) {
		return l.HighWatermark()
	}
	return kafka.Offset(min(l.high.Load(), l.unstable.Load()))
}

// RecoveryPoint returns the offset below which all records are fsynced.
func (l *Log) RecoveryPoint() kafka.Offset { return kafka.Offset(l.recoveryPoint.Load()) }

// Config returns the current config.
func (l *Log) Config() LogConfig { return l.config.Load().LogConfig }

// SetConfig replaces the config, effective from the next append.
func (l *Log) SetConfig(c LogConfig) {
	wasTiered := l.MayBeTiered()
	l.storeConfig(c)
	if wasTiered {
		l.ReconcileTiering()
	}
}

func (l *Log) storeConfig(c LogConfig) {
	c.Tiered = c.Tiered && canTier(l.options.Partition.Topic)
	l.config.Store(newSettings(c))
	if c.FlushesByTime() && l.options.FlushedByTime != nil {
		l.options.FlushedByTime()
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

// SetHighWatermark moves the high watermark forward or backward, clamps it to the log's offset range, and returns the new value.
func (l *Log) SetHighWatermark(hw kafka.Offset) kafka.Offset {
	l.producing.Lock()
	defer l.producing.Unlock()
	hw = min(max(hw, l.LocalStart()), l.LogEnd())
	l.high.Store(int64(hw))
	l.producers.HighWatermark(hw)
	l.publishUnstable()
	return hw
}

// publishUnstable publishes the first unstable offset. l.producing must be held. The value is at least the log start offset, because retention does
// not wait for open transactions, and consumers that were directed below the log start offset could never make progress.
func (l *Log) publishUnstable() {
	if !l.replaying {
		l.publishUnstableBefore(l.suspended.Load())
	}
}

// publishUnstableBefore is like publishUnstable for a state that is suspended at a corrupt range, unless c is nil.
func (l *Log) publishUnstableBefore(c *Corruption) {
	first, ok := l.producers.FirstUnstable()
	if !ok {
		first = kafka.Offset(noUnstable)
	}
	if c != nil { // A transaction may start anywhere after the batches that were replayed.
		first = min(first, l.producers.End(), c.From)
	}
	l.unstable.Store(int64(max(first, l.LogStart())))
}

// active returns the active segment.
func (l *Log) active() *segment {
	all := *l.segments.Load()
	return all[len(all)-1]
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
		if vfs.Exhausted(cause) && l.options.Failed != nil {
			level = slog.LevelDebug // The owner logs one message for all affected logs.
		}
		l.logger.Log(context.Background(), level, "log went offline", "partition", l.options.Partition.String(), "dir", l.dir.Path, "error", cause)
		if l.options.Failed != nil {
			l.options.Failed(l, cause)
		}
	}
	return l.check()
}
