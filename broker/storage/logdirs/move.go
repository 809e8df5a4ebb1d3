package logdirs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A replica moves to another log directory of the same broker (KIP-113) through a future log in that directory, named
// <topic>-<partition>.<id>-future. The partition's owner copies the current log to the future log, and Finish then replaces the current log with it.
//
// A partition is not compacted while it has a future log. If the cleaner removed a tombstone before it was copied, the future log would keep the
// records that the tombstone deleted.

// Moves owns the future logs of moves and repairs (see repair.go). It is safe for concurrent use.
type Moves struct {
	*environment
	logs *Dirs

	mu      sync.RWMutex
	futures map[kafka.TopicPartition]*logEntry
}

// load registers a future log that was found at startup.
func (m *Moves) load(e *logEntry) error {
	if other := m.futures[e.partition]; other != nil {
		m.o.Logger.Warn("found duplicate future log, renaming it to a stray",
			"path", m.o.FS.PathJoin(e.parent.Path, e.name), "used", m.o.FS.PathJoin(other.parent.Path, other.name))
		return m.logs.Strays.addAtStartup(e, deletion.StrayFuture)
	}
	e.future = true
	m.futures[e.partition] = e
	return nil
}

// futureOf returns the entry of a partition's future log, or nil.
func (m *Moves) futureOf(p kafka.TopicPartition) *logEntry {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.futures[p]
}

// entries yields the entries of all future logs, with m.mu held.
func (m *Moves) entries(yield func(*logEntry) bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	maps.Values(m.futures)(yield)
}

// FutureIn returns the log directory of a partition's future log, and whether the partition has one.
func (m *Moves) FutureIn(p kafka.TopicPartition) (Directory, bool) {
	if f := m.futureOf(p); f != nil {
		return f.parent.Directory, true
	}
	return Directory{}, false
}

// Future returns the future log of a partition, opening it if necessary. It returns ErrNoLog if there is none.
func (m *Moves) Future(p kafka.TopicPartition) (*storage.Log, error) {
	f := m.futureOf(p)
	if f == nil {
		return nil, fmt.Errorf("future log of %s: %w", p, ErrNoLog)
	}
	return m.logs.open(f)
}

// CanMove returns INVALID_TOPIC_EXCEPTION if the name of the future log's directory would be too long for the file system.
func CanMove(p kafka.TopicPartition) error {
	if named, _ := parseDirName(dirName(p, future, kafka.ZeroUUID)); named != p {
		return errcode.New(errcode.InvalidTopicException, "partition name %s is too long for a future log directory", p)
	}
	return nil
}

// Begin creates the future log of a partition in another log directory. The partition must not have a future log yet. The new log starts at the
// log start offset of the current log, and ends at its local start offset. It is not durable before its first Flush, and does not need to be, because
// the current log still has all records.
//
// Begin returns KAFKA_STORAGE_ERROR if any directory is offline, because that directory may contain another future log of the partition. It also
// returns the errors of CanMove.
func (m *Moves) Begin(p kafka.TopicPartition, to kafka.DirectoryID) error {
	current, err := m.logs.Get(p)
	if err != nil {
		return err
	}
	if err := CanMove(p); err != nil {
		return err
	}
	parent, err := m.target(p, to)
	if err != nil {
		return err
	}
	return m.beginFuture(p, parent, current.TopicID(), current.Config(), current)
}

