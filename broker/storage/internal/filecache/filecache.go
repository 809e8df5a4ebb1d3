// Package filecache limits the file descriptors that the logs of a broker hold. Segments and their indexes access their files through its
// reference-counted handles, so a reader can continue while a file is renamed or deleted.
package filecache

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/vfs"
)

// ErrGone is returned for a file that was removed from its log. The reader must look up its offset again.
var ErrGone = errors.New("file was removed from the log")

// Cache limits the file descriptors of all logs of a broker. Files are opened on demand. Above the limit, the least recently used
// files are closed, as approximated by the clock algorithm. A file in use is never closed, so the limit can be exceeded by the number of concurrent
// reads and appends. The excess files are closed when they are released.
//
// A file with unsynced writes is not closed either, and the number of such files has its own limit (see unsynced.go).
type Cache struct {
	fs    vfs.FS
	limit int
	dirty chan chunk // chunks whose writeback has not started

	mu   sync.Mutex
	ring []*File // open files, in clock order
	hand int
	open atomic.Int64 // len(ring), read without mu

	unsynced unsyncedFiles
}

// New returns a cache of at most limit open files. limit must be at least 1.
func New(fs vfs.FS, limit int) *Cache {
	if limit < 1 {
		panic(fmt.Sprintf("storage: invalid open file limit %d", limit))
	}
	return &Cache{fs: fs, limit: limit, dirty: make(chan chunk, maxQueuedChunks), unsynced: unsyncedFiles{limit: maxUnsynced(limit)}}
}

// Open returns the number of open files.
func (c *Cache) Open() int { return int(c.open.Load()) }

// OverLimit reports whether the number of open files exceeds the limit because none could be closed. Callers that already hold files should not acquire
// more in that case.
func (c *Cache) OverLimit() bool { return c.Open() > c.limit }

// File is a handle to a file that is opened on demand. It is safe for concurrent use.
type File struct {
	cache *Cache
	fs    vfs.FS

	path atomic.Pointer[string] // written with mu held; Name reads it without mu

	mu    sync.Mutex
	f     vfs.File   // nil if closed
	users int        // reference count of f
	gone  bool       // close permanently once users reaches 0
	used  bool       // used since the clock hand last passed
	stale []vfs.File // replaced by a truncation; closed once users reaches 0

	// unsynced is the file's entry in cache.unsynced, or nil if an fsync has started since the last write. mu guards it. If it is not nil, f is open.
	unsynced *unsyncedEntry

	// syncing serializes the fsyncs, because Linux reports an error to only one of the concurrent fsyncs of a file descriptor. It guards syncErr.
	syncing sync.Mutex
	syncErr error

	slot int // index in cache.ring; guarded by cache.mu
}

// FS returns the file system that contains the files.
func (c *Cache) FS() vfs.FS { return c.fs }

// File returns a new handle for a path, without any file I/O.
func (c *Cache) File(path string) *File { return c.FileIn(c.fs, path) }

// FileIn is like File, but accesses the file through a view of the cache's file system.
func (c *Cache) FileIn(view vfs.FS, path string) *File {
	h := &File{cache: c, fs: view}
	h.path.Store(&path)
	return h
}

// FS returns the file system that contains the file.
func (h *File) FS() vfs.FS { return h.fs }

// Name returns the current path of the file.
func (h *File) Name() string { return *h.path.Load() }

// Acquire opens the file if necessary and keeps it open until Release. It creates the file if it does not exist. A caller that writes to the result
// instead of using WriteAt must call Sync before Release, or a write error can be lost.
func (h *File) Acquire() (vfs.File, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gone {
		return nil, ErrGone
	}
	if h.f == nil {
		f, err := vfs.OpenReadWrite(h.fs, h.Name())
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", h.Name(), err)
		}
		vfs.SkipAccessTime(f)
		h.f = f
		h.cache.add(h)
	}
	h.users++
	h.used = true
	return h.f, nil
}

// Release drops a reference that Acquire returned.
func (h *File) Release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.users--
	if h.users < 0 {
		panic("storage: " + h.Name() + " released more often than acquired")
	}
	if h.users > 0 {
		return
	}
	for _, f := range h.stale {
		_ = f.Close()
	}
	h.stale = nil
	switch {
	case h.gone:
		_ = h.closeFD() // The file was removed, so its content no longer matters.
	case h.unsynced == nil && h.cache.OverLimit():
		_ = h.closeFD() // Every write has been fsynced.
	}
}

// closeFD closes the file descriptor. h.mu must be held, and the file must have no users.
func (h *File) closeFD() error {
	if h.f == nil {
		return nil
	}
	h.cache.remove(h)
	err := h.f.Close()
	h.f = nil
	return err
}

