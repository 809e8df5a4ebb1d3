package logdirs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/wal"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/watched"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// ErrNoLog is returned if no log directory contains the partition.
var ErrNoLog = errors.New("partition not found in any log directory")

// Options configures the log directories of a broker. Open does not modify it.
type Options struct {
	FS          vfs.FS
	Directories []Directory // at least one
	// Disks contains the disk space monitor of each log directory, by path. A directory without a monitor is assumed to have space until a write fails.
	// The caller runs the monitors.
	Disks map[string]*diskspace.Disk
	// OpenFiles limits the file descriptors of all logs combined.
	OpenFiles int
	// Config returns the effective config of a topic when one of its logs is opened. Log.SetConfig applies later changes. Config must not call Dirs.
	Config func(topic string) storage.LogConfig
	// Metadata may be nil, in which case Config and Clock are trusted.
	Metadata Metadata
	// RecoveryThreads is num.recovery.threads.per.data.dir, the number of logs per directory that are recovered concurrently.
	//
	// Tune can change RecoveryThreads, ProducerExpirationMs and Cleaner at run time.
	RecoveryThreads      int
	ProducerExpirationMs int64
	Times                Times
	Cleaner              storage.CleanerOptions
	// Pace is called with the bytes that a compaction reads or writes, and may delay it. It may be nil.
	Pace storage.Throttle
	// RetainedFreePercent is the percentage of a disk that must be free for the logs of deleted topics to be retained on it.
	RetainedFreePercent int

	Clock  clock.Clock
	Random io.Reader // source of the IDs in the names of deleted and stray directories
	Logger *slog.Logger

	Events Events
	// Lost is called when a log that is being opened has lost records. It must record the loss durably before it returns, and must not call Dirs.
	Lost func(kafka.TopicPartition, storage.Loss)
}

// Metadata is the broker's view of the cluster metadata.
type Metadata interface {
	// ProducerReset and EverMirrored implement the methods of storage.Owner for each log.
	ProducerReset(kafka.TopicID, kafka.PartitionID) kafka.ProducerReset
	EverMirrored(kafka.TopicID, kafka.PartitionID) bool
	// AwaitPublished blocks until Options.Config knows the topics or ctx ends. Run opens no log before that, because a log that
	// Apache Kafka has tiered cannot always be recognized by its files.
	AwaitPublished(ctx context.Context)
	// ConfigCurrent reports whether Options.Config is known not to come from an old metadata image. Both may be called with the locks of a log held.
	ConfigCurrent() bool
	// Confirm returns once the logs have the configs that were current when it was called.
	Confirm(context.Context) (deletion.Confirmation, error)
}

// Events receives what Run finds. Run holds no lock during a call.
type Events interface {
	// Failed is called once for each directory that goes offline because its disk failed. By then, all logs in it return KAFKA_STORAGE_ERROR.
	Failed(kafka.DirectoryID, error)
	// Reopened is called with the new Log when a log that went offline on a full disk, or that previously failed to open, has been opened.
	Reopened(*storage.Log)
	// Vanished is called when the directory of an open log no longer exists.
	Vanished(kafka.TopicPartition)
}

// Times contains the intervals of the background tasks of Dirs.
type Times struct {
	HighWatermark time.Duration // replica.high.watermark.checkpoint.interval.ms
	RecoveryPoint time.Duration // log.flush.offset.checkpoint.interval.ms
	LogStart      time.Duration // log.flush.start.offset.checkpoint.interval.ms
	Retention     time.Duration // log.retention.check.interval.ms
	// FirstRetention is the delay between startup and the first retention check.
	FirstRetention time.Duration
	// ProducerExpiry is producer.id.expiration.check.interval.ms.
	ProducerExpiry time.Duration
	// Probe is the interval of the checks for flush.ms, pending deletions and full disks.
	Probe time.Duration
}

// DefaultTimes contains Apache Kafka's defaults.
var DefaultTimes = Times{
	HighWatermark: 5 * time.Second, RecoveryPoint: time.Minute, LogStart: time.Minute,
	Retention: 5 * time.Minute, FirstRetention: 30 * time.Second, ProducerExpiry: 10 * time.Minute, Probe: time.Second,
}

