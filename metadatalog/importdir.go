package metadatalog

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// ImportDir appends the .log segments of an Apache Kafka __cluster_metadata-0 directory, in order, to an empty store. It ignores the index files and
// the epoch checkpoint, which can be derived from the batches. The log then starts at the base offset of the first segment; the snapshot that the
// caller imports with it determines how far it may be trimmed.
//
// torn reports a torn tail in the last segment, which Apache Kafka would truncate on opening the directory. The batches before the tail are imported.
// A torn write in any other segment, a missing segment or any other corruption is an error. Everything is durable when ImportDir returns. A nil fsys
// means the operating system's file system.
func (s *Store) ImportDir(fsys vfs.FS, dir string) (torn *TornError, err error) {
	if fsys == nil {
		fsys = vfs.Default
	}
	if s.EndOffset() != 0 {
		return nil, fmt.Errorf("import %s: the store is not empty (log end offset %d)", dir, s.EndOffset())
	}
	bases, err := segmentBases(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("import %s: %w", dir, err)
	}
	for i, base := range bases {
		path := fsys.PathJoin(dir, segmentName(base))
		if i > 0 && base != s.EndOffset() {
			return nil, fmt.Errorf("import %s: %w: the previous segment ends at offset %d", path, ErrNotContiguous, s.EndOffset())
		}
		err := s.importFile(fsys, path, base, i == 0)
		if errors.As(err, &torn) && i == len(bases)-1 {
			return torn, nil
		}
		if err != nil {
			return nil, fmt.Errorf("import %s: %w", path, err)
		}
	}
	return nil, nil
}

func (s *Store) importFile(fsys vfs.FS, path string, base kafka.Offset, first bool) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if first && base > 0 {
		// The directory does not reliably record the epoch before the log start offset. Use the first batch's epoch, which is an upper bound.
		var head bytes.Buffer
		if err := readBatch(f, &head); err != nil {
			return fmt.Errorf("read batch at offset %d: %w", base, err)
		}
		at := kafka.EpochOffset{Offset: base, Epoch: batch.View(head.Bytes()).Epoch()}
		if err := s.Reset(at, 0, nil); err != nil {
			return err
		}
		again, err := fsys.Open(path)
		if err != nil {
			return err
		}
		defer again.Close()
		return s.ImportSegment(again)
	}
	return s.ImportSegment(f)
}

func segmentName(base kafka.Offset) string { return fmt.Sprintf("%020d.log", base) }

// segmentBases returns the sorted base offsets of the segments in dir.
func segmentBases(fsys vfs.FS, dir string) (bases []kafka.Offset, err error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		text, ok := strings.CutSuffix(name, ".log")
		n, err := strconv.ParseInt(text, 10, 64)
		if base := kafka.Offset(n); ok && err == nil && n >= 0 && segmentName(base) == name {
			bases = append(bases, base)
		}
	}
	if len(bases) == 0 {
		return nil, errors.New("no .log segments found; specify the __cluster_metadata-0 directory")
	}
	slices.Sort(bases)
	return bases, nil
}
