package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"

	"kvorum/internal/aging"
	"kvorum/internal/vfs"
)

const (
	// MaxEntryBytes is the size of the largest append that the WAL accepts. Above it, writing the records twice costs more than the fsync that it saves.
	MaxEntryBytes = 256 << 10
	// maxQueuedBytes limits the memory of the entries that wait for the next commit.
	maxQueuedBytes = 8 << 20
	// defaultFileBytes is the size of a WAL file.
	defaultFileBytes = 32 << 20
	// A checkpoint is due when the entries fill checkpointFiles files, and no longer pauses at unpacedFiles. At maxFiles, Add declines, which limits the disk
	// usage and the time for a replay.
	checkpointFiles, unpacedFiles, maxFiles = 4, 6, 16
	// MaxBytes is about the most disk space that a WAL uses.
	MaxBytes = maxFiles * defaultFileBytes
)

// Options configures a WAL.
type Options struct {
	FS vfs.FS
	// Dir is the log directory. Replay must have succeeded on it.
	Dir    string
	Random io.Reader
	// Flush makes everything durable that has been appended to the log in the named partition directory, and reports whether it succeeded. Checkpoint prefers
	// it to an fsync of the segment files, because it also advances the log's recovery point. It may be nil.
	Flush func(log string) bool
	// Failed is called once if the WAL fails permanently. It may be called with a log's locks held, and may be nil.
	Failed func(error)
	// FileBytes replaces the size of a WAL file if it is not 0. The thresholds for checkpoints scale with it.
	FileBytes int64
}

// Commit is the number of a group commit. The first is 1.
type Commit uint64

// WAL is the write-ahead log of one log directory. It is safe for concurrent use. It creates no file before the first commit.
type WAL struct {
	o     Options
	files files
	used  chan struct{}

	// mu guards the remaining fields, and is never held during I/O. changed is signaled when the commit turn becomes free.
	mu      sync.Mutex
	changed sync.Cond
	// busy is true while a goroutine has the commit turn, which is the exclusive right to write frames.
	busy bool
	// queue is the frame of commit number next. idle is the buffer of the previous frame.
	queue, idle     []byte
	next, committed Commit
	// logs has the partition directories for which the files or the queue may have entries that are not canceled.
	logs map[string]*pendingLog
	// mustDrain is true after a write ran out of disk space or file descriptors. No frame is written until a drain has succeeded.
	mustDrain bool
	// suspended is true from a drain until Resume.
	suspended bool
	drains    int // number of completed drains
	err       error
	stats     Stats
}

// Stats contains the counters of a WAL.
type Stats struct {
	// Commits counts the fsyncs of the WAL. Entries and Bytes count the appends that it accepted.
	Commits, Entries, Bytes int64
	// Declined counts the appends that it declined for a reason other than their size.
	Declined int64
	// PendingBytes is the size of the entries since the last checkpoint.
	PendingBytes int64
}

// New returns the WAL of a log directory. The caller must close it.
func New(o Options) *WAL {
	w := &WAL{o: o, used: make(chan struct{}), next: 1, logs: map[string]*pendingLog{}}
	fileBytes := cmp.Or(o.FileBytes, aging.Size[int64](defaultFileBytes, 32<<10))
	w.files = files{fs: o.FS, logDir: o.Dir, dir: o.FS.PathJoin(o.Dir, DirName), random: o.Random, fileBytes: fileBytes}
	w.changed.L = &w.mu
	w.queue, w.idle = make([]byte, frameHeaderSize), make([]byte, frameHeaderSize)
	return w
}

// Used returns a channel that is closed when the WAL accepts its first entry. Until then, it needs no checkpoints.
func (w *WAL) Used() <-chan struct{} { return w.used }

// Stats returns the current counters.
func (w *WAL) Stats() Stats {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stats
}

