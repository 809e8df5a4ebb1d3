package metadatalog

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// ErrClosed is returned by a store after Close.
var ErrClosed = errors.New("metadata store is closed")

// ErrReadOnly is returned by writes to a read-only store.
var ErrReadOnly = errors.New("metadata store is read-only")

// DefaultCacheBytes is the default size of the in-memory cache of recent batches. At 500 bytes per batch, it holds about 4,000 changes.
const DefaultCacheBytes = 2 << 20

// Options configures a store. The zero value is ready to use.
type Options struct {
	// FS is the file system. If nil, the operating system's file system is used.
	FS vfs.FS
	// CacheBytes limits the in-memory cache of recent batches. 0 means DefaultCacheBytes, and a negative value disables the cache.
	CacheBytes int
	// WaitForSpace, if set, makes writes wait while the disk is full instead of failing, which would stop the store permanently. It is called between
	// attempts, as described for vfs.RetryNoSpace.
	WaitForSpace func()
	// Log receives Pebble's errors. If nil, they are discarded.
	Log *slog.Logger
	// Verify makes Open read the whole store first. If the store is corrupt, Open leaves it unchanged, and the error matches nodedir.ErrCorrupt.
	Verify bool
	// OnFailure receives errors from the open store, even in the background, and must not block. After an error that matches nodedir.ErrCorrupt, the
	// store keeps running. After any other error, calls to the store may never return, so the process must end. It may be nil.
	OnFailure func(error)
	// ReadOnly opens an existing store without changing its directory. Writes return an error. A read-only store still takes the store's lock.
	ReadOnly bool
}

// Append is one atomic write.
type Append struct {
	// Batches holds zero or more whole v2 batches with contiguous offsets, starting at EndOffset. The store copies the data.
	Batches []byte
	// AppliedIndex is the Raft index up to which the log has been applied. It must never decrease; 0 leaves the stored index unchanged.
	AppliedIndex uint64
	// Private holds caller-defined values that are stored atomically with the batches. A nil value deletes its key. Keys have 1 to 128 bytes, and values
	// at most 1 MiB.
	Private map[string][]byte
	// Sync makes this write and all earlier writes durable before Append returns.
	Sync bool
}

// Store is the metadata log of one node. It is safe for concurrent use; writes are serialized.
type Store struct {
	dir  string
	opts Options

	// writing is held for a whole write: validation, commit and state update. It is acquired before mu.
	writing sync.Mutex
	// failed is the first write error, after which the database accepts no more writes. It is guarded by writing.
	failed error

	// mu guards the fields below. It is held only briefly, never during I/O. Changing the state also requires writing.
	mu      sync.Mutex
	engine  *shared
	cache   cache
	changed chan struct{} // created by the first waiter, closed at the next change
	closed  bool
}

// Open opens the store in dir, creating the store and any parent directories if necessary. If the store has a newer format, is corrupt, or is in use
// by another process, the error names the file and says what to do.
func Open(dir string, o Options) (*Store, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.WaitForSpace != nil {
		o.FS = vfs.WithNoSpaceRetry(o.FS, o.WaitForSpace)
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	open := openCurrent
	if o.ReadOnly {
		open = openReadOnly
	} else if err := o.FS.MkdirAll(dir, vfs.RestrictedDir); err != nil {
		return nil, fmt.Errorf("create metadata store: %w", err)
	}
	if o.Verify {
		if err := verifyIfExists(o.FS, dir); err != nil {
			return nil, err
		}
	}
	e, err := open(o.FS, dir, newPebbleLog(o))
	if err != nil {
		return nil, err
	}
	return &Store{dir: dir, opts: o, engine: newShared(e), cache: cache{limit: o.CacheBytes}}, nil
}

// Close makes all writes durable and closes the store. It waits for in-progress reads and open views. Calling Close again does nothing.
func (s *Store) Close() error {
	if s == nil {
		return nil
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	closed := s.closed
	s.closed = true
	s.notify()
	s.mu.Unlock()
	if closed {
		return nil
	}
	s.engine.release()
	<-s.engine.unused
	if s.failed != nil {
		return nil // Pebble still holds its locks, which only process exit releases
	}
	if err := s.engine.close(); err != nil {
		return fmt.Errorf("close metadata store %s: %w", s.dir, err)
	}
	return nil
}

// LogStart returns the first readable offset.
func (s *Store) LogStart() kafka.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.engine.state.start
}

// EndOffset returns the offset of the next record to be appended.
func (s *Store) EndOffset() kafka.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.engine.state.end
}