// Invalidate closes the file permanently, without an fsync. Current users can continue until they release it.
func (h *File) Invalidate() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gone = true
	h.clearUnsynced()
	if h.users > 0 {
		return nil
	}
	return h.closeFD()
}

// InUse reports whether the file has users.
func (h *File) InUse() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.users > 0
}

// InvalidateIfIdle is like Invalidate for a file without unsynced writes, but does nothing and returns false if the file has users.
func (h *File) InvalidateIfIdle() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.users > 0 {
		return false
	}
	h.gone = true
	h.clearUnsynced()
	_ = h.closeFD() // Nothing remains to be written.
	return true
}

// CloseIfIdle closes the file if it has no users and no unsynced writes. The next Acquire reopens it.
func (h *File) CloseIfIdle() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.users > 0 || h.unsynced != nil {
		return nil
	}
	return h.closeFD()
}

// Reopen makes the next Acquire open the path again, because the open file may have been deleted or replaced. Current users are not affected. It must
// not run concurrently with Truncate or WriteAt, and the caller must not rely on the file's unsynced writes.
func (h *File) Reopen() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clearUnsynced()
	if h.users == 0 {
		_ = h.closeFD() // The caller replaces the content.
	} else if h.f != nil {
		h.cache.remove(h)
		h.stale, h.f = append(h.stale, h.f), nil
	}
}

// Rename renames the file without affecting its current users.
func (h *File) Rename(path string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.fs.Rename(h.Name(), path); err != nil {
		return err
	}
	h.path.Store(&path)
	return nil
}

// SetName updates the recorded path of a file that does not exist on disk.
func (h *File) SetName(path string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.path.Store(&path)
}

// Contents is like logfile.ReadChecked. It returns ErrGone once the file has been removed from its log, because the path may then refer to another file or
// to none.
func (h *File) Contents() ([]byte, error) {
	h.mu.Lock() // Prevent a rename between reading the path and opening the file.
	defer h.mu.Unlock()
	if h.gone {
		return nil, ErrGone
	}
	return logfile.ReadChecked(h.fs, h.Name(), math.MaxInt64)
}

// WriteAt writes data at a position, without making it durable. It may fsync another file of the same log directory, and then returns that error too.
func (h *File) WriteAt(data []byte, position int64) (int, error) {
	f, err := h.Acquire()
	if err != nil {
		return 0, err
	}
	defer h.Release()
	if len(data) == 0 {
		return 0, nil // The caller only creates the file, which has no data to lose.
	}
	n, err := f.WriteAt(data, position)
	return n, h.modified(err)
}

// Truncate truncates the file to size bytes. It may fsync another file, as WriteAt does.
func (h *File) Truncate(size int64) error {
	if _, err := h.Acquire(); err != nil {
		return err
	}
	defer h.Release()
	return h.modified(h.truncate(size))
}

// truncate implements Truncate. The caller must have acquired the file.
func (h *File) truncate(size int64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	f, err := vfs.Truncate(h.fs, h.f, h.Name(), size)
	if f != h.f {
		h.stale = append(h.stale, h.f)
		h.f = f
	}
	if err != nil {
		return fmt.Errorf("truncate %s to %d bytes: %w", h.Name(), size, err)
	}
	return nil
}

// Sync makes the content of the file durable. After a failed fsync, it always fails.
func (h *File) Sync() error {
	f, err := h.Acquire()
	if err != nil {
		return err
	}
	defer h.Release()
	return h.fsync(f)
}

// add inserts an opened file into the ring and evicts files above the limit. h.mu must be held.
func (c *Cache) add(h *File) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.slot = len(c.ring)
	c.ring = append(c.ring, h)
	c.open.Add(1)
	// Make up to two passes, because the first may only clear the used flags.
	for tries := 2 * len(c.ring); len(c.ring) > c.limit && tries > 0; tries-- {
		c.hand %= len(c.ring)
		victim := c.ring[c.hand]
		if victim == h || !c.evict(victim) {
			c.hand++
		}
	}
}

// evict closes a file if it has no users and no unsynced writes, and was not used since the last pass. It never blocks on the file's lock, because the
// holder may be waiting for the cache's lock.
func (c *Cache) evict(h *File) bool {
	if !h.mu.TryLock() {
		return false
	}
	defer h.mu.Unlock()
	if h.users > 0 || h.used || h.unsynced != nil {
		h.used = h.users > 0
		return false
	}
	c.drop(h)
	_ = h.f.Close() // Every write has been fsynced.
	h.f = nil
	return true
}

func (c *Cache) remove(h *File) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(h)
}

// drop removes h from the ring. c.mu must be held.
func (c *Cache) drop(h *File) {
	last := len(c.ring) - 1
	c.ring[h.slot] = c.ring[last]
	c.ring[h.slot].slot = h.slot
	c.ring[last] = nil
	c.ring = c.ring[:last]
	c.open.Add(-1)
}
