package sidecar

import (
	"errors"
	"io/fs"
	"slices"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// Dir is a directory that contains files of the table. The methods that take a File require a name without an asterisk.
type Dir struct {
	FS   vfs.FS
	Path string
}

// At returns the path of a file in the directory.
func (d Dir) At(name string) string { return d.FS.PathJoin(d.Path, name) }

// Sync makes the directory's entries durable.
func (d Dir) Sync() error { return vfs.SyncDir(d.FS, d.Path) }

// Create creates an empty file. It is durable after Sync.
func (d Dir) Create(name string) error { return logfile.Write(d.FS, d.At(name), nil) }

// Rename renames an empty file, which needs no disk space. It creates the file if from is empty or no longer exists. The new name is durable after Sync.
// A power loss before that can leave either name, or both.
func (d Dir) Rename(from, to string) error {
	if from != "" {
		if err := d.FS.Rename(d.At(from), d.At(to)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return d.Create(to)
}

// Remove removes a file if it exists. The removal is durable after Sync.
func (d Dir) Remove(name string) error {
	if err := d.FS.Remove(d.At(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveDurably calls Remove and Sync.
func (d Dir) RemoveDurably(name string) error {
	if err := d.Remove(name); err != nil {
		return err
	}
	return d.Sync()
}

// Read returns the content of a file, up to its size limit.
func (d Dir) Read(f *File) ([]byte, error) { return vfs.ReadStart(d.FS, d.At(f.Name), f.MaxBytes) }

// Replace atomically and durably replaces the content of a file.
func (d Dir) Replace(f *File, data []byte) error {
	err := vfs.Replace(d.FS, d.At(f.Name), data)
	if err != nil {
		_ = d.Remove(vfs.Temporary(f.Name)) // It would use space on a disk that may be full. The next write replaces a leftover.
	}
	return err
}

// Load decodes a SealedJSON file. If the file is missing, the error wraps fs.ErrNotExist.
func (d Dir) Load(f *File, into any) error {
	text, err := d.Read(f)
	if err != nil {
		return err
	}
	return textsum.Unmarshal(text, into)
}

// Store atomically and durably replaces a SealedJSON file.
func (d Dir) Store(f *File, content any) error {
	text, err := textsum.Marshal(content)
	if err != nil {
		return err
	}
	return d.Replace(f, text)
}

// StoreUnsynced writes a SealedJSON file in place and without an fsync, for an owner that writes thousands of them in a row. A power loss can leave the
// file missing or empty.
func (d Dir) StoreUnsynced(f *File, content any) error {
	text, err := textsum.Marshal(content)
	if err != nil {
		return err
	}
	if err = logfile.Write(d.FS, d.At(f.Name), text); err != nil {
		_ = d.Remove(f.Name) // A partial file would count as corrupt.
	}
	return err
}

// Markers is the set of a directory's OffsetName files of one kind. It is not safe for concurrent use.
type Markers struct {
	dir     *Dir
	kind    *File
	offsets []kafka.Offset
}

// Markers returns the markers of a kind that a listing of the directory contains.
func (d *Dir) Markers(kind *File, names []string) Markers {
	return Markers{d, kind, kind.Offsets(names)}
}

// All returns a copy of the offsets, in the order in which they were added.
func (m *Markers) All() []kafka.Offset { return slices.Clone(m.offsets) }

// Len returns the number of markers.
func (m *Markers) Len() int { return len(m.offsets) }

// Any reports whether there is a marker in the range [from, to).
func (m *Markers) Any(from, to kafka.Offset) bool {
	return slices.ContainsFunc(m.offsets, func(at kafka.Offset) bool { return from <= at && at < to })
}

// Add creates a marker unless it exists. The marker is durable after Dir.Sync.
func (m *Markers) Add(at kafka.Offset) error {
	if slices.Contains(m.offsets, at) {
		return nil
	}
	if err := m.dir.Create(m.kind.At(at)); err != nil {
		return err
	}
	m.offsets = append(m.offsets, at)
	return nil
}

// Take moves the selected markers to a new set, without any I/O. The caller can then remove them without the lock that guards m.
func (m *Markers) Take(selects func(kafka.Offset) bool) Markers {
	taken := Markers{dir: m.dir, kind: m.kind}
	m.offsets = slices.DeleteFunc(m.offsets, func(at kafka.Offset) bool {
		if !selects(at) {
			return false
		}
		taken.offsets = append(taken.offsets, at)
		return true
	})
	return taken
}

// Remove durably removes the files of a set that Take has returned. A marker is evidence that records are missing, so one that reappeared after a power
// loss would make a later gap look like a loss.
func (m Markers) Remove() (err error) {
	for _, at := range m.offsets {
		err = errors.Join(err, m.dir.Remove(m.kind.At(at)))
	}
	if err != nil || len(m.offsets) == 0 {
		return err
	}
	return m.dir.Sync()
}
