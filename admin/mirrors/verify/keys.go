package verify

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"

	"kvorum/internal/kafka"
)

const (
	// maxKeys limits the keys of one read of a partition, which then needs about 50 MB. Further keys need further passes.
	maxKeys = 900_000
	// tailReads is how often a scan continues to the current end of a log. Compaction may have replaced a record with one that was written during the scan.
	tailReads = 5
)

// digest stands for a key of any length. With 128 bits and random seeds, collisions are negligible.
type digest [2]uint64

// latest is what the sides have committed for a key.
type latest struct {
	// value holds the offset of the latest value below the compared end, or kafka.NoOffset if the key is absent or deleted. It is indexed by atSource and
	// atDestination.
	value [2]kafka.Offset
	// replaced is true if a record beyond the compared end has the key, so that the earlier values do not matter.
	replaced bool
}

const (
	atSource = iota
	atDestination
)

// keySet holds the keys whose digests are in a range. It narrows the range to stay within its limit. The zero value holds no keys.
type keySet struct {
	seeds [2]maphash.Seed
	limit int
	// first and last are the inclusive bounds of a digest's first word.
	first, last uint64
	latest      map[digest]latest
}

func (s *keySet) digest(key []byte) digest {
	return digest{maphash.Bytes(s.seeds[0], key), maphash.Bytes(s.seeds[1], key)}
}

// add ignores a null key, because compaction removes all records without a key.
func (s *keySet) add(key []byte) {
	if key == nil || s.latest == nil {
		return
	}
	if d := s.digest(key); s.first <= d[0] && d[0] <= s.last {
		s.latest[d] = latest{}
	}
	for len(s.latest) > s.limit && s.first < s.last {
		s.last = s.first + (s.last-s.first)/2
		maps.DeleteFunc(s.latest, func(d digest, _ latest) bool { return d[0] > s.last })
	}
}

func (s *keySet) remove(key []byte) {
	if key != nil && len(s.latest) > 0 {
		delete(s.latest, s.digest(key))
	}
}

// compareUpTo compares the logs up to the end of the mirrored records. Each pass compares the records by offset, and collects up to keyLimit keys of the
// records that compaction has removed on one side. It then compares the latest values of those keys.
func (c *comparison) compareUpTo(ctx context.Context, mirrored kafka.Offset, keyLimit int, advance func(bytes int)) error {
	sourceStable, err := c.source.offset(ctx, lastStable)
	if err != nil {
		return err
	}
	sourceEnd, err := c.source.offset(ctx, highWatermark)
	if err != nil {
		return err
	}
	p := c.result
	p.EndOffset, p.Unmirrored = min(mirrored, sourceEnd), int64(max(0, sourceEnd-mirrored))
	if mirrored > sourceEnd {
		defer p.differs(sourceEnd, int64(mirrored-sourceEnd), "the source's log ends before the mirrored log")
	}
	c.keys = keySet{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, limit: keyLimit}
	for ; ; c.result = new(Partition) { // Only the first pass counts records.
		if err := c.pass(ctx, p.EndOffset, advance); err != nil {
			return err
		}
		if c.markerMissing && !c.doubtsTransactions {
			c.doubtsTransactions = true
			continue
		}
		if err := c.compareKeys(ctx, min(p.EndOffset, sourceStable), p, advance); err != nil {
			return err
		}
		if c.keys.last == math.MaxUint64 {
			break
		}
		c.keys.first = c.keys.last + 1
	}
	if c.result = p; c.promoted || c.truncated || !c.source.compacted {
		return nil
	}
	return c.compareStable(ctx, sourceStable, sourceEnd)
}

// pass compares the records by offset.
func (c *comparison) pass(ctx context.Context, end kafka.Offset, advance func(bytes int)) error {
	c.source, c.destination, c.next, c.inTransaction = c.source.rewound(), c.destination.rewound(), 0, map[kafka.ProducerID]bool{}
	c.keys.last, c.keys.latest = math.MaxUint64, map[digest]latest{}
	if err := c.skipDeleted(ctx, end); err != nil {
		return err
	}
	for c.result.StartOffset = c.next; ; {
		err := c.run(ctx, end, advance)
		if !errors.Is(err, errDeleted) {
			return err
		}
		before := c.next
		if failed := c.skipDeleted(ctx, end); failed != nil || c.next == before { // Retention is not the cause.
			return errors.Join(err, failed)
		}
	}
}

