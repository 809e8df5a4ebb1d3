package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

const segmentListHeader = "version 1\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// segmentList lists the segments that a partition directory must contain (docs/internals/formats/log-inventory.md). Offsets cannot reveal a missing
// segment, because retention and compaction also leave gaps.
//
// Every listed segment exists on disk, even after a power loss: a segment is added after its name is durable, and is durably removed from the list before
// its files are. A listed segment that is missing has therefore been lost.
type segmentList struct {
	dir *partitionDir

	mu     sync.Mutex
	bases  []kafka.Offset // ascending; empty if the log has never had two segments
	gap    kafka.Offset
	hasGap bool
	// dirty is true if the file must be replaced, because it may not be a single, durable copy of the list.
	dirty bool
}

func (s *segmentList) lowerGap(at kafka.Offset) {
	if !s.hasGap || at < s.gap {
		s.gap, s.hasGap = at, true
	}
}

func (s *segmentList) encode() []byte {
	text := []byte(segmentListHeader)
	if s.hasGap {
		text = fmt.Appendf(text, "gap %d\n", s.gap)
	}
	for _, base := range s.bases {
		text = fmt.Appendf(text, "segment %d\n", base)
	}
	return fmt.Appendf(text, "crc %08x\n", crc32.Checksum(text, castagnoli))
}

// decode reads the last intact copy of the list in the file. Without one, the list is empty.
func (s *segmentList) decode(text []byte) {
	for body := range strings.SplitSeq(string(text), segmentListHeader) {
		s.decodeCopy(body)
	}
	s.dirty = !slices.Equal(s.encode(), text)
}

// dropIfStale empties a decoded list that release 0.9.0 may have left outdated, and reports whether it did. That release ignores a file that is not exactly
// one copy, and removes the manifest. names lists the files of the directory.
func (s *segmentList) dropIfStale(names []string) bool {
	stale := s.dirty && len(s.bases) > 0 && len(sidecar.Manifest.Offsets(names)) == 0
	if stale {
		s.bases, s.gap, s.hasGap = nil, 0, false
	}
	return stale
}

// decodeCopy reads the lines after a header, if they start with the exact output of encode. A torn write may follow them.
func (s *segmentList) decodeCopy(body string) {
	var read segmentList
	lines, _, _ := strings.Cut(body, "crc ")
	for line := range strings.Lines(lines) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, _ := strconv.ParseInt(value, 10, 64) // The comparison below rejects a malformed number.
		switch key {
		case "gap":
			read.lowerGap(kafka.Offset(n))
		case "segment":
			read.bases = append(read.bases, kafka.Offset(n))
		}
	}
	if strings.HasPrefix(segmentListHeader+body, string(read.encode())) {
		s.bases, s.gap, s.hasGap = read.bases, read.gap, read.hasGap
	}
}

// read loads the list, if names contains its file.
func (s *segmentList) read(names []string) error {
	if !slices.Contains(names, sidecar.SegmentList.Name) {
		return nil
	}
	text, err := s.dir.Read(sidecar.SegmentList)
	if err != nil {
		return err
	}
	if s.decode(text); s.dirty && len(s.bases) == 0 && !s.hasGap {
		s.dir.logger.Warn("ignoring a corrupt segment list; run `kvorum cluster scrub` to look for lost segments", "partition", s.dir.partition.String())
	}
	if s.dropIfStale(names) {
		return s.dir.RemoveDurably(sidecar.SegmentList.Name) // Open may create a manifest before it replaces the list.
	}
	return nil
}

// reset makes the list match the segments of a log that was just loaded. unflushedRoll is true if the process was killed before it flushed a roll.
func (s *segmentList) reset(bases []kafka.Offset, unflushedRoll bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.bases
	if !s.dirty && (len(before) == 0 && len(bases) < 2 || slices.Equal(before, bases)) {
		s.dirty = len(before) > 0 && unflushedRoll
		return nil
	}
	if s.bases = bases; s.dirty || len(before) > 0 || s.hasGap {
		return s.replace()
	}
	s.appendCopy()
	return nil
}

// addRolled adds a new active segment, whose name is durable, and the segment that it follows.
func (s *segmentList) addRolled(old, active *segment) error {
	if old.size.Load() == 0 { // An empty segment in the middle of the list would count as lost.
		if err := s.remove([]*segment{old}, false); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.bases) == 0 { // A log that was never flushed has no manifest yet, so its list would look stale.
		if err := s.dir.manifest.Save(); err != nil {
			return err
		}
	}
	if old.size.Load() > 0 && !slices.Contains(s.bases, old.base) {
		s.bases = append(s.bases, old.base)
	}
	s.bases = append(s.bases, active.base)
	if s.hasGap { // If the manifest is lost, dropIfStale discards a file with several copies, and the gap with it.
		return unlessExhausted(s.store())
	}
	s.appendCopy()
	return nil
}

// remove durably removes segments from the list. It must return before their files are removed or renamed.
//
// If an earlier attempt has failed, the file may still list segments that s.bases lacks. Recovery would keep those segments after a swap, so a swap sets
// retry, which writes a dirty list again. Retention does without that, so that it can free space on a full disk.
func (s *segmentList) remove(segments []*segment, retry bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.bases)
	s.bases = slices.DeleteFunc(s.bases, func(base kafka.Offset) bool {
		i := floor(segments, base)
		return i >= 0 && segments[i].base == base
	})
	if len(s.bases) < before || retry && s.dirty && len(segments) > 0 {
		return s.replace()
	}
	return nil
}

// replace durably replaces the previous list. s.mu must be held. If it cannot write the new list, it removes the previous one, so that retention
// works on a full disk. A list with a gap is never removed.
func (s *segmentList) replace() error {
	if err := s.store(); err == nil || s.hasGap || vfs.SyncFailed(err) {
		return err
	}
	if err := s.dir.RemoveDurably(sidecar.SegmentList.Name); err != nil {
		return err
	}
	s.appendCopy()
	return nil
}

// store atomically and durably replaces the file with one copy of the list. s.mu must be held.
func (s *segmentList) store() error {
	err := s.dir.Replace(sidecar.SegmentList, s.encode())
	s.dirty = err != nil
	return err
}

// flush makes the additions to the list durable, unless offline returns an error. The directory may then already belong to another log. If the disk is
// full, flush leaves the additions to the next call.
func (s *segmentList) flush(offline func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.dirty || offline() != nil {
		return nil
	}
	return unlessExhausted(s.store())
}

// restore writes the file again if it is damaged or out of date.
func (s *segmentList) restore() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.dirty:
		return s.store()
	case len(s.bases) > 0 || s.hasGap:
		return s.dir.restoreFile(sidecar.SegmentList.Name, s.encode())
	}
	return nil
}

// appendCopy appends a copy of a list that has only grown, without an fsync. A power loss leaves the previous copy valid. s.mu must be held. The next
// Flush writes the list again, so a failure does not take the log offline.
func (s *segmentList) appendCopy() {
	s.dirty = true
	if err := appendToFile(s.dir.FS, s.dir.At(sidecar.SegmentList.Name), s.encode()); err != nil {
		s.dir.logger.Warn("cannot write the segment list", "partition", s.dir.partition.String(), "error", err)
	}
}

func appendToFile(fsys vfs.FS, path string, data []byte) error {
	f, err := vfs.OpenReadWrite(fsys, path)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil {
		_, err = f.WriteAt(data, info.Size())
	}
	return errors.Join(err, f.Close())
}
