// Package manifest stores what the other files of a partition directory or a log directory should contain (docs/internals/formats/checksums.md).
// Packages storage and logdirs compare the files with it, and rebuild those that differ.
//
// A manifest is a list of entries, each with its own checksum. Entries are appended without an fsync, so any of them may be missing. An entry must
// therefore stay true, or be harmless when it is outdated, until Rewrite has removed it. Rewrite changes the generation in the file's name, which the
// checksums cover, so an older version of the file cannot bring the entry back.
package manifest

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// slack is how many obsolete lines the file may have, beyond one per entry, before Compact rewrites it.
const slack = 64

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Manifest is the manifest of one directory. Changes stay in memory until Save or Rewrite. It is safe for concurrent use.
type Manifest struct {
	fs    vfs.FS
	dir   string
	first kafka.Offset // the generation of a new file

	// writing is held during file I/O, and is acquired before mu.
	writing     sync.Mutex
	generations []kafka.Offset // of the files that may exist, ascending; the last one applies
	size        int64
	lines       int

	mu      sync.Mutex
	entries map[string]string // by file name
	unsaved []string
	retried bool // see Incomplete
}

// New returns an empty manifest without any file I/O.
func New(fs vfs.FS, dir string) *Manifest { return &Manifest{fs: fs, dir: dir} }

// Read reads the manifest of a directory that has the given files. It skips invalid lines.
func Read(fs vfs.FS, dir string, names []string) (*Manifest, error) {
	m := &Manifest{fs: fs, dir: dir, generations: sidecar.Manifest.Offsets(names)}
	if len(m.generations) == 0 {
		return m, nil
	}
	stored, err := m.read()
	m.entries, m.size, m.lines = stored.entries, stored.size, stored.lines
	return m, err
}

// StartAt sets the generation of a new file to the time, so that it differs from the generations of a manifest that was removed. It reports whether a file
// exists already. The manifest must not be shared yet.
func (m *Manifest) StartAt(nowMs int64) (exists bool) {
	m.first = kafka.Offset(max(nowMs, 0))
	return len(m.generations) > 0
}

// Create durably creates the file unless it exists. The manifest must not be shared yet.
func (m *Manifest) Create() error {
	if len(m.generations) > 0 {
		return nil
	}
	if err := logfile.Write(m.fs, m.path(m.generation()), nil); err != nil {
		return err
	}
	return vfs.SyncDir(m.fs, m.dir)
}

// content holds the valid entries of a file, and the size and number of its complete lines.
type content struct {
	entries map[string]string
	size    int64
	lines   int
	damaged bool // A line is invalid or incomplete.
}

func (m *Manifest) read() (content, error) {
	generation := m.generation()
	text, err := logfile.ReadChecked(m.fs, m.path(generation), sidecar.Manifest.MaxBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return content{}, fmt.Errorf("read %s: %w", m.path(generation), err)
	}
	c := content{entries: map[string]string{}}
	for line := range strings.Lines(string(text)) {
		rest, complete := strings.CutSuffix(line, "\n")
		if !complete {
			c.damaged = true
			break
		}
		c.size, c.lines = c.size+int64(len(line)), c.lines+1
		if f := strings.SplitN(rest, " ", 3); len(f) == 3 && string(appendLine(nil, generation, f[1], f[2])) == line {
			c.entries[f[1]] = f[2]
		} else {
			c.damaged = true
		}
	}
	return c, nil
}

func appendLine(dst []byte, generation kafka.Offset, name, value string) []byte {
	entry := name + " " + value
	return fmt.Appendf(dst, "%08x %s\n", crc32.Update(uint32(generation), castagnoli, []byte(entry)), entry)
}

func (m *Manifest) generation() kafka.Offset {
	if len(m.generations) == 0 {
		m.generations = []kafka.Offset{m.first}
	}
	return m.generations[len(m.generations)-1]
}

func (m *Manifest) path(generation kafka.Offset) string {
	return m.fs.PathJoin(m.dir, sidecar.Manifest.At(generation))
}

func (m *Manifest) get(name string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[name]
}