// compareStable finds a transaction that stays open at the destination, because the source has removed its marker before it was mirrored.
func (c *comparison) compareStable(ctx context.Context, sourceStable, sourceEnd kafka.Offset) error {
	end, err := c.destination.offset(ctx, highWatermark)
	if err != nil || end < sourceEnd {
		return err
	}
	stable, err := c.destination.offset(ctx, lastStable)
	if err == nil && stable < sourceStable {
		c.result.differs(stable, 1, "the transaction has ended at the source, but the destination does not have its marker")
	}
	return err
}

// compareKeys compares the latest values of the collected keys below end, and counts the differences in p.
func (c *comparison) compareKeys(ctx context.Context, end kafka.Offset, p *Partition, advance func(bytes int)) error {
	// A difference must show twice, because a key can be deleted, and its tombstone removed, while the logs are read.
	for i := 0; i < 2 && len(c.keys.latest) > 0; i++ {
		if err := c.removeEqualKeys(ctx, end, advance); err != nil {
			return err
		}
	}
	first, reason := kafka.Offset(math.MaxInt64), ""
	for _, l := range c.keys.latest {
		source, destination := l.value[atSource], l.value[atDestination]
		if max(source, destination) >= first {
			continue
		}
		switch first = max(source, destination); {
		case source == kafka.NoOffset:
			reason = "the record's key is deleted at the source, but not at the destination"
		case destination == kafka.NoOffset:
			reason = "the destination does not have the record's key"
		default:
			reason = fmt.Sprintf("the key's latest value is at offset %d at the source, and at offset %d at the destination", source, destination)
		}
	}
	if reason != "" {
		p.differs(first, int64(len(c.keys.latest)), reason)
	}
	return nil
}

// removeEqualKeys reads both logs, and retains only the keys whose latest values differ. The passes have compared the records that have the same offset.
func (c *comparison) removeEqualKeys(ctx context.Context, end kafka.Offset, advance func(bytes int)) error {
	for d := range c.keys.latest {
		c.keys.latest[d] = latest{value: [2]kafka.Offset{kafka.NoOffset, kafka.NoOffset}}
	}
	stable, err := c.destination.offset(ctx, lastStable)
	if err != nil {
		return err
	}
	end = min(end, stable)
	// The source is read last, so that it shows every mirrored record that has replaced a value at the destination.
	if err := c.keys.read(ctx, c.destination.rewound(), atDestination, end, c.promoted, advance); err != nil {
		return err
	}
	if err := c.keys.read(ctx, c.source.rewound(), atSource, end, true, advance); err != nil {
		return err
	}
	sourceStart, deleted, err := c.startOffsets(ctx)
	if c.source.deletes {
		deleted = max(deleted, sourceStart)
	}
	maps.DeleteFunc(c.keys.latest, func(_ digest, l latest) bool { // skipDeleted judges the records below a log start offset.
		return l.replaced || l.value[atSource] == l.value[atDestination] || max(l.value[atSource], l.value[atDestination]) < deleted
	})
	return err
}

// read stores the latest committed values that one side has below end. If beyond is set, it also finds the keys that later records replace.
func (s *keySet) read(ctx context.Context, c cursor, side int, end kafka.Offset, beyond bool, advance func(bytes int)) error {
	store := func(offset kafka.Offset, key []byte, tombstone bool) {
		d := s.digest(key)
		l, found := s.latest[d]
		switch {
		case !found:
			return
		case offset >= end:
			l.replaced = l.replaced || beyond
		case tombstone:
			l.value[side] = kafka.NoOffset
		default:
			l.value[side] = offset
		}
		s.latest[d] = l
	}
	c.committed = true
	from, err := c.offset(ctx, logStart)
	for i, to := 0, end; err == nil && i <= tailReads; i++ {
		err = c.scan(ctx, from, to, func() (bool, error) { advance(c.batch.Size()); return true, c.eachKey(store) })
		if from = max(from, to); err != nil || !beyond {
			break
		}
		if to, err = c.offset(ctx, lastStable); to <= from {
			break
		}
	}
	return err
}

// eachKey visits the records of the current batch that have keys, unless the response lists their transaction as aborted. It must be called for every batch.
func (c *cursor) eachKey(visit func(offset kafka.Offset, key []byte, tombstone bool)) error {
	v := c.batch
	firsts := c.aborted[v.ProducerID()]
	aborted := v.Transactional() && len(firsts) > 0 && firsts[0] <= v.LastOffset()
	if aborted && v.Control() {
		c.aborted[v.ProducerID()] = firsts[1:]
	}
	if aborted || v.Control() {
		return nil
	}
	if err := c.open(); err != nil {
		return err
	}
	for c.records.Next() {
		if r := c.records.Record(); r.Key != nil {
			visit(c.records.Offset(), r.Key, r.Value == nil)
		}
	}
	return c.records.Err()
}
