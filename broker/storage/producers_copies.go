package storage

import (
	"slices"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// A truncation replays the batches after a snapshot, and verifies each of them. It runs during a leader change, so it cannot wait for a whole segment to be
// read. The active segment therefore keeps two recent copies of the producer state in memory.

// A copy is due after minCopyInterval bytes of batches, or after copyIntervalPerProducer for each producer if that is more, which limits the cost per byte.
const minCopyInterval, copyIntervalPerProducer = 8 << 20, 4 << 10

// stateCopy is the producer state at a batch boundary of the active segment.
type stateCopy struct {
	position int64
	offset   kafka.Offset
	entries  []producer.Entry
}

// keepCopy copies the state, which must have reached a position of the segment, if a copy is due. A follower normally truncates above its high watermark, so
// the older copy is replaced only by one at or below that offset. p.mu must be held.
func (p *Producers) keepCopy(s *segment, position int64, end, highWatermark kafka.Offset) {
	var latest stateCopy
	if n := len(s.copies); n > 0 {
		latest = s.copies[n-1]
	}
	due := position-latest.position >= max(minCopyInterval, copyIntervalPerProducer*int64(p.state.Len()))
	if due && latest.offset <= highWatermark && p.known() {
		s.copies = append(slices.Clone(s.copies[max(len(s.copies)-1, 0):]), stateCopy{position, end, p.state.Entries()})
	}
}

// loadCopy loads the latest copy at or before an offset, and returns the copy's offset. Like a snapshot, a copy lacks the transactions whose markers are not
// committed yet, so it must not be above the high watermark.
func (p *Producers) loadCopy(until kafka.Offset) (_ kafka.Offset, found bool) {
	for _, c := range slices.Backward(p.log.active().copies) {
		if c.offset <= min(until, p.log.HighWatermark()) {
			p.mu.Lock()
			p.state.Load(c.entries, c.offset)
			p.mu.Unlock()
			return c.offset, true
		}
	}
	return 0, false
}
