package logdirs

import (
	"slices"
	"sync"

	"kvorum/broker/storage"
	"kvorum/internal/diskspace"
	"kvorum/internal/periodic"
)

// foundDelayMs is the deletion delay for a directory that an earlier process marked for deletion. The topic's config no longer exists, so this is the
// default of file.delete.delay.ms.
const foundDelayMs = 60_000

// pendingDelete is a directory or file that is scheduled for deletion.
type pendingDelete struct {
	parent *directory
	path   string
	atMs   int64
	bytes  int64 // included in parent.deletingBytes
}

// deleter deletes the directories and files that no log uses anymore, after their delay.
type deleter struct {
	*environment

	mu      sync.Mutex
	pending []pendingDelete
}

// addDir schedules the deletion of a directory. Describe reports bytes, which is 0 if the size is unknown, until the directory has been deleted.
func (q *deleter) addDir(parent *directory, name string, bytes, delayMs int64) {
	parent.deletingBytes.Add(bytes)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pending = append(q.pending, pendingDelete{parent, q.o.FS.PathJoin(parent.Path, name), q.nowMs() + delayMs, bytes})
}

// addFiles schedules the deletion of files.
func (q *deleter) addFiles(parent *directory, paths []string, delayMs int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, path := range paths {
		q.pending = append(q.pending, pendingDelete{parent: parent, path: path, atMs: q.nowMs() + delayMs})
	}
}

// deleteDue deletes the paths that are due. On a disk that needs space it deletes all pending paths. A reader that holds one of the files
// can continue until it releases the file.
func (q *deleter) deleteDue() { q.deleteDueOr((*directory).needsSpace) }

// deleteEarlyOn deletes the paths that are due, and all pending paths on a disk. It deletes none early if the disk is not monitored.
func (q *deleter) deleteEarlyOn(disk *diskspace.Disk) {
	q.deleteDueOr(func(dir *directory) bool { return disk != nil && dir.disk == disk })
}

func (q *deleter) deleteDueOr(early func(*directory) bool) {
	now := q.nowMs()
	var due []pendingDelete
	q.mu.Lock()
	q.pending = slices.DeleteFunc(q.pending, func(x pendingDelete) bool {
		if x.atMs > now && !early(x.parent) {
			return false
		}
		due = append(due, x)
		return true
	})
	q.mu.Unlock()
	for _, x := range due {
		x.parent.journal.Expect(q.o.FS.PathBase(x.path), storage.ManifestExpectation{})
	}
	for _, x := range due {
		if x.parent.offline() != nil {
			continue // The next startup finds it again.
		}
		if _, kind := parseDirName(q.o.FS.PathBase(x.path)); kind == deleting { // Otherwise a crash during the removal would turn the rest into a stray.
			q.checkFsync(x.parent, x.parent.journal.Sync())
		}
		// RemoveAll also accepts a plain file, and a path that was already deleted with its directory.
		if err := q.o.FS.RemoveAll(x.path); err != nil {
			q.o.Logger.Error("cannot remove deleted files, will retry at the next startup", "path", x.path, "error", err)
		} else {
			periodic.FileDeletion.Done()
		}
		x.parent.deletingBytes.Add(-x.bytes)
	}
}