// Dirs manages the log directories of a broker (LogManager). It maps partitions to directories and runs the background tasks of all logs. It is safe
// for concurrent use.
//
// Open reads only the directory listings, the checkpoints and the write-ahead logs, so startup time does not grow with the amount of data. A log is opened
// on first use, or by Run, which recovers the logs after an unclean shutdown.
//
// A directory goes offline on an I/O error and stays offline until the broker restarts. Its logs return KAFKA_STORAGE_ERROR. Running out of disk
// space or file descriptors does not count as a disk failure. Only the logs that failed to write go offline, and Run reopens them from their files as
// soon as the resource is available. As a disk fills up, some writers are rejected earlier than others (see storage.Writer).
//
// The package comment describes the owners and the lock order.
type Dirs struct {
	environment
	Retained  *Retained
	Strays    *Strays
	Moves     *Moves
	Cleaner   *Cleaner
	Retention *Retention

	files *storage.Files

	mu         sync.RWMutex
	partitions map[kafka.TopicPartition]*logEntry
	// duplicates contains the copies of each partition that was found in several directories, until ResolveDuplicates. Such a partition is not in partitions.
	duplicates map[kafka.TopicPartition][]*logEntry
	// preferred contains the preferred log directories of partitions that are not on this broker yet.
	preferred map[kafka.TopicPartition]*directory
	// failedRemovals contains the removed logs that could not be renamed yet, by the name of their directory.
	failedRemovals map[string]failedRemoval
	// unflushed is the set of logs that need a flush after a roll or a truncation. exhausted is the set of logs that are waiting for disk space or a
	// file descriptor.
	unflushed, exhausted map[*storage.Log]bool
	uncreated            []*logEntry  // new logs that may not have a directory yet
	firstAppends         atomic.Int64 // number of logs that have received their first segment file
	rebuilds             atomic.Int64

	mayNeedRepair atomic.Bool // a log may need, or has needed, a repair
	openFailed    atomic.Bool // a log may have failed to open
	flushes       atomic.Bool // at least one log has had flush.ms set

	wake        chan struct{} // signaled when unflushed is not empty
	wakeCreator chan struct{} // signaled when uncreated is not empty
}

// environment is what Dirs shares with its owners. Its methods acquire none of their locks.
type environment struct {
	o        Options
	steady   clock.Steady
	dirs     []*directory
	tuning   atomic.Pointer[Tuning]
	failures chan *directory // receives each directory at most once
	deleter  *deleter
}

// directory is one entry of log.dirs.
type directory struct {
	Directory
	disk               *diskspace.Disk // nil if the disk is not monitored
	lock               io.Closer
	handle             vfs.File          // stays open, so that the fsync after a rename needs no descriptor
	clean              bool              // the last shutdown was clean
	epoch              kafka.BrokerEpoch // broker epoch in the clean shutdown marker
	failure            atomic.Pointer[error]
	cordoned           atomic.Bool  // listed in cordoned.log.dirs
	exhaustionLoggedMs atomic.Int64 // when resource exhaustion was last logged
	deletingBytes      atomic.Int64 // size of the removed logs whose files still exist
	logs               int          // number of current logs; guarded by Dirs.mu

	// absent holds the result of tailOf for the partitions that were in the checkpoints at startup, but had no directory. It does not change.
	absent  map[kafka.TopicPartition]*loss.Tail
	deleted []string // the names of the deleted directories that were found at startup, which may have been removed since

	// writing serializes writes to the checkpoint files.
	writing     sync.Mutex
	written     map[string]uint64 // hash of each file's content
	offsetsHash map[string]uint64 // hash of the offsets from which each file was generated

	// syncing lets concurrent callers share one fsync of the directory.
	syncing groupSync
	// shared is the file system for the fsyncs that all logs wait for, on the directory, the journal and the write-ahead log. They count as
	// progress for sharedWait.
	shared     vfs.FS
	sharedWait watched.Wait
	rollPace   storage.RollPace

	wal *wal.WAL // nil if the directory failed at startup
	// walCorrupt is true if a part of the write-ahead log was unreadable at startup. noLostWrites is set by AssumeNoLostWrites.
	walCorrupt, noLostWrites bool

	// journalFailed is true if the last write of the journal failed, and takenOver is true once takeOver has succeeded.
	journal                  *journal.Journal
	journalFailed, takenOver atomic.Bool

	inventory *inventory // empty if the directory failed before scan had read it
	listedAt  time.Time  // the directory's modification time when findVanished last listed it
}

