package storage

import (
	"sync/atomic"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// An offset gap is legal only if it ends at or below the log's sparse end, or below the log start offset. Whatever leaves a gap first raises the sparse end
// durably: compaction, a repair, an append of another log's batches, and the import of a log. Any other gap is corruption. Reads stop before it, and the repair
// fills it. Below the sparse end, the listed segments and their sealed sizes still reveal missing batches.
//
// A truncation does not lower the sparse end, because a power loss could otherwise bring back gaps without their explanation.

// Gaps owns the sparse end of a log.
type Gaps struct {
	log *Log
	// end rises only with Log.appending held, and before any gap that it explains can be read.
	end atomic.Int64
	// known is false until Open has found the log start offset and the gaps of an imported log.
	known atomic.Bool
}

// Gaps returns the owner of the sparse end.
func (l *Log) Gaps() *Gaps { return &l.gaps }

// SparseEnd returns the offset up to which gaps are legal. It acquires no lock.
func (g *Gaps) SparseEnd() kafka.Offset { return max(kafka.Offset(g.end.Load()), g.log.LogStart()) }

// explain durably makes the gaps up to an offset legal. Log.appending must be held.
func (g *Gaps) explain(end kafka.Offset) error {
	dir := g.log.dir
	if end <= kafka.Offset(g.end.Load()) {
		return nil
	}
	if err := dir.persistTopicID(); err != nil {
		return err
	}
	dir.manifest.SetSparseEnd(max(end, dir.manifest.SparseEnd()))
	if err := dir.commit(); err != nil {
		return err
	}
	g.end.Store(int64(end))
	return nil
}

// lastGapEnd returns the base offset of the last batch that follows a gap, if the batches continue a log that ends at an offset. It returns 0 if there is no
// gap before the first invalid batch.
func lastGapEnd(records []byte, next kafka.Offset) (end kafka.Offset) {
	for v, err := range batch.All(records) {
		if err != nil {
			break
		}
		if v.BaseOffset() > next {
			end = v.BaseOffset()
		}
		next = v.EndOffset()
	}
	return end
}

// Admit prepares the append of batches from a leader with a given sparse end. It returns CORRUPT_MESSAGE if they have a gap after that offset.
func (g *Gaps) Admit(records []byte, sparseEnd kafka.Offset) error {
	switch end := lastGapEnd(records, g.log.LogEnd()); {
	case end > sparseEnd:
		return errcode.New(errcode.CorruptMessage, "the leader of %s does not explain the gap before offset %d", g.log.Partition(), end)
	case end <= g.SparseEnd():
		return nil
	}
	return g.log.modify(func() error { return g.explain(sparseEnd) })
}

// Inherit prepares the append of batches from any other log, which has committed the records below an offset. AppendFollower accepts any gap by itself, but
// needs an fsync for each call that has one. After Inherit, a catch-up needs only one.
func (g *Gaps) Inherit(records []byte, committed kafka.Offset) error {
	if lastGapEnd(records, g.log.LogEnd()) <= g.SparseEnd() {
		return nil
	}
	return g.log.modify(func() error { return g.explain(committed) })
}

// checkRead returns an error if a read skips from one offset to another in a segment, and nothing explains that gap or records are known to belong there.
func (g *Gaps) checkRead(s *segment, from, to kafka.Offset) error {
	if from = max(from, s.base); to <= from {
		return nil
	}
	if _, known := s.corruptionAt(from); !known && (to > g.SparseEnd() || len(s.indexedIn(from, to)) > 0) {
		if _, err := g.log.corruptions.inspect(s, examination{from: from}); err != nil {
			return err
		}
	}
	c, _ := s.corruptionAt(from)
	return c.Err
}

// describe returns what a Walker needs to verify the batches of a segment, up to a size and an end offset.
func (g *Gaps) describe(s *segment, f vfs.File, size int64, end kafka.Offset) batchscan.Segment {
	file := batchscan.Segment{File: f, Path: s.log.Name(), Size: size, End: end, Dense: true, SparseEnd: g.SparseEnd()}
	if s.base < kafka.Offset(g.end.Load()) && s.offsets.Sum() != index.NoSum { // Without legal gaps, a wrong base offset contradicts a neighbor.
		file.Misplaced = (&indexCursor{segment: s, sparseEnd: file.SparseEnd}).misplaced
	}
	return file
}

// indexCursor compares batches, in ascending order, with their entries in an offset index that has a checksum.
type indexCursor struct {
	segment   *segment
	sparseEnd kafka.Offset
	entries   []index.OffsetEntry
	done      bool
}

func (c *indexCursor) misplaced(h batchscan.Header) bool {
	if h.Base > c.sparseEnd {
		return false
	}
	for len(c.entries) > 0 && c.entries[0].Position < h.Position {
		c.entries = c.entries[1:]
	}
	if len(c.entries) == 0 && !c.done {
		c.entries = c.segment.offsets.From(h.Position)
		c.done = len(c.entries) == 0
	}
	if len(c.entries) == 0 || c.entries[0].Position != h.Position {
		return false
	}
	// Apache Kafka 3.x stores the position of an append's first batch with the offset of its last one.
	for h.Last < c.entries[0].Last && h.End() < c.segment.size.Load() {
		next, readable := c.segment.headerAt(h.End())
		if !readable {
			return false
		}
		h = next
	}
	return h.Last != c.entries[0].Last && c.segment.offsets.Verify() == nil
}