// Add queues a copy of an append that has been written to its segment, and returns the commit that makes it durable (see Sync). It does no I/O. If ok is
// false, the caller must fsync the segment instead.
//
// An entry is useless without the earlier records of its log and the name of its segment. The caller must make sure that those are durable too.
func (w *WAL) Add(e *Entry) (c Commit, ok bool) {
	if len(e.Data) > MaxEntryBytes {
		return 0, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.logs[e.Log]
	if w.err != nil || w.mustDrain || w.suspended || l != nil && l.releases > 0 ||
		len(w.queue)+len(e.Data) > maxQueuedBytes || w.stats.PendingBytes >= maxFiles*w.files.fileBytes {
		w.stats.Declined++
		return 0, false
	}
	if l == nil {
		l = new(pendingLog)
		w.logs[e.Log] = l
	}
	l.add(e.Segment, w.next)
	before := len(w.queue)
	w.queue = encodeAppend(w.queue, e)
	w.stats.PendingBytes += int64(len(w.queue) - before)
	w.stats.Bytes += int64(len(e.Data))
	if w.stats.Entries++; w.stats.Entries == 1 {
		close(w.used)
	}
	return w.next, true
}

// Sync returns when a commit is durable. If no other caller is writing, it writes and fsyncs all queued entries itself. An error for which vfs.Exhausted
// is true is temporary. Any other error is permanent.
func (w *WAL) Sync(c Commit) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.committed < c {
		switch {
		case w.err != nil:
			return w.err
		case w.busy:
			w.changed.Wait()
		default:
			if err := w.inTurn(w.commit); err != nil {
				return err
			}
		}
	}
	return nil
}

// inTurn waits for the commit turn and calls f without w.mu, unless the WAL has failed. w.mu must be held.
func (w *WAL) inTurn(f func() error) error {
	for w.busy {
		w.changed.Wait()
	}
	if w.err != nil {
		return w.err
	}
	w.busy = true
	w.mu.Unlock()
	err := w.classify(f())
	w.mu.Lock()
	w.busy = false
	w.changed.Broadcast()
	return err
}

// commit makes all queued entries durable. The caller has the commit turn.
func (w *WAL) commit() error {
	w.mu.Lock()
	if w.mustDrain {
		w.mu.Unlock()
		return w.drain()
	}
	b, number := w.queue, w.next
	w.queue, w.next = w.idle[:frameHeaderSize], number+1
	w.mu.Unlock()
	err := w.files.write(b, number)
	w.mu.Lock()
	w.idle = b
	if err == nil {
		w.committed = number
		w.stats.Commits++
		w.stats.PendingBytes += frameHeaderSize
	}
	w.mu.Unlock()
	if vfs.Exhausted(err) {
		return w.drain() // The records are also in their segments.
	}
	return err
}

// classify records the error of an operation, and returns it with context. w.mu must not be held.
func (w *WAL) classify(err error) error {
	if err == nil {
		return nil
	}
	if vfs.Exhausted(err) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mustDrain = true
		return fmt.Errorf("write-ahead log of %s: %w", w.o.Dir, err)
	}
	// The cause is not wrapped, because a missing file would count as the corruption of one partition instead of a failure of the log directory.
	err = fmt.Errorf("write-ahead log of %s: %v", w.o.Dir, err)
	if w.Fail(err) && w.o.Failed != nil {
		w.o.Failed(err)
	}
	return err
}

// Fail stops the WAL permanently, and reports whether it was still running. Its files remain for Replay. The owner must call it when any fsync in the log
// directory fails, because a later fsync of the same file could succeed and let a checkpoint discard the only durable copy of the records.
func (w *WAL) Fail(cause error) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	first := w.err == nil
	w.err = cmp.Or(w.err, cause)
	return first
}

// Err returns the reason why the WAL has stopped, or nil if it is running or w is nil.
func (w *WAL) Err() error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

var errClosed = errors.New("the write-ahead log is closed")

// Close fsyncs the segments that have entries, and removes the WAL files and the mark. The log directory is then in Apache Kafka's format. After a failure,
// Close only closes the files and returns the error.
func (w *WAL) Close() error {
	err := w.Drain()
	w.Fail(errClosed)
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.busy {
		w.changed.Wait()
	}
	if err != nil {
		return errors.Join(err, w.files.closeCurrent())
	}
	return w.files.unmark()
}
