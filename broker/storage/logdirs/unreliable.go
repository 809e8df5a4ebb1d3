package logdirs

import (
	"fmt"
	"hash/crc32"
	"time"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
)

// A disk is unreliable if UnreliableSegments corrupt segments were found on it within UnreliableDays, which covers several scrubs. The findings are stored on
// that disk, so they outlast a restart but not its replacement.
const (
	UnreliableSegments = len(journal.CorruptSegments{})
	UnreliableDays     = 30
)

// NoteCorruptSegment counts a segment against its disk. A segment that is found again after a restart counts once. Calls must not overlap.
func (d *Dirs) NoteCorruptSegment(l *storage.Log, base kafka.Offset) {
	if e := d.entryOfLog(l); e != nil {
		id := crc32.ChecksumIEEE(fmt.Appendln(nil, l.TopicID(), l.Partition(), base))
		e.parent.journal.AddCorruptSegment(journal.CorruptSegment{ID: id, AtMs: d.nowMs()})
		d.saveJournal(e.parent)
	}
}

// Unreliable returns the paths of the log directories whose disks are unreliable. It does not block.
func (d *Dirs) Unreliable() (paths []string) {
	for _, dir := range d.dirs {
		if oldest := dir.journal.CorruptSegments()[0]; oldest.AtMs != 0 && d.nowMs()-oldest.AtMs < aging.Scale(UnreliableDays*24*time.Hour).Milliseconds() {
			paths = append(paths, dir.Path)
		}
	}
	return paths
}
