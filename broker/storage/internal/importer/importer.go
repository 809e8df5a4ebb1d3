// Package importer converts what Apache Kafka and releases up to 0.10.0 have left in a log directory (docs/internals/formats/import.md). It is the only code
// that reads the files of those releases, and the only code that infers a log's state instead of reading it from a manifest.
package importer

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The files of a partition directory in earlier releases. The names of the first five start with an offset.
const (
	checksumsSuffix  = ".manifest.deleted"
	deletionsSuffix  = ".deletions.deleted"
	startSuffix      = ".logstart.deleted"
	rolledSuffix     = ".rolled.deleted"
	corruptSuffix    = ".corrupt.deleted"
	segmentListName  = "00000000000000000000.segments.deleted"
	truncationName   = "kvorum-truncation"
	mirrorMarkerName = "kvorum-mirrored"
)

// maxBytes limits how much of a corrupt file is read.
const maxBytes = 256 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Obsolete reports whether a file of a partition directory is one that a manifest replaces.
func Obsolete(name string) bool {
	return slices.ContainsFunc([]string{
		checksumsSuffix, deletionsSuffix, startSuffix, rolledSuffix, corruptSuffix, segmentListName, truncationName, mirrorMarkerName, retainedName, strayName,
	}, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}

// Source describes a partition directory whose manifest is wanted.
type Source struct {
	FS  vfs.FS
	Dir string
	// Names lists the directory.
	Names    []string
	Expected manifest.Expectation
	// NewID is the ID for a manifest that has to be started.
	NewID editlog.ID
	// Clean is true if the broker shut down cleanly, so that the expectation is up to date.
	Clean bool
	// Flushed is true if the log has been flushed, which writes a manifest. Visited is true if MarkVisited is still due.
	Flushed, Visited bool
}

// Load returns the manifest of a log. Its origin tells which case applies:
//
//   - Own: the manifest is authoritative, or the log needs none yet.
//   - Foreign or Converted: another program wrote the log last, whether or not a manifest exists.
//   - Lost: the manifest is missing, corrupt or older than expected.
//
// In the last two cases, the file is replaced by the result's first write.
func Load(s Source) (*manifest.Manifest, error) {
	f, condition, err := editlog.Read(s.FS, s.FS.PathJoin(s.Dir, sidecar.Manifest.Name), s.Expected.Position, s.NewID)
	if err != nil {
		return nil, err
	}
	m, id := &manifest.Manifest{File: f}, f.Last().ID
	hasObsolete := slices.ContainsFunc(s.Names, Obsolete)
	hasFiles := hasObsolete || len(logfile.Offsets(s.Names, logfile.Log)) > 0
	switch origin, _ := m.Origin(); {
	case origin == manifest.Visited, s.Visited, condition == editlog.Absent && hasFiles && (!s.Expected.Required || hasObsolete):
		m.Reset(s.NewID, func(key string) bool { return manifest.Lasting(key) || manifest.IsDescription(key) })
		return m, convert(s, m)
	case condition == editlog.Damaged, condition == editlog.Absent && hasFiles && s.Flushed,
		s.Clean && s.Expected.Sequence > 0 && id != s.Expected.ID: // After a crash, the journal may lag behind a move or a repair that replaced the log.
		m.Reset(s.NewID, manifest.Lasting)
		m.SetOrigin(manifest.Lost, kafka.NoOffset)
		if x := s.Expected; x.Sequence > 0 && x.FirstSegment != kafka.NoOffset { // No gap would reveal the loss of these segments.
			m.Add(manifest.Listed, x.FirstSegment)
			m.Add(manifest.Listed, x.LastSegment)
		}
	}
	return m, nil
}

// MarkVisited durably records in a partition directory that another program has written its log, so that the fact follows the directory through renames.
func MarkVisited(fs vfs.FS, dir string) error {
	f, _, err := editlog.Read(fs, fs.PathJoin(dir, sidecar.Manifest.Name), editlog.Position{}, 0)
	if err != nil {
		return err
	}
	m := &manifest.Manifest{File: f}
	m.RequireSync() // A killed process may have written the same edit.
	m.SetOrigin(manifest.Visited, kafka.NoOffset)
	return m.Sync()
}

// Peek is like Load for a reader that has no journal, and does not open the log.
func Peek(fs vfs.FS, dir string, names []string) (*manifest.Manifest, error) {
	return Load(Source{FS: fs, Dir: dir, Names: names})
}

// convert adds the content of an earlier release's files to a manifest.
func convert(s Source, m *manifest.Manifest) error {
	checksums, err := readChecksums(s.FS, s.Dir, s.Names)
	if err != nil {
		return err
	}
	for key, value := range checksums {
		m.Set(key, value)
	}
	origin, startFile := manifest.Foreign, kafka.NoOffset
	if checksums != nil {
		origin = manifest.Converted
	}
	if found := logfile.Offsets(s.Names, startSuffix); len(found) > 0 { // If a crash has left both names of a rename, the lower offset applies.
		startFile = found[0]
	}
	m.SetOrigin(origin, startFile)
	for _, at := range logfile.Offsets(s.Names, rolledSuffix) {
		m.Add(manifest.Rolled, at)
	}
	for _, at := range logfile.Offsets(s.Names, corruptSuffix) {
		m.Add(manifest.Corrupt, at)
	}
	if slices.Contains(s.Names, mirrorMarkerName) {
		m.MarkMirrored()
	}
	if state, ok := latestDeletions(s.Names); ok {
		m.SetDeletions(state)
	}
	return errors.Join(convertTruncation(s, m), convertSegmentList(s, m, checksums != nil), convertDescription(s, m))
}

// readChecksums returns the valid entries of a directory's latest checksum file, or nil if there is no such file. They have the keys and the values that they
// have in a manifest or a journal.
func readChecksums(fs vfs.FS, dir string, names []string) (map[string]string, error) {
	generations := logfile.Offsets(names, checksumsSuffix)
	if len(generations) == 0 {
		return nil, nil
	}
	generation := slices.Max(generations)
	text, err := read(fs, dir, logfile.Name(generation, checksumsSuffix))
	entries := map[string]string{}
	for line := range strings.Lines(text) {
		sum, entry, _ := strings.Cut(line, " ")
		entry, complete := strings.CutSuffix(entry, "\n")
		if key, value, _ := strings.Cut(entry, " "); complete && sum == fmt.Sprintf("%08x", crc32.Update(uint32(generation), castagnoli, []byte(entry))) {
			entries[key] = value
		}
	}
	return entries, err
}

func read(fs vfs.FS, dir, name string) (string, error) {
	text, err := logfile.ReadChecked(fs, fs.PathJoin(dir, name), maxBytes)
	if err != nil {
		return "", fmt.Errorf("import %s: %w", fs.PathJoin(dir, name), err)
	}
	return string(text), nil
}

// latestDeletions returns the deletion state in the name of an empty file. A power loss can leave both names of a rename, and the later one applies.
func latestDeletions(names []string) (state deletion.State, found bool) {
	var latest uint64
	for _, name := range names {
		text, ok := strings.CutSuffix(name, deletionsSuffix)
		start, text, _ := strings.Cut(text, ".")
		data, err := hex.DecodeString(text)
		n := len(data) - crc32.Size
		if !ok || err != nil || n <= 0 || binary.BigEndian.Uint32(data[n:]) != crc32.Checksum(data[:n], castagnoli) {
			continue
		}
		sequence, size := binary.Uvarint(data[:n])
		if note, err := deletion.ParseNote(data[max(size, 0):n]); err == nil && start == logfile.Name(note.Start, "") && sequence >= latest {
			state, latest, found = note.State, sequence, true
		}
	}
	return state, found
}

func convertTruncation(s Source, m *manifest.Manifest) error {
	if !slices.Contains(s.Names, truncationName) {
		return nil
	}
	text, err := read(s.FS, s.Dir, truncationName)
	var b kafka.EpochOffset
	_, corrupt := textsum.Check([]byte(text))
	if _, malformed := fmt.Sscanf(text, "0\n%d %d\n", &b.Offset, &b.Epoch); corrupt == nil && malformed == nil {
		m.SetTruncated(b)
	}
	return err
}

// convertSegmentList converts the last intact copy of the list in its file. Release 0.9.0 removes the checksum file, and does not update a file with several
// copies, so such a list may be outdated.
func convertSegmentList(s Source, m *manifest.Manifest, hasChecksums bool) error {
	if !slices.Contains(s.Names, segmentListName) {
		return nil
	}
	const header = "version 1\n"
	text, err := read(s.FS, s.Dir, segmentListName)
	var list, intact string
	for body := range strings.SplitSeq(text, header) {
		lines, _, _ := strings.Cut(body, "crc ")
		if whole := fmt.Sprintf("%scrc %08x\n", lines, crc32.Checksum([]byte(header+lines), castagnoli)); strings.HasPrefix(body, whole) {
			list, intact = lines, header+whole
		}
	}
	if intact != text && !hasChecksums {
		return err
	}
	for line := range strings.Lines(list) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch at, malformed := strconv.ParseInt(value, 10, 64); {
		case malformed != nil:
		case key == "gap":
			m.MarkIncomplete(kafka.Offset(at))
		case key == "segment":
			m.Add(manifest.Listed, kafka.Offset(at))
		}
	}
	return err
}