// beginFuture creates the future log of a partition. It starts like source, or at offset 0 if source is nil.
func (m *Moves) beginFuture(p kafka.TopicPartition, parent *directory, topic kafka.TopicID, config storage.LogConfig, source *storage.Log) error {
	id, err := kafka.RandomUUID(m.o.Random)
	if err != nil {
		return fmt.Errorf("generate a future directory name for %s: %w", p, err)
	}
	f := &logEntry{partition: p, parent: parent, name: dirName(p, future, id), future: true, high: kafka.NoOffset, clean: true}
	if source != nil {
		f.start = source.LogStart()
	}
	l := storage.NewEmpty(m.logs.logOptions(f, topic, config))
	if err := l.CreateDir(); err != nil {
		return err
	}
	// Create a segment file, so that its name records the log start offset.
	if source != nil {
		err = l.RestartAtStartOf(source)
	} else {
		err = l.TruncateFullyAndStartAt(0)
	}
	if err != nil {
		return errors.Join(err, l.Abandon(), m.o.FS.RemoveAll(l.Dir()))
	}
	f.log.Store(l)
	m.mu.Lock()
	if other := m.futures[p]; other != nil {
		panic(fmt.Sprintf("storage: duplicate future log of %s in %s; one already exists in %s", p, parent.Path, other.parent.Path))
	}
	m.futures[p] = f
	m.mu.Unlock()
	if e := m.logs.entry(p); e != nil { // A compaction that claims the log after this call sees the future log.
		m.logs.Cleaner.abort(e.log.Load())
	}
	return nil
}

// target returns the destination directory of a move.
func (m *Moves) target(p kafka.TopicPartition, to kafka.DirectoryID) (parent *directory, err error) {
	for _, dir := range m.dirs {
		if err := dir.offline(); err != nil {
			return nil, errcode.New(errcode.KafkaStorageError, "cannot create a future log for %s while log directory %s is offline", p, dir.Path)
		}
		if dir.ID == to {
			parent = dir
		}
	}
	if parent == nil {
		return nil, errcode.New(errcode.LogDirNotFound, "log directory %s not found on this broker", to)
	}
	return parent, nil
}

// Cancel removes the future log of a partition, if there is one. Its files are deleted like the files of a deleted partition.
func (m *Moves) Cancel(p kafka.TopicPartition) error { return m.drop(p, deleting) }

// StrayFuture marks a future log as a stray. It is for a future log that has an outdated topic ID, or whose partition is no longer on this broker.
func (m *Moves) StrayFuture(p kafka.TopicPartition) error { return m.drop(p, stray) }

func (m *Moves) drop(p kafka.TopicPartition, kind dirKind) error {
	f := m.detach(p)
	if f == nil {
		return nil
	}
	renamed := renames{}
	if err := m.logs.remove(f, renamed, func() (bool, error) { return m.logs.closeAndRename(f, kind) }); err != nil || len(renamed) == 0 {
		return err
	}
	return m.syncAfterRename(f.parent)
}

func (m *Moves) detach(p kafka.TopicPartition) *logEntry {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.futures[p]
	delete(m.futures, p)
	return f
}

// Finish replaces the current log of a partition with its future log, which must have caught up, and returns the new current log. The caller must
// ensure that neither log is appended to or truncated during the call, and that no other move of the partition starts. Later operations on the old
// log fail.
//
// Each step is durable before the next one starts:
//
//  1. The future log is closed, which syncs its records, indexes, leader epochs, producer state, directory and name.
//  2. The checkpoints of its log directory record its recovery point and log start offset.
//  3. The current directory is renamed to -delete.
//  4. The future directory is renamed to the partition's name.
//
// After a crash before step 3, both logs exist and the move continues. After a crash between steps 3 and 4, only the future log exists, and it is
// complete. Adopt then renames it, as Apache Kafka does (LogManager.recoverAbandonedFutureLogs), because the controllers already know the new
// directory. No crash leaves two current logs, which stop the startup of Apache Kafka. Only a target that fails its fsync in step 4 can.
//
// On error, Finish returns the log that is still current, reopened if necessary, or nil if reopening also failed.
func (m *Moves) Finish(p kafka.TopicPartition) (*storage.Log, error) {
	return m.finishIf(p, func(e *logEntry) error {
		if e.log.Load() == nil {
			return errors.New("current log is not open")
		}
		return nil
	})
}

