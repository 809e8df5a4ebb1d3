package storage

import (
	"math"

	"kvorum/internal/vfs"
)

const (
	// largeAppend is the least append that room is reserved for: logs that get little at a
	// time are many, and gain nothing.
	largeAppend = 64 << 10
	// minReserve is the least that is reserved at once. Less costs more than it saves.
	minReserve = 512 << 10
	// maxAhead bounds what lies idle at the end of an active segment.
	maxAhead = 4 << 20
	// noReserve stands for a segment that gets none, so that its file system is asked once: over a network that takes time.
	noReserve = math.MaxInt64
)

// reserve takes room on the disk for an append at a position, and for a sixteenth of the
// segment ahead of it, where that makes the writes cheaper. After a crash the room stays
// with the file until it is written to, cut or removed.
func (s *segment) reserve(f vfs.File, position int64, n int) {
	end := position + int64(n)
	if n < largeAppend || end <= s.reserved {
		return
	}
	from, to := max(position, s.reserved), end+min(end/16, maxAhead)
	if to-from < minReserve {
		return
	}
	if s.reserved = to; !vfs.Reserve(f, from, to-from) {
		s.reserved = noReserve
	}
}

// giveBack returns the room that nothing was written to. The file keeps its time, which after a restart is the age of
// records without timestamps.
func (s *segment) giveBack() error {
	size, reserved := s.size.Load(), s.reserved
	if s.reserved = 0; reserved <= size || reserved == noReserve {
		return nil
	}
	return vfs.KeepTime(s.log.name(), func() error { return s.log.truncate(size) })
}
