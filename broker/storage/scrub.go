package storage

import (
	"errors"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/direct"
	"kvorum/protocol/batch"
)

// Scrub reads about maxBytes of one segment from the device, within the offsets [from, to), and records any corruption. An unreadable sector counts as
// corruption. Scrub calls each for every intact batch, which is valid only during the call. It returns the offset at which to continue and the number of
// bytes read, or ErrRewriteAborted if the segment has changed concurrently.
func (cs *Corruptions) Scrub(from, to kafka.Offset, maxBytes int64, each func(batch.View)) (next kafka.Offset, read int64, err error) {
	l := cs.log
	if err := l.check(); err != nil {
		return from, 0, err
	}
	s := l.lockedStateOf(l.segmentAt(from))
	var reached batchscan.Cursor
	found, read, err := cs.examineDevice(s, examination{
		from: from, to: to, bytes: maxBytes, reached: &reached,
		each: func(_ batchscan.Header, v batch.View) error {
			each(v)
			return nil
		},
	})
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.current(s) || errors.Is(err, filecache.ErrGone) {
		return from, read, ErrRewriteAborted
	}
	cs.add(s.segment, found)
	return max(from, reached.Offset), read, l.searchFailed(err)
}

// examineDevice is like examine, but bypasses the page cache.
func (cs *Corruptions) examineDevice(s segmentState, e examination) (found []Corruption, read int64, _ error) {
	if s.bytes > 0 {
		if f, err := s.log.Acquire(); err == nil { // Otherwise, examine handles the error.
			defer s.log.Release()
			device := direct.NewReader(f)
			defer device.Release()
			e.file = vfs.ZeroUnreadable(device)
			e.start = s.batchStartingAt(e.file, e.from)
			if found, err = cs.examine(s, e); device.Unlinked() { // The records would disappear when the file is closed.
				found = []Corruption{{
					Partition: cs.log.Partition(), File: s.log.Name(), Segment: s.base, Bytes: s.bytes, From: s.base, To: s.end,
					Err: batchscan.Errorf(s.log.Name(), 0, batch.ErrCorrupt, "lost its file, which was deleted or replaced"),
				}}
			}
			return found, device.BytesRead, err
		}
	}
	found, err := cs.examine(s, e)
	return found, 0, err
}

// batchStartingAt returns the boundary before the batch whose base offset is at, or nil. It reads only headers, so that consecutive calls of Scrub read no
// large batch twice.
func (s segmentState) batchStartingAt(f vfs.File, at kafka.Offset) *batchscan.Cursor {
	if at <= s.base {
		return nil
	}
	entry, err := s.offsets.Lookup(at - 1)
	if err != nil {
		return nil
	}
	previous := kafka.NoOffset
	for h, err := range batchscan.Each(f, s.log.Name(), entry.Position, s.bytes) {
		if err != nil || previous >= at {
			break
		}
		if h.Base == at && previous == at-1 {
			return &batchscan.Cursor{Position: h.Position, Offset: at}
		}
		previous = h.Last
	}
	return nil
}

// SegmentBases returns the base offsets of the local segments in ascending order.
func (l *Log) SegmentBases() (bases []kafka.Offset) {
	for _, s := range *l.segments.Load() {
		bases = append(bases, s.base)
	}
	return bases
}
