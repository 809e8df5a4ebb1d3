// Package editlog stores a map as an append-only file of checksummed edits (docs/internals/formats/manifest.md). The manifest of a log and the journal of a
// log directory are such files.
//
// Changes stay in memory until Save, and are durable after Sync. A power loss can take the edits since the last Sync, and nothing else. The file ends in
// zeros that edits overwrite, so it can change on a full disk. It is opened for each write, and so holds no file descriptor.
package editlog

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/vfs"
)

// maxBytes limits the memory that a corrupt file can use. It allows 500,000 segments in a manifest, or as many logs in a journal.
const maxBytes = 512 << 20

// ID tells a file from the others that have had its name.
type ID uint64

// Position identifies an edit. Sequence numbers start at 1, and continue when the file is compacted.
type Position struct {
	ID       ID
	Sequence uint64
}

// Condition is the state in which a file was found.
type Condition uint8

const (
	// Absent means that the file has no edits, and that none are known to have been durable.
	Absent Condition = iota
	// Intact means that the file has every edit that is known to have been durable.
	Intact
	// Damaged means that it lacks such an edit, because it is missing, corrupt or an older copy. Its entries may be outdated.
	Damaged
)

// File is one edit log. It is safe for concurrent use. Keys must not contain white space, and values must not contain line breaks.
type File struct {
	fs   vfs.FS
	path string

	// syncing serializes fsyncs, and is acquired before writing. Writes continue during an fsync.
	syncing sync.Mutex
	// writing guards the fields up to mu, and is acquired before mu.
	writing sync.Mutex
	// last is the last edit that was written. durable is the last one that was fsynced, and required is the last one that Sync must fsync.
	last              Position
	durable, required uint64
	// end is where the last edit ends, or 0 if there is none. size is the size of the file with its zeros.
	end, size int64
	// named is true if the file's name is durable.
	named bool
	// torn is true if bytes other than zeros may follow end, and outdated is true if the file must be replaced before anything is appended.
	torn, outdated bool
	closed         bool
	// failure is the error of an fsync, which no later fsync can make up for.
	failure error

	mu      sync.Mutex
	entries map[string]string
	// live is about the size that the file has after a compaction.
	live int64
	// unsaved lists the keys that have changed, in the order of their first change. urgent has the same keys, and is false for the keys of hints.
	unsaved []string
	urgent  map[string]bool
}

// New returns an empty File without any I/O. Its first write replaces whatever is at the path.
func New(fs vfs.FS, path string, id ID) *File {
	return &File{fs: fs, path: path, last: Position{ID: id}}
}

// Read reads a file. expected is an edit that was durable, or the zero value. It applies unless the file has another ID. Unless the file is Intact, the
// result gets the given ID, and its first write replaces the file.
func Read(fs vfs.FS, path string, expected Position, id ID) (*File, Condition, error) {
	c, size, err := read(fs, path, expected)
	if err != nil {
		return nil, Absent, err
	}
	f := New(fs, path, id)
	f.entries, f.live = c.entries, sizeOfAll(c.entries)
	if c.condition != Intact {
		f.outdated = c.condition == Damaged
		return f, c.condition, nil
	}
	f.last, f.durable, f.end, f.size, f.torn = c.last, c.durable, c.end, size, c.torn
	f.named = c.durable > 0
	return f, Intact, nil
}

func read(fs vfs.FS, path string, expected Position) (_ content, size int64, _ error) {
	data, err := logfile.ReadChecked(fs, path, maxBytes)
	if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		return content{}, 0, fmt.Errorf("read %s: %w", path, err)
	}
	c, err := fold(data, expected)
	if err != nil {
		return content{}, 0, fmt.Errorf("read %s: %w", path, err)
	}
	return c, int64(len(data)), nil
}

// Reset starts over with another ID and the entries that keep selects. The next write replaces the file atomically. The File must not be shared yet.
func (f *File) Reset(id ID, keep func(key string) bool) {
	entries := f.entries
	maps.DeleteFunc(entries, func(key, _ string) bool { return !keep(key) })
	*f = File{fs: f.fs, path: f.path, last: Position{ID: id}, entries: entries, live: sizeOfAll(entries), outdated: true}
}

