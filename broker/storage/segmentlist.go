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
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// segmentListFile lists the segments that a partition directory must contain (docs/internals/formats/log-inventory.md). Offsets
// cannot reveal a missing segment, because retention and compaction also leave gaps.
//
// The name ends in .deleted so that Apache Kafka and earlier releases remove the file when they open the log. They do not
// update the list, and a stale list would report the segments that their retention deleted as lost.
const segmentListFile = "00000000000000000000.segments" + logfile.Deleted

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// segmentList is the content of segmentListFile. Every listed segment exists on disk, even after a power loss: a segment
// is added after its name is durable, and is durably removed from the list before its files are.
type segmentList struct {
	mu     sync.Mutex
	bases  []kafka.Offset // ascending; empty if the log has never had two segments
	gap    kafka.Offset
	hasGap bool
	// gapUnsaved is true if Open found a gap that does not change bases, so that relist must write the file regardless.
	gapUnsaved bool
}

func (s *segmentList) lowerGap(at kafka.Offset) {
	if !s.hasGap || at < s.gap {
		s.gap, s.hasGap = at, true
	}
}

func (s *segmentList) encode() []byte {
	text := []byte("version 1\n")
	if s.hasGap {
		text = fmt.Appendf(text, "gap %d\n", s.gap)
	}
	for _, base := range s.bases {
		text = fmt.Appendf(text, "segment %d\n", base)
	}
	return fmt.Appendf(text, "crc %08x\n", crc32.Checksum(text, castagnoli))
}

// decode reads the content of the file. Anything but the exact output of encode, such as a torn write, is an empty list.
func (s *segmentList) decode(text []byte) {
	var read segmentList
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, _ := strconv.ParseInt(value, 10, 64) // The comparison below rejects a malformed number.
		switch key {
		case "gap":
			read.lowerGap(kafka.Offset(n))
		case "segment":
			read.bases = append(read.bases, kafka.Offset(n))
		}
	}
	if slices.Equal(read.encode(), text) {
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
	l.list.decode(text)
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
	if l.list.gapUnsaved {
		l.list.bases, l.list.gapUnsaved = bases, false
		return l.replaceList()
	}
	before := l.list.bases
	if len(before) == 0 && len(bases) < 2 || slices.Equal(before, bases) {
		return nil
	}
	l.list.bases = bases
	if len(before) > 0 {
		return l.replaceList()
	}
	l.writeList()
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
	if old.size.Load() > 0 && !slices.Contains(l.list.bases, old.base) {
		l.list.bases = append(l.list.bases, old.base)
	}
	l.list.bases = append(l.list.bases, active.base)
	l.writeList()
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

// replaceList durably invalidates the previous list and writes the current one. l.list.mu must be held. Unless the log has a gap, it needs no disk
// space, so that retention works on a full disk.
func (l *Log) replaceList() error {
	path := l.at(segmentListFile)
	if l.list.hasGap {
		return vfs.Replace(l.fs(), path, l.list.encode())
	}
	if err := l.fs().Remove(path); err != nil && !errors.Is(err, errNotExist) {
		return err
	}
	if err := vfs.SyncDir(l.fs(), l.dir); err != nil {
		return err
	}
	l.writeList()
	return nil
}

// writeList writes the list. l.list.mu must be held. A failure only disables the detection of missing segments until the next write, so it does not
// take the log offline.
func (l *Log) writeList() {
	write := logfile.Write
	if l.list.hasGap {
		write = vfs.Replace
	}
	if err := write(l.fs(), l.at(segmentListFile), l.list.encode()); err != nil {
		l.logger.Warn("cannot write the segment list", "partition", l.options.Partition.String(), "error", err)
	}
}