// LastEpoch returns the epoch of the last record, even if that record exists only in the snapshot before the log start offset. It returns 0 for an
// empty log at offset 0.
func (s *Store) LastEpoch() kafka.LeaderEpoch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.engine.state.lastEpoch()
}

// LogBytes returns the total size of the log's batches, for size-based retention.
func (s *Store) LogBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.engine.state.bytes
}

// AppliedIndex returns the Raft index of the last write that had one.
func (s *Store) AppliedIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.engine.state.applied
}

// Private returns a private value. The caller must not modify it.
func (s *Store) Private(key string) ([]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok := s.engine.state.private[key]
	return value, ok
}

// EpochEnd implements Apache Kafka's endOffsetForEpoch. It returns the largest epoch in the log that is at most e, and that epoch's exclusive end
// offset. If e is above all epochs, it returns the last epoch and the log end offset. If e is below all epochs, it returns the log start offset with
// the epoch of the snapshot that ends there, or (e, 0) if the log starts at 0.
//
// The log contains the records of epoch e up to a given offset if and only if the returned epoch is e and the returned end is at least that offset.
func (s *Store) EpochEnd(e kafka.LeaderEpoch) kafka.EpochOffset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.engine.state.endOfEpoch(e)
}

// WaitChanged returns a channel that is closed when EndOffset next changes or the store closes. Get the channel before reading EndOffset, or a change
// in between will be missed. All waiters share one channel, so the cost of a change does not depend on their number.
func (s *Store) WaitChanged() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
		if s.closed {
			close(s.changed)
		}
	}
	return s.changed
}

// notify wakes all waiters. s.mu must be held.
func (s *Store) notify() {
	if s.changed != nil && !isClosed(s.changed) {
		close(s.changed)
	}
	if !s.closed {
		s.changed = nil
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// shared is a reference-counted engine, so that Restore and Close close it only after its last reader has finished.
type shared struct {
	*engine
	mu     sync.Mutex
	users  int
	unused chan struct{} // closed when users drops to 0
	// onUnused runs in the last user's goroutine when users drops to 0. It must be set while the engine still has a user.
	onUnused func()
}

func newShared(e *engine) *shared {
	return &shared{engine: e, users: 1, unused: make(chan struct{})}
}

func (e *shared) acquire() {
	e.mu.Lock()
	e.users++
	e.mu.Unlock()
}

func (e *shared) release() {
	e.mu.Lock()
	e.users--
	last := e.users == 0
	e.mu.Unlock()
	if !last {
		return
	}
	close(e.unused)
	if e.onUnused != nil {
		e.onUnused()
	}
}

// use acquires the engine for reading, or returns nil if the store is closed. The caller must release the engine. s.mu must be held.
func (s *Store) use() *shared {
	if s.closed {
		return nil
	}
	s.engine.acquire()
	return s.engine
}

// pebbleLog forwards Pebble's errors to slog and to Options.OnFailure. Pebble requires that Fatalf does not return, so it blocks after OnFailure.
// Without OnFailure it panics, and guard converts the panic to an error if it is on a caller's goroutine.
type pebbleLog struct {
	onFailure  func(error)
	log        *slog.Logger
	lastLogged *sync.Map // format → time it was last logged
}

// logInterval is the minimum time between repeats of the same Pebble error. Pebble retries a failed flush immediately, which would flood the log.
const logInterval = time.Minute

func newPebbleLog(o Options) pebbleLog { return pebbleLog{o.OnFailure, o.Log, &sync.Map{}} }

// corrupt reports a corrupt file. The read or compaction that found it also fails with an error.
func (l pebbleLog) corrupt(path string, cause error) {
	if l.onFailure != nil {
		l.onFailure(nodedir.Corruptf("read %s: %w", path, cause))
	}
}

type fatalError string

func (e fatalError) Error() string { return string(e) }

// Infof discards Pebble's informational messages about flushes and compactions.
func (l pebbleLog) Infof(string, ...any) {}

func (l pebbleLog) Errorf(format string, args ...any) {
	now := time.Now()
	if last, ok := l.lastLogged.Load(format); l.log == nil || ok && now.Sub(last.(time.Time)) < logInterval {
		return
	}
	l.lastLogged.Store(format, now)
	l.log.Error("metadata store: " + fmt.Sprintf(format, args...))
}

func (l pebbleLog) Fatalf(format string, args ...any) {
	if l.onFailure != nil {
		l.onFailure(fmt.Errorf("metadata store can no longer write: "+format, args...))
		select {}
	}
	l.Errorf(format, args...)
	panic(fatalError(fmt.Sprintf(format, args...)))
}