// finishIf implements Finish. It calls may with both entries locked, and proceeds only if may returns nil.
func (m *Moves) finishIf(p kafka.TopicPartition, may func(current *logEntry) error) (*storage.Log, error) {
	e, f := m.logs.entry(p), m.futureOf(p)
	if e == nil || f == nil {
		return nil, fmt.Errorf("finish the move of %s: %w", p, ErrNoLog)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	l := e.log.Load()
	if err := may(e); err != nil {
		return l, fmt.Errorf("finish the move of %s: %w", p, err)
	}
	if l != nil && !l.DirCreated() { // A new log gets its directory in the background, and renaming a missing one would look like a disk failure.
		if err := l.CreateDir(); err != nil {
			return l, fmt.Errorf("finish the move of %s: %w", p, err)
		}
	}
	if copied := f.log.Load(); l != nil && copied != nil && e.parent != f.parent && !l.Tiering().IsLocal() && copied.LogStart() > l.LogStart() {
		return l, fmt.Errorf("finish the move of %s: the future log starts at offset %d, which would delete the remote records from offset %d",
			p, copied.LogStart(), l.LogStart())
	}
	if err := m.completeFuture(f); err != nil {
		return l, fmt.Errorf("complete the future log of %s in %s: %w", p, f.parent.Path, err)
	}
	if l != nil {
		e.recovery, e.start, e.high, e.clean = l.RecoveryPoint(), l.LogStart(), l.HighWatermark(), false
	}
	cleaned := m.logs.Cleaner.cleaned(e)
	if e.parent == f.parent { // A repair inherits the checkpoints. Whichever process opens the new log must treat it as uncompacted.
		cleaned = kafka.NoOffset
		m.logs.Cleaner.dropCleaned(e)
		e.ceiling.Store(new(min(e.recovery, f.recovery)))
		defer e.ceiling.Store(nil)
		if err := m.logs.lowerRecoveryPoint(e, f.recovery); err != nil { // This also waits for a checkpoint that began without the ceiling.
			m.diskError(e.parent, err)
			return l, err
		}
	}
	moved, err := m.swap(e, f, l)
	if err != nil {
		return m.reinstate(e, l), err
	}
	m.logs.Cleaner.dropCleaned(e) // This waits for a checkpoint that has listed e, so the ceiling must still be set.
	if cleaned != kafka.NoOffset {
		_ = m.logs.Cleaner.setCleaned(moved, cleaned)
	}
	moved.mu.Lock()
	defer moved.mu.Unlock()
	return m.openSuccessor(moved, l, e.high)
}

// openSuccessor opens the log of e, which continues old at the given high watermark unless old is nil. e.mu must be held.
func (m *Moves) openSuccessor(e *logEntry, old *storage.Log, high kafka.Offset) (*storage.Log, error) {
	l, err := m.logs.openLog(e)
	if err != nil {
		m.logs.recordOpenFailure(e, err)
		return nil, err
	}
	if old != nil {
		l.SetHighWatermark(high)
		l.Succeed(old)
	}
	return l, nil
}

// completeFuture closes a future log cleanly, which makes all of it durable, and adds it to the checkpoints of its directory. f.mu must be held.
func (m *Moves) completeFuture(f *logEntry) error {
	l := f.log.Load()
	if l == nil {
		return errors.New("future log is not open")
	}
	if err := cmp.Or(l.Close(), l.Err()); err != nil {
		return err
	}
	f.recovery, f.start, f.high, f.clean = l.RecoveryPoint(), l.LogStart(), l.HighWatermark(), true
	f.hasStart = !l.Tiering().IsLocal()
	m.logs.clearPending(l)
	f.log.Store(nil)
	for _, name := range []string{checkpoint.RecoveryPoint, checkpoint.LogStart} {
		if err := m.logs.writeCheckpoint(f.parent, name, false); err != nil {
			m.diskError(f.parent, err)
			return err
		}
	}
	return nil
}

// swap performs the two renames of Finish. If the second fails, it undoes the first.
func (m *Moves) swap(e, f *logEntry, l *storage.Log) (*logEntry, error) {
	if l != nil {
		m.logs.closedRemoved(l, l.Abandon())
	}
	was, gone := e.name, f.replacedName()
	if err := m.renameDir(e.parent, was, gone); err != nil {
		return nil, err
	}
	moved, err := m.install(f)
	if err != nil {
		if undo := m.renameDir(e.parent, gone, was); undo != nil {
			m.fail(e.parent, undo) // Otherwise, an empty log would take the name.
		}
		return nil, err
	}
	e.gone = true
	m.logs.dropTopicIDs(e.parent, e)
	_ = m.o.FS.Remove(m.o.FS.PathJoin(e.parent.Path, gone, sidecar.Manifest.Name)) // If it is corrupt, a restart would keep the log as a stray.
	m.deleter.addDir(e.parent, gone, 0, m.o.Config(e.partition.Topic).FileDeleteDelayMs)
	if e.parent != f.parent { // A later log of this partition in the old directory must not inherit the checkpoints.
		m.logs.refreshCheckpoints(e.parent)
		m.logs.forgetIn(e.parent, e.partition)
	}
	return moved, nil
}

// replacedName is the name that a swap gives the log that this future log replaces. It has the same ID, so it proves that the future log was complete.
func (e *logEntry) replacedName() string {
	return strings.TrimSuffix(e.name, dirSuffixes[future]) + dirSuffixes[deleting]
}

// renameDir durably renames a directory within a log directory.
func (m *Moves) renameDir(parent *directory, from, to string) error {
	if err := parent.wal.Release(from, to); err != nil { // If an earlier release has failed, a replay would overwrite the log that takes the name.
		return m.diskErrorf(parent, "rename %s to %s in log directory %s: %w", from, to, parent.Path, err)
	}
	if err := m.renameIn(parent, from, to); err != nil {
		return err
	}
	return m.syncAfterRename(parent)
}

// install durably renames the directory of a future log to the partition's name and registers it as current. The log must not be open, and f.mu must
// be held.
func (m *Moves) install(f *logEntry) (*logEntry, error) {
	name := dirName(f.partition, current, kafka.UUID{})
	if f.foreign { // The pending import must follow the directory.
		m.checkFsync(f.parent, m.logs.markUnimported(m.o.FS.PathJoin(f.parent.Path, f.name)))
	}
	m.logs.forgetManifest(f.parent, f.name)
	if err := m.renameDir(f.parent, f.name, name); err != nil {
		return nil, err
	}
	f.gone = true
	e := &logEntry{
		partition: f.partition, parent: f.parent, name: name, recovery: f.recovery, start: f.start, hasStart: f.hasStart, high: f.high, clean: f.clean,
	}
	m.logs.noteManifest(e, name, storage.ManifestExpectation{})
	m.logs.makeCurrent(e, true)
	return e, nil
}

// reinstate reopens the current log after a failed move. A log that was not open stays closed. e.mu must be held.
func (m *Moves) reinstate(e *logEntry, old *storage.Log) *storage.Log {
	e.log.Store(nil)
	if old == nil || e.parent.offline() != nil {
		return nil
	}
	l, _ := m.openSuccessor(e, old, e.high) // recordOpenFailure has logged an error.
	return l
}

// Adopt finishes a swap that stopped between its two renames, and reports whether it did. The assigned directory must have the future log or, if the
// source has failed, the replaced one. If the controllers do not track directories, all of them must be online instead.
func (m *Moves) Adopt(p kafka.TopicPartition, topic kafka.TopicID, where kafka.DirectoryID) (bool, error) {
	f := m.futureOf(p)
	if f == nil || m.logs.entry(p) != nil {
		return false, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	unassigned := where == kafka.DirectoryMigrating || where == kafka.DirectoryUnassigned
	assigned := func(dir *directory) bool { return dir.ID == where || where == kafka.DirectoryLost && dir == f.parent } // A corrupt replica resigns.
	vacated := slices.ContainsFunc(m.dirs, func(dir *directory) bool { return assigned(dir) && slices.Contains(dir.deleted, f.replacedName()) })
	if f.parent.ID != where && !vacated && !(unassigned && len(m.logs.Online()) == len(m.dirs)) {
		return false, nil
	}
	id, _, err := checkpoint.ReadTopicID(m.o.FS, m.o.FS.PathJoin(f.parent.Path, f.name))
	if err != nil || id != topic || f.gone {
		return false, err
	}
	if f.log.Load() != nil {
		if err := m.completeFuture(f); err != nil {
			return false, err
		}
	}
	m.o.Logger.Warn("completing interrupted move between log directories", "partition", p.String(), "path", f.parent.Path)
	_, err = m.install(f)
	return err == nil, err
}
