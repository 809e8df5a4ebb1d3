package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// segmentListFile lists the segments that a partition directory must contain (docs/internals/formats/log-inventory.md). Offsets
// cannot reveal a missing segment, because retention and compaction also leave gaps.
//
// The name ends in .deleted so that Apache Kafka and earlier releases remove the file when they open the log. They do not
// update the list, and a stale list would report the segments that their retention deleted as lost.
const segmentListFile = "00000000000000000000.segments" + logfile.Deleted

const segmentListHeader = "version 1\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// segmentList is the content of segmentListFile. Every listed segment exists on disk, even after a power loss: a segment
// is added after its name is durable, and is durably removed from the list before its files are.
type segmentList struct {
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
	stale := s.dirty && len(s.bases) > 0 && len(logfile.Offsets(names, manifest.Suffix)) == 0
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

// readList loads the segment list, if names contains it.
func (l *Log) readList(names []string) error {
	if !slices.Contains(names, segmentListFile) {
		return nil
	}
	text, err := logfile.Read(l.fs(), l.at(segmentListFile))
	if err != nil {
		return err
	}
	if l.list.decode(text); l.list.dropIfStale(names) {
		return l.removeList() // Open may create a manifest before it replaces the list.
	}
	return nil
}

// relist makes the list match the segments of a log that was just loaded.
func (l *Log) relist() error {
	all := *l.segments.Load()
	var bases []kafka.Offset
	for i, s := range all {
		if s.size.Load() > 0 || s.corrupt() || i == len(all)-1 && !l.fresh() {
			bases = append(bases, s.base)
		}
	}
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	if l.list.dirty {
		l.list.bases = bases
		return l.replaceList()
	}
	before := l.list.bases
	if len(before) == 0 && len(bases) < 2 || slices.Equal(before, bases) {
		l.list.dirty = len(before) > 0 && len(l.rollMarkers) > 0 // The process was killed before it flushed a roll.
		return nil
	}
	l.list.bases = bases
	if len(before) > 0 || l.list.hasGap {
		return l.replaceList()
	}
	l.appendList()
	return nil
}

// listRolled adds a new active segment, whose name is durable, and the segment that it follows.
func (l *Log) listRolled(old, active *segment) error {
	if l.options.Lost == nil {
		return nil
	}
	if old.size.Load() == 0 { // An empty segment in the middle of the list would count as lost.
		if err := l.unlist([]*segment{old}); err != nil {
			return err
		}
	}
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	if len(l.list.bases) == 0 { // A log that was never flushed has no manifest yet, so its list would look stale.
		if err := l.derived.manifest.Save(); err != nil {
			return err
		}
	}
	if old.size.Load() > 0 && !slices.Contains(l.list.bases, old.base) {
		l.list.bases = append(l.list.bases, old.base)
	}
	l.list.bases = append(l.list.bases, active.base)
	if l.list.hasGap { // Release 0.9.0 would not find the gap in a file with several copies.
		return unlessExhausted(l.storeList())
	}
	l.appendList()
	return nil
}

// unlist durably removes segments from the list. It must return before their files are removed or renamed.
func (l *Log) unlist(segments []*segment) error {
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	before := len(l.list.bases)
	l.list.bases = slices.DeleteFunc(l.list.bases, func(base kafka.Offset) bool {
		i := floor(segments, base)
		return i >= 0 && segments[i].base == base
	})
	if len(l.list.bases) == before {
		return nil
	}
	return l.replaceList()
}

// unlistReplaced is unlist for the segments that a swap replaces, which recovery would keep if the file still listed them. It also repeats a write that has
// failed for an earlier attempt. Retention does without that, so that it can free space on a full disk.
func (l *Log) unlistReplaced(segments []*segment) error {
	if err := l.unlist(segments); err != nil || len(segments) == 0 {
		return err
	}
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	if !l.list.dirty {
		return nil
	}
	return l.replaceList()
}

// replaceList durably replaces the previous list. l.list.mu must be held. If it cannot write the new list, it removes the previous one, so that retention
// works on a full disk. A list with a gap is never removed.
func (l *Log) replaceList() error {
	if err := l.storeList(); err == nil || l.list.hasGap || vfs.SyncFailed(err) {
		return err
	}
	if err := l.removeList(); err != nil {
		return err
	}
	l.appendList()
	return nil
}

// removeList durably removes the file.
func (l *Log) removeList() error {
	if err := l.fs().Remove(l.at(segmentListFile)); err != nil && !errors.Is(err, errNotExist) {
		return err
	}
	return vfs.SyncDir(l.fs(), l.dir)
}

// storeList atomically and durably replaces the file with one copy of the list. l.list.mu must be held.
func (l *Log) storeList() error {
	path := l.at(segmentListFile)
	err := vfs.Replace(l.fs(), path, l.list.encode())
	if l.list.dirty = err != nil; err != nil {
		_ = l.fs().Remove(vfs.Temporary(path)) // The file may not exist.
	}
	return err
}

// flushList makes the additions to the list durable. If the disk is full, it leaves them to the next call.
func (l *Log) flushList() error {
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	if !l.list.dirty || l.check() != nil { // The directory may already belong to another log.
		return nil
	}
	return unlessExhausted(l.due.synced(l.storeList()))
}

// appendList appends a copy of a list that has only grown, without an fsync. A power loss leaves the previous copy valid. l.list.mu must be held. The next
// Flush writes the list again, so a failure does not take the log offline.
func (l *Log) appendList() {
	l.list.dirty = true
	if err := appendToFile(l.fs(), l.at(segmentListFile), l.list.encode()); err != nil {
		l.logger.Warn("cannot write the segment list", "partition", l.options.Partition.String(), "error", err)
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
