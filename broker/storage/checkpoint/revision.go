package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/internal/vfs"
)

// Seal adds a checksum to the content of a checkpoint file. A file without entries gets none, because Apache Kafka rejects white space after the count.
func Seal(content []byte, r textsum.Revision) []byte {
	if bytes.Count(content, []byte("\n")) <= 2 {
		return content
	}
	return textsum.Seal(content, r)
}

// Revision returns a revision that a checkpoint file has durably reached according to the manifest or the journal of its directory, or 0.
func Revision(m *editlog.File, name string) textsum.Revision {
	n, _ := m.Numbers(name, 1)
	return textsum.Revision(n[0])
}

// Write durably replaces a checkpoint file with its next revision, and then records that revision in the directory's manifest or journal.
func Write(fs vfs.FS, path string, content []byte, m *editlog.File) error {
	name := fs.PathBase(path)
	next := Revision(m, name) + 1
	if err := vfs.Replace(fs, path, Seal(content, next)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	m.Hint(name, fmt.Sprint(next))
	if err := m.Save(); !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// Read returns the content of a checkpoint file, or nil if the file is missing. It returns ErrCorrupt if the file is older than the directory's manifest
// or journal requires. The revision is 0 if the file has no entries or was written by Apache Kafka or an earlier release.
func Read(fs vfs.FS, path string, m *editlog.File) ([]byte, textsum.Revision, error) {
	data, _, err := read(fs, path)
	if errors.Is(err, syscall.EIO) { // If the whole disk has failed, writing the file again fails too.
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, 0, err
	}
	name := fs.PathBase(path)
	found, err := textsum.Check(data)
	switch want := Revision(m, name); {
	case err != nil:
		return nil, 0, fmt.Errorf("%s: %w: %w", path, ErrCorrupt, err)
	case len(data) > 0 && !bytes.HasSuffix(data, []byte("\n")):
		return nil, 0, fmt.Errorf("%s: %w: the last line is truncated", path, ErrCorrupt)
	case found > want: // A crash took the entry.
		m.Hint(name, fmt.Sprint(found))
	case found > 0 && found < want:
		return nil, 0, fmt.Errorf("%s: %w: revision %d has replaced revision %d", path, ErrCorrupt, found, want)
	}
	return data, found, nil
}

// LacksRevision reports whether an offset checkpoint is valid and has entries, but no revision. Apache Kafka writes such files.
func LacksRevision(fs vfs.FS, path string) (bool, error) {
	data, revision, err := Read(fs, path, new(editlog.File))
	if errors.Is(err, ErrCorrupt) {
		return false, nil
	}
	offsets, corrupt := ParseOffsets(path, data)
	return err == nil && corrupt == nil && revision == 0 && len(offsets) > 0, err
}