// logEntry is the state of one partition in a log directory, whether or not its log is open.
type logEntry struct {
	partition kafka.TopicPartition
	parent    *directory
	future    bool                        // in Moves.futures instead of Dirs.partitions
	log       atomic.Pointer[storage.Log] // nil until first use
	id        atomic.Pointer[idRecord]    // nil unless the inventory stands in for partition.metadata
	// ceiling limits the recovery point checkpoint while a future log takes this log's place, and would inherit that checkpoint in a crash.
	ceiling atomic.Pointer[kafka.Offset]

	mu          sync.Mutex
	name        string // name of the partition directory within parent
	err         error  // why the log failed to open; retryMs is the time of the next attempt
	retryMs     int64
	failedOpens int
	gone        bool // deleted, stray or moved
	incomplete  bool // becomes a stray because it has lost records

	// The checkpointed offsets, which apply until the log is opened. high is NoOffset if it has no checkpoint.
	recovery, start, high kafka.Offset
	hasStart              bool // the log start offset needs a checkpoint even if it is 0
	clean                 bool
	restored              bool         // restored after its topic was deleted
	foreign               bool         // awaited its import at startup
	killed                bool         // found after an unclean shutdown, and not opened since
	flushedMs             atomic.Int64 // start of the current flush.ms interval
}

// Open locks the log directories and discovers the partitions in them. An unreadable directory starts offline, provided that at least one
// directory is usable. A partition that is in several directories stays offline until ResolveDuplicates. The caller must close the result.
func Open(o Options) (*Dirs, error) {
	d := &Dirs{
		o: o, steady: clock.SteadyFrom(o.Clock.Now()), failures: make(chan *directory, len(o.Directories)), files: storage.NewFiles(o.FS, o.OpenFiles),
		partitions: map[kafka.TopicPartition]*logEntry{}, preferred: map[kafka.TopicPartition]*directory{}, failedRemovals: map[string]failedRemoval{},
		unflushed: map[*storage.Log]bool{}, exhausted: map[*storage.Log]bool{}, wake: make(chan struct{}, 1), wakeCreator: make(chan struct{}, 1),
		duplicates: map[kafka.TopicPartition][]*logEntry{},
	}
	env := &d.environment
	d.deleter = &deleter{environment: env}
	d.Retained = &Retained{environment: env, logs: d, byID: map[retainedID]*retainedEntry{}}
	d.Strays = &Strays{environment: env, logs: d, byID: map[string]*strayEntry{}, adopting: map[retainedID]*strayEntry{}}
	d.Moves = &Moves{environment: env, logs: d, futures: map[kafka.TopicPartition]*logEntry{}}
	d.Cleaner = &Cleaner{
		environment: env, logs: d, tuned: make(chan struct{}, 1), early: make(chan struct{}, 1),
		checkpoints: map[*directory]checkpoint.Offsets{}, busy: map[*storage.Log]context.CancelFunc{}, failed: map[*storage.Log]*uncleanable{},
	}
	d.Retention = &Retention{
		environment: env, logs: d, jumps: clock.NewJumpMeter(), early: make(chan struct{}, 1), unconfirmed: map[*storage.Log]deletion.Policy{},
	}
	d.tuning.Store(&Tuning{o.RecoveryThreads, o.ProducerExpirationMs, o.Cleaner})
	if d.o.Logger == nil {
		d.o.Logger = slog.New(slog.DiscardHandler)
	}
	var failed []error
	for _, where := range o.Directories {
		dir := &directory{Directory: where, disk: o.Disks[where.Path], written: map[string]uint64{}, offsetsHash: map[string]uint64{}}
		dir.shared = watched.Wrap(o.FS, dir.disk, &dir.sharedWait)
		dir.rollPace.NowMs = d.nowMs
		dir.journal = journal.New(dir.shared, where.Path)
		dir.inventory = newInventory(dir.shared, dir.journal)
		d.dirs = append(d.dirs, dir)
		err := where.Err
		if err == nil {
			err = d.scan(dir)
		}
		if errors.Is(err, errLocked) || errors.Is(err, errAmbiguousNames) {
			return nil, errors.Join(err, d.unlock())
		}
		if err != nil {
			d.fail(dir, err)
			failed = append(failed, err)
		}
	}
	if len(failed) == len(d.dirs) {
		return nil, fmt.Errorf("no usable log directory: %w", errors.Join(append(failed, d.unlock())...))
	}
	d.strayFuturesOfDuplicates()
	return d, nil
}

