package filecache

import (
	"container/list"
	"errors"
	"sync"

	"kvorum/internal/vfs"
)

// Linux records a failed writeback in the file's inode, and may evict the inode once the file is closed. An fsync through a new file descriptor then
// succeeds although the data is lost. A file therefore stays open from a write until its next fsync.
//
// To keep the file descriptors bounded, a write that exceeds the limit of such files fsyncs the file that has waited longest in the same log directory.
// The writer thus waits only for its own disk, and a failure takes the right log directory offline. Reads never wait for an fsync.

// minUnsynced lets a few logs roll without additional fsyncs, however small the cache is.
const minUnsynced = 32

// maxUnsynced returns how many files may have unsynced writes. It leaves a quarter of the cache to the files that are only read.
func maxUnsynced(openFiles int) int { return max(openFiles-openFiles/4, minUnsynced) }

// unsyncedFiles lists the files that have unsynced writes.
type unsyncedFiles struct {
	limit int

	mu    sync.Mutex // never held during I/O, and acquired after File.mu
	count int
	// queues has the files of each log directory, in the order of their first unsynced write.
	queues map[string]*list.List
}

// unsyncedEntry is the position of a file in unsyncedFiles.
type unsyncedEntry struct {
	logDir  string
	element *list.Element
}

// add lists a file. If that exceeds the limit, it also returns the file that the caller must fsync, which can be h.
func (u *unsyncedFiles) add(h *File, logDir string) (_ *unsyncedEntry, oldest *File) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.queues == nil {
		u.queues = map[string]*list.List{}
	}
	queue := u.queues[logDir]
	if queue == nil {
		queue = list.New()
		u.queues[logDir] = queue
	}
	entry := &unsyncedEntry{logDir: logDir, element: queue.PushBack(h)}
	u.count++
	// A directory always gets a small share, because its writes cannot displace the idle files of another directory.
	if u.count <= u.limit || queue.Len() <= u.limit/(4*len(u.queues)) {
		return entry, nil
	}
	first := queue.Front()
	queue.MoveToBack(first) // A concurrent writer must choose another file.
	return entry, first.Value.(*File)
}

func (u *unsyncedFiles) remove(e *unsyncedEntry) {
	u.mu.Lock()
	defer u.mu.Unlock()
	queue := u.queues[e.logDir]
	queue.Remove(e.element)
	u.count--
	if queue.Len() == 0 {
		delete(u.queues, e.logDir)
	}
}

// modified keeps the file open after a write or a truncation that has returned err. A call that has failed may still have changed the file. The caller
// must have acquired the file, and must not hold h.mu.
func (h *File) modified(err error) error {
	oldest := h.markUnsynced()
	if oldest == nil {
		return err
	}
	f := oldest.acquireIfOpen()
	if f == nil {
		return err // The file has been fsynced or removed since.
	}
	defer oldest.Release()
	return errors.Join(err, oldest.fsync(f))
}

// markUnsynced returns the file that the caller must fsync, or nil.
func (h *File) markUnsynced() (oldest *File) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.unsynced == nil && !h.gone {
		partitionDir := h.fs.PathDir(h.Name())
		h.unsynced, oldest = h.cache.unsynced.add(h, h.fs.PathDir(partitionDir))
	}
	return oldest
}

// clearUnsynced allows the file to be closed. h.mu must be held.
func (h *File) clearUnsynced() {
	if h.unsynced != nil {
		h.cache.unsynced.remove(h.unsynced)
		h.unsynced = nil
	}
}

// fsync makes the writes to f durable. The caller must have acquired f, which keeps it open until the fsync has returned. The error is retained, because
// the caller may not be the file's owner, and because a second fsync could succeed without writing the data.
func (h *File) fsync(f vfs.File) error {
	h.syncing.Lock()
	defer h.syncing.Unlock()
	h.mu.Lock()
	if f == h.f { // Otherwise, the file has been replaced, and the unsynced writes belong to its successor.
		h.clearUnsynced() // A concurrent write marks the file again.
	}
	h.mu.Unlock()
	if h.syncErr == nil {
		h.syncErr = vfs.SyncError(h.Name(), f.SyncData())
	}
	return h.syncErr
}