func (m *Manifest) set(name, value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[string]string{}
	}
	if m.entries[name] != value {
		m.entries[name], m.unsaved = value, append(m.unsaved, name)
	}
}

// Names returns the names of the files that have an entry, in no particular order.
func (m *Manifest) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.entries))
}

// Delete removes the entry of a file. The entry stays on disk until the next Rewrite.
func (m *Manifest) Delete(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, name)
}

// encode returns the lines of the unsaved entries, or of all entries, and their names. They count as saved unless the caller passes them to retry.
func (m *Manifest) encode(generation kafka.Offset, all bool) (text []byte, names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if all {
		m.unsaved = slices.Collect(maps.Keys(m.entries))
	}
	slices.Sort(m.unsaved)
	for _, name := range slices.Compact(m.unsaved) {
		if value, ok := m.entries[name]; ok {
			text, names = appendLine(text, generation, name, value), append(names, name)
		}
	}
	m.unsaved = nil
	return text, names
}

func (m *Manifest) retry(names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unsaved, m.retried = append(m.unsaved, names...), true
}

// Incomplete reports whether a write has failed, and Save and Sync have not yet made its entries durable.
func (m *Manifest) Incomplete() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.retried
}

// Save appends the changed entries to the file, without an fsync. If the disk is full, it leaves them to the next call.
func (m *Manifest) Save() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	text, names := m.encode(m.generation(), false)
	if len(names) == 0 {
		return nil
	}
	f, err := vfs.OpenReadWrite(m.fs, m.path(m.generation()))
	if err == nil {
		_, err = f.WriteAt(text, m.size)
		err = errors.Join(err, f.Close())
	}
	if err == nil {
		m.size, m.lines = m.size+int64(len(text)), m.lines+len(names)
		return nil
	}
	if m.retry(names); vfs.Exhausted(err) {
		return nil
	}
	return fmt.Errorf("write %s: %w", m.path(m.generation()), err)
}

// Sync fsyncs the entries that Save has written.
func (m *Manifest) Sync() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	path := m.path(m.generation())
	f, err := vfs.OpenReadWrite(m.fs, path)
	if err != nil {
		return err
	}
	err = vfs.SyncAndClose(f, path)
	if err == nil && m.Incomplete() { // After a failed Rewrite, the file is new.
		err = vfs.SyncDir(m.fs, m.dir)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retried = m.retried && (err != nil || len(m.unsaved) > 0)
	return err
}

// Rewrite durably removes the deleted and outdated entries from the disk. If the disk is full, it removes all entries, and Save writes them again.
func (m *Manifest) Rewrite() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	if len(m.generations) == 0 { // There is no file.
		return nil
	}
	next := m.generation() + 1
	text, names := m.encode(next, true)
	m.generations, m.size, m.lines = append(m.generations, next), int64(len(text)), len(names)
	failed := vfs.Replace(m.fs, m.path(next), text)
	if failed != nil {
		_ = m.fs.Remove(vfs.Temporary(m.path(next))) // The file may not exist.
		m.size, m.lines = 0, 0
		if m.retry(names); !vfs.Exhausted(failed) {
			return fmt.Errorf("write %s: %w", m.path(next), failed)
		}
	}
	for ; len(m.generations) > 1; m.generations = m.generations[1:] {
		if err := m.fs.Remove(m.path(m.generations[0])); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if failed != nil {
		return vfs.SyncDir(m.fs, m.dir)
	}
	return nil
}

// Compact calls Rewrite if most of the file is obsolete.
func (m *Manifest) Compact() error {
	m.writing.Lock()
	m.mu.Lock()
	obsolete := m.lines > 2*len(m.entries)+slack
	m.mu.Unlock()
	m.writing.Unlock()
	if !obsolete {
		return nil
	}
	return m.Rewrite()
}

// Check reads the file again, and rewrites it if it lacks an entry or has an invalid line.
func (m *Manifest) Check() error {
	m.writing.Lock()
	stored, err := m.read()
	m.writing.Unlock()
	if err != nil {
		return err
	}
	if stored.damaged || slices.ContainsFunc(m.Names(), func(name string) bool { return stored.entries[name] != m.get(name) }) {
		return m.Rewrite()
	}
	return m.Compact()
}