// Get returns the log of a partition. On first use it opens the log, which includes recovery after an unclean shutdown. It returns ErrNoLog if the
// partition does not exist, and KAFKA_STORAGE_ERROR if the log directory is offline or the log cannot be opened.
func (d *Dirs) Get(p kafka.TopicPartition) (*storage.Log, error) {
	e := d.entry(p)
	if e == nil {
		return nil, fmt.Errorf("%s: %w", p, ErrNoLog)
	}
	if l := e.log.Load(); l != nil {
		return l, nil
	}
	return d.open(e)
}

// Unopened reports whether the partition exists but its log is not open yet, so that Get and Create would have to load it.
func (d *Dirs) Unopened(p kafka.TopicPartition) bool {
	e := d.entry(p)
	return e != nil && e.log.Load() == nil
}

// open returns the log of e, opening it if it is not open yet.
func (d *Dirs) open(e *logEntry) (*storage.Log, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if l := e.log.Load(); l != nil {
		return l, nil
	}
	if e.gone {
		return nil, fmt.Errorf("%s: %w", e.partition, ErrNoLog)
	}
	if err := e.parent.offline(); err != nil {
		return nil, err
	}
	d.mu.RLock()
	err := d.checkNotDuplicated(e.partition)
	d.mu.RUnlock()
	if err != nil {
		return nil, err
	}
	if d.o.Config(e.partition.Topic).TieringUnavailable {
		return nil, errcode.New(errcode.KafkaStorageError, "cannot open log %s: its topic uses tiered storage, which is disabled on this broker", e.partition)
	}
	if e.err == nil {
		l, err := d.openLog(e)
		if err == nil {
			return l, nil
		}
		d.recordOpenFailure(e, err)
	}
	return nil, errcode.New(errcode.KafkaStorageError, "cannot open log %s", e.partition)
}

// openLog opens the log of e. e.mu must be held.
func (d *Dirs) openLog(e *logEntry) (*storage.Log, error) {
	path := d.o.FS.PathJoin(e.parent.Path, e.name)
	lost, err := lostTopicID(d.o.FS, path, e.recordedTopicID())
	if lost {
		d.o.Logger.Info("restoring partition.metadata from the journal", "path", path)
		err = e.parent.inventory.rewriteTopicID(path, e.recordedTopicID(), e.parent.noLostWrites)
	}
	if err != nil {
		d.checkFsync(e.parent, err)
		return nil, err
	}
	id, ok, err := checkpoint.ReadTopicID(d.o.FS, path)
	if err != nil && !(errors.Is(err, checkpoint.ErrCorrupt) && d.isBlank(e)) {
		// Only a different topic ID proves that the records belong to an earlier topic. If an empty log replaced them, this broker could become leader and
		// the followers would truncate their copies.
		return nil, fmt.Errorf("%w: cannot determine which topic the records belong to; the broker fetches the partition again if another replica "+
			"is the leader; otherwise write the lines \"version: 0\" and \"topic_id: ID\" to the file, with the TopicId from `kafka-topics --describe`", err)
	}
	if !ok {
		d.o.Logger.Warn("log has no topic ID and becomes a stray unless it is assigned one", "path", path, "error", err)
	}
	if id != e.recordedTopicID() {
		d.dropTopicIDs(e.parent, e)
	}
	options := d.logOptions(e, id, d.o.Config(e.partition.Topic))
	options.Manifest = e.expectation(id)
	options.Cleaned = d.Cleaner.cleaned(e)
	l, err := storage.Open(options)
	if err != nil {
		d.checkFsync(e.parent, err)
		return nil, err
	}
	d.verifyOpened(e, l)
	if e.high != kafka.NoOffset {
		l.SetHighWatermark(e.high)
	} else if high := l.ClosedHighWatermark(); high != kafka.NoOffset {
		l.SetHighWatermark(high)
	}
	e.flushedMs.Store(d.nowMs())
	e.log.Store(l)
	advanceRecoveryPoint(e.parent, l)
	if l.Loss() != nil && l.LogEnd() < e.recovery { // A concurrent periodic checkpoint may have restored the old recovery point.
		d.probe(e.parent)
	}
	l.Producers().SetExpiration(d.tuning.Load().ProducerExpirationMs) // Tune may have run concurrently.
	return l, nil
}

// wallMs returns the wall-clock time, which determines the age of records and is stored in files.
func (env *environment) wallMs() int64 { return env.o.Clock.Now().UnixMilli() }

// nowMs returns the monotonic time used for delays. It does not jump with the wall clock.
func (env *environment) nowMs() int64 { return env.steady.Ms(env.o.Clock.Now()) }

