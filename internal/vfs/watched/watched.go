// Package watched wraps a file system so that its calls feed the stall detection of a disk (package diskspace).
//
// A call is evidence of a stall only if a working disk completes it well within the stall timeout. That divides the calls into three groups:
//
//   - Writes, and the calls that create a file, touch only the page cache and the journal. If one of them blocks, so does an append. Each one is tracked.
//   - An fsync takes as long as the unflushed data requires, which for an entire segment can exceed the timeout on a working disk. It therefore counts
//     only during a Wait, when a client depends on it. A Wait may need many fsyncs, so each one that returns gives it the full timeout again.
//   - The other calls also count only during a Wait. A read queues behind other reads, and a truncation, a removal or a rename over another file takes longer
//     the more blocks it frees.
package watched

import (
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/diskspace"
)

// Wait tracks the goroutines that wait for one kind of progress on a file system, such as a flush. The zero value has no waiters.
type Wait struct {
	mu        sync.Mutex
	waiters   int
	disk      *diskspace.Disk
	suspended int                 // number of running calls of Through
	operation diskspace.Operation // outstanding while waiters is positive and suspended is 0
}

// Join starts to wait for the disk, which may be nil. The caller must call Leave.
func (w *Wait) Join(disk *diskspace.Disk) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.disk = disk
	if w.waiters++; w.waiters == 1 && w.suspended == 0 {
		w.operation = disk.Begin()
	}
}

// Leave ends a wait. That counts as progress for the other waiters.
func (w *Wait) Leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiters--; w.waiters > 0 {
		w.operation.Restart()
		return
	}
	w.end()
}

func (w *Wait) end() {
	w.operation.End()
	w.operation = diskspace.Operation{}
}

// Through calls f, whose fsyncs count as progress for w but not for the other waits. It suspends the other waits, because f may need several fsyncs.
func (w *Wait) Through(disk *diskspace.Disk, f func() error, others ...*Wait) error {
	w.Join(disk)
	defer w.Leave()
	for _, other := range others {
		other.suspend()
	}
	err := f()
	for _, other := range others {
		other.resume()
	}
	return err
}

func (w *Wait) suspend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.suspended++
	w.end()
}

func (w *Wait) resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.suspended--; w.suspended == 0 && w.waiters > 0 {
		w.operation = w.disk.Begin()
	}
}

// restart gives the waiters the full timeout again.
func (w *Wait) restart() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.operation.Restart()
}

// Wrap returns a view of fs, which must be on the given disk. Its fsyncs count as progress for the waits. If disk is nil, Wrap returns fs.
func Wrap(fs vfs.FS, disk *diskspace.Disk, waits ...*Wait) vfs.FS {
	if disk == nil {
		return fs
	}
	return &view{fs, disk, waits}
}

type view struct {
	vfs.FS
	disk  *diskspace.Disk
	waits []*Wait
}

func (v *view) Unwrap() vfs.FS { return v.FS }

func (v *view) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	defer v.disk.Begin().End()
	return v.wrap(v.FS.Create(name, category))
}

func (v *view) OpenReadWrite(name string, category vfs.DiskWriteCategory, options ...vfs.OpenOption) (vfs.File, error) {
	return v.wrap(v.FS.OpenReadWrite(name, category, options...)) // Reads open their segments with this call.
}

func (v *view) OpenDir(name string) (vfs.File, error) { return v.wrap(v.FS.OpenDir(name)) }

func (v *view) MkdirAll(dir string, permissions os.FileMode) error {
	defer v.disk.Begin().End()
	return v.FS.MkdirAll(dir, permissions)
}

// truncater is the method of operating system files that Pebble's interface omits. kvorum's vfs.Truncate looks for it, so a wrapped file must retain it.
type truncater interface{ Truncate(size int64) error }

func (v *view) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	if t, ok := f.(truncater); ok {
		return &truncatableFile{file{f, v}, t}, nil
	}
	return &file{f, v}, nil
}

type file struct {
	vfs.File
	view *view
}

type truncatableFile struct {
	file
	truncater
}

func (f *file) Write(p []byte) (int, error) {
	defer f.view.disk.Begin().End()
	return f.File.Write(p)
}

func (f *file) WriteAt(p []byte, position int64) (int, error) {
	defer f.view.disk.Begin().End()
	return f.File.WriteAt(p, position)
}

func (f *file) Sync() error     { return f.sync(f.File.Sync) }
func (f *file) SyncData() error { return f.sync(f.File.SyncData) }

func (f *file) sync(call func() error) error {
	err := call()
	for _, w := range f.view.waits {
		w.restart()
	}
	return err
}