// RequireSync makes the next Sync cover the edits that were read. A killed process may have left them in the page cache.
func (f *File) RequireSync() {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.required = f.last.Sequence
}

// Last returns the position of the last edit that was written. Its sequence number is 0 if there is none.
func (f *File) Last() Position {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.last
}

// Durable returns the position of the last edit that is known to be durable.
func (f *File) Durable() Position {
	f.writing.Lock()
	defer f.writing.Unlock()
	return Position{f.last.ID, f.durable}
}

// Close discards all later writes, because the path may then belong to another file. It does not wait for a running fsync.
func (f *File) Close() {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.closed = true
}

// Get returns the value of an entry, or "" if there is none.
func (f *File) Get(key string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.entries[key]
}

// Numbers returns the first count fields of an entry, or zeros and false unless it has that many integers.
func (f *File) Numbers(key string, count int) (n []int64, ok bool) {
	n, fields := make([]int64, count), strings.Fields(f.Get(key))
	if len(fields) < count {
		return n, false
	}
	for i := range n {
		var err error
		if n[i], err = strconv.ParseInt(fields[i], 10, 64); err != nil {
			return make([]int64, count), false
		}
	}
	return n, true
}

// Keys returns the rest of each key that has a prefix, in no particular order.
func (f *File) Keys(prefix string) (rests []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key := range f.entries {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			rests = append(rests, rest)
		}
	}
	return rests
}

// Set sets an entry, or removes it if the value is empty.
func (f *File) Set(key, value string) { f.set(key, value, true) }

// Delete removes an entry.
func (f *File) Delete(key string) { f.set(key, "", true) }

// Hint is like Set for an edit whose loss is harmless. It causes no fsync, and is not written while the disk is full.
func (f *File) Hint(key, value string) { f.set(key, value, false) }

func (f *File) set(key, value string, urgent bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.entries[key] == value {
		return
	}
	if f.entries == nil {
		f.entries = map[string]string{}
	}
	f.live += sizeOf(key, value) - sizeOf(key, f.entries[key])
	if f.entries[key] = value; value == "" {
		delete(f.entries, key)
	}
	f.markUnsaved(key, urgent)
}

// sizeOf returns about how many bytes the edit of an entry takes.
func sizeOf(key, value string) int64 {
	const framing = 24
	if value == "" {
		return 0
	}
	return int64(framing + len(key) + len(value))
}

func sizeOfAll(entries map[string]string) (sum int64) {
	for key, value := range entries {
		sum += sizeOf(key, value)
	}
	return sum
}

// Unsaved reports whether any changes have not been written.
func (f *File) Unsaved() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.unsaved) > 0
}

// markUnsaved adds a key to the next write. f.mu must be held.
func (f *File) markUnsaved(key string, urgent bool) {
	was, listed := f.urgent[key]
	if f.urgent == nil {
		f.urgent = map[string]bool{}
	}
	if f.urgent[key] = urgent || was; !listed {
		f.unsaved = append(f.unsaved, key)
	}
}

// change is an edit that has no sequence number yet.
type change struct {
	key, value string
	urgent     bool
}

// take returns the unsaved changes, with the hints last. They count as saved unless the caller passes them to retry. If all is true, it also returns a copy
// of the entries that includes them.
func (f *File) take(all bool) (changes []change, entries map[string]string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, urgent := range []bool{true, false} {
		for _, key := range f.unsaved {
			if f.urgent[key] == urgent {
				changes = append(changes, change{key, f.entries[key], urgent})
			}
		}
	}
	f.unsaved, f.urgent = nil, nil
	if all {
		entries = maps.Clone(f.entries)
	}
	return changes, entries
}

// retry returns changes that were not written to the front of the unsaved ones.
func (f *File) retry(changes []change) {
	f.mu.Lock()
	defer f.mu.Unlock()
	later := len(f.unsaved)
	for _, c := range changes {
		f.markUnsaved(c.key, c.urgent)
	}
	f.unsaved = slices.Concat(f.unsaved[later:], f.unsaved[:later])
}