// Stored describes a partition in a log directory.
type Stored struct {
	Partition kafka.TopicPartition
	Directory kafka.DirectoryID
	Path      string
	Future    bool // the future log of an unfinished move between log directories
}

// All lists the partitions in the online directories, in no particular order. It does not open any log.
func (d *Dirs) All() []Stored {
	var all []Stored
	for e := range d.entries {
		if e.parent.failure.Load() == nil && d.duplicates[e.partition] == nil { // ResolveDuplicates may be renaming the copies.
			all = append(all, Stored{Partition: e.partition, Directory: e.parent.ID, Path: d.o.FS.PathJoin(e.parent.Path, e.name), Future: e.future})
		}
	}
	return all
}

// TopicIDOf returns the topic ID of a stored partition without opening its log. It returns the zero ID if the directory has none, which makes the
// directory a stray.
func (d *Dirs) TopicIDOf(s Stored) (kafka.TopicID, error) {
	e := d.entry(s.Partition)
	var recorded kafka.TopicID
	if e != nil && !s.Future {
		if l := e.log.Load(); l != nil {
			return l.TopicID(), nil
		}
		recorded = e.recordedTopicID()
	}
	id, _, err := readTopicID(d.o.FS, s.Path, recorded)
	if errors.Is(err, checkpoint.ErrCorrupt) {
		d.o.Logger.Warn("partition.metadata is corrupt", "error", err)
		err = nil
	}
	return id, err
}

// DirectoryOf returns the ID of the log directory that contains a partition.
func (d *Dirs) DirectoryOf(p kafka.TopicPartition) (kafka.DirectoryID, bool) {
	if e := d.entry(p); e != nil {
		return e.parent.ID, true
	}
	return kafka.DirectoryUnassigned, false
}

// Online returns the IDs of the online directories, in the order of log.dirs.
func (d *Dirs) Online() (ids []kafka.DirectoryID) {
	for dir := range d.online {
		ids = append(ids, dir.ID)
	}
	return ids
}

// online yields the online directories, in the order of log.dirs.
func (env *environment) online(yield func(*directory) bool) {
	for _, dir := range env.dirs {
		if dir.failure.Load() == nil && !yield(dir) {
			return
		}
	}
}

// list returns the current entries that match of, sorted by topic and partition so that background tasks run in a deterministic order.
func (d *Dirs) list(of func(*logEntry) bool) []*logEntry {
	d.mu.RLock()
	all := slices.Collect(maps.Values(d.partitions))
	d.mu.RUnlock()
	return inOrder(all, of)
}

// listAll is like list, but includes future logs and duplicates.
func (d *Dirs) listAll(of func(*logEntry) bool) []*logEntry {
	return inOrder(slices.Collect(d.entries), of)
}

// entries yields all current, duplicated and future entries, in no particular order, with Dirs.mu and Moves.mu held.
func (d *Dirs) entries(yield func(*logEntry) bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, e := range d.partitions {
		if !yield(e) {
			return
		}
	}
	for _, copies := range d.duplicates {
		for _, e := range copies {
			if !yield(e) {
				return
			}
		}
	}
	d.Moves.entries(yield)
}

// entry returns the entry of a partition's current log, or nil.
func (d *Dirs) entry(p kafka.TopicPartition) *logEntry {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.partitions[p]
}

// entryOfLog returns the entry of l, or nil if l is not the current log of its partition.
func (d *Dirs) entryOfLog(l *storage.Log) *logEntry {
	if e := d.entry(l.Partition()); e != nil && e.log.Load() == l {
		return e
	}
	return nil
}

// makeCurrent registers e as the current log of its partition. If it was the future log, it leaves Moves in the same step, because a checkpoint that saw
// the log in neither place would drop its offsets.
func (d *Dirs) makeCurrent(e *logEntry, wasFuture bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if wasFuture {
		d.Moves.detach(e.partition)
	}
	if old := d.partitions[e.partition]; old != nil {
		old.parent.logs--
	}
	d.partitions[e.partition] = e
	e.parent.logs++
}

func inOrder(all []*logEntry, of func(*logEntry) bool) []*logEntry {
	if of != nil {
		all = slices.DeleteFunc(all, func(e *logEntry) bool { return !of(e) })
	}
	slices.SortFunc(all, func(a, b *logEntry) int { return a.partition.Compare(b.partition) })
	return all
}
