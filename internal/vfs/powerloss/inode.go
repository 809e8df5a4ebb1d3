//go:build linux

package powerloss

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"kvorum/internal/vfs"
)

const (
	pageSize = 4096
	// An inode's journal directory holds a hard link to the file, which finds it whatever it is renamed to, and the file's undo records.
	linkName, notesName = "data", "notes"
)

// undoRecord is one line of an inode's journal. A generation is the interval between two fsyncs.
type undoRecord struct {
	Generation int
	// Size is the file's size before the generation. It is set only in the generation's first record.
	Size *int64 `json:",omitempty"`
	// Old holds the bytes at Offset before this generation overwrote them.
	Offset int64  `json:",omitempty"`
	Old    []byte `json:",omitempty"`
	// Synced means that this generation and all earlier ones are on disk.
	Synced bool `json:",omitempty"`
}

// inode is a file that is open, or that has data which a power loss may undo.
type inode struct {
	dir  string // journal directory of this file
	open int    // number of open handles; guarded by FS.mu

	mu         sync.Mutex
	generation int
	dirty      bool           // whether this generation has written anything
	synced     int            // last generation that is on disk
	size       int64          // size before this generation; later bytes need no copy
	saved      map[int64]bool // pages below size that are already journaled
	notes      *os.File       // nil until the first write
}

// before journals the bytes that a write to [from, to) of f will overwrite. A truncation counts as a write up to the end of the file.
func (n *inode) before(f vfs.File, from, to int64) error {
	if n.notes == nil { // also if the file was closed with unsynced data and reopened
		if err := n.hold(f); err != nil {
			return err
		}
	}
	if !n.dirty {
		if err := n.begin(f); err != nil {
			return err
		}
	}
	for page := from / pageSize; page*pageSize < min(to, n.size); page++ {
		if n.saved[page] {
			continue
		}
		old := make([]byte, min(pageSize, n.size-page*pageSize))
		if got, err := f.ReadAt(old, page*pageSize); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read %s at position %d: %w", n.dir, page*pageSize, err)
		} else if err := n.write(undoRecord{Generation: n.generation, Offset: page * pageSize, Old: old[:got]}); err != nil {
			return err
		}
		n.saved[page] = true
	}
	return nil
}

// begin journals the file's size before the first write of a generation.
func (n *inode) begin(f vfs.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	if err := n.write(undoRecord{Generation: n.generation, Size: &size}); err != nil {
		return err
	}
	n.dirty, n.size, n.saved = true, size, map[int64]bool{}
	return nil
}

// hold links the file into the journal and opens its undo records.
func (n *inode) hold(f vfs.File) (err error) {
	if err := os.Mkdir(n.dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	link := filepath.Join(n.dir, linkName)
	err = unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", f.Fd()), unix.AT_FDCWD, link, unix.AT_SYMLINK_FOLLOW)
	// ENOENT means that the file has been unlinked, so its contents no longer matter.
	if err != nil && !errors.Is(err, os.ErrExist) && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("link %s: %w", link, err)
	}
	n.notes, err = openLines(filepath.Join(n.dir, notesName))
	return err
}

// openLines opens a line-oriented file for appending, and terminates any partial line left by a killed process.
func openLines(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	_, err = f.WriteString("\n")
	return f, err
}

func (n *inode) write(line undoRecord) error {
	text, err := json.Marshal(line)
	if err == nil {
		_, err = n.notes.Write(append(text, '\n'))
	}
	return err
}

// sync syncs f by calling do. Concurrent writes belong to the next generation.
func (n *inode) sync(f vfs.File, do func() error) error {
	n.mu.Lock()
	if n.dirty {
		n.generation, n.dirty = n.generation+1, false
	}
	covered := n.generation - 1
	n.mu.Unlock()
	if err := do(); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.clean() {
		return nil
	}
	n.synced = max(n.synced, covered)
	if n.notes == nil { // the unsynced data was written before the file was reopened
		if err := n.hold(f); err != nil {
			return err
		}
	}
	if n.clean() {
		return n.notes.Truncate(0)
	}
	return n.write(undoRecord{Generation: covered, Synced: true})
}

// clean reports whether all of the file's data is on disk.
func (n *inode) clean() bool { return !n.dirty && n.synced >= n.generation-1 }

// release closes the undo records of a file that has no open handles.
func (n *inode) release() error {
	if n.notes == nil {
		return nil
	}
	err := n.notes.Close()
	n.notes = nil
	if n.clean() {
		err = errors.Join(err, removeInode(n.dir))
	}
	return err
}

// readUndoRecords returns the records of unsynced generations, oldest first. A line truncated by a kill is safe to skip, because its write never
// happened.
func readUndoRecords(dir string) ([]undoRecord, error) {
	text, err := os.ReadFile(filepath.Join(dir, notesName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var notes []undoRecord
	for line := range bytes.Lines(text) {
		var n undoRecord
		if json.Unmarshal(line, &n) != nil {
			continue
		}
		notes = append(notes, n)
	}
	synced := 0
	for _, n := range notes {
		if n.Synced {
			synced = max(synced, n.Generation)
		}
	}
	held := notes[:0]
	for _, n := range notes {
		if !n.Synced && n.Generation > synced {
			held = append(held, n)
		}
	}
	return held, nil
}

// loadInode loads the journal that an earlier process left for a file. It returns nil if the file no longer exists.
func loadInode(dir string) (*inode, uint64, error) {
	id, err := strconv.ParseUint(filepath.Base(dir), 10, 64)
	if err != nil {
		return nil, 0, fmt.Errorf("%s is not an inode journal directory: %w", dir, err)
	}
	if _, err := os.Lstat(filepath.Join(dir, linkName)); errors.Is(err, os.ErrNotExist) {
		return nil, 0, os.RemoveAll(dir)
	}
	notes, err := readUndoRecords(dir)
	if err != nil {
		return nil, 0, err
	}
	n := &inode{dir: dir, generation: 1}
	if len(notes) > 0 {
		n.generation = notes[len(notes)-1].Generation + 1
		n.synced = notes[0].Generation - 1
	}
	return n, id, nil
}
