package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// errDeleted means that retention has deleted the requested offset since the comparison began.
var errDeleted = errors.New("the offset is out of range")

// errNoBatch means that a compacted log has no batch from the requested offset on, although it ends later. Redpanda's compaction has this effect.
var errNoBatch = errors.New("the leader returned no records")

// partitionLog is one side of a partition.
type partitionLog interface {
	// fetch returns the batches from an offset on. The last batch may be incomplete. If committed is set, it ends at the last stable offset, and also
	// returns the aborted transactions among the batches.
	fetch(ctx context.Context, offset kafka.Offset, committed bool) ([]byte, []mirror.Transaction, error)
	offset(context.Context, bound) (kafka.Offset, error)
}

// bound is an offset that delimits a log.
type bound uint8

const (
	logStart bound = iota
	lastStable
	highWatermark
)

// cursor reads one side of a partition in offset order. It holds one fetch response and one decompressed batch.
type cursor struct {
	// side is "source" or "destination".
	side string
	log  partitionLog
	cleanup
	// If committed is set, aborted holds the first offsets of the response's aborted transactions whose markers have not been read, in ascending order.
	committed bool
	aborted   map[kafka.ProducerID][]kafka.Offset

	batch batch.View
	rest  []byte
	// records is valid if opened is set. It is at a record that has not been compared yet if pending is set.
	records         batch.RecordIter
	inflated        []byte
	opened, pending bool
}

// rewound returns a cursor for the same side that has read nothing.
func (c *cursor) rewound() cursor { return cursor{side: c.side, log: c.log, cleanup: c.cleanup} }

func (c *cursor) offset(ctx context.Context, b bound) (kafka.Offset, error) {
	offset, err := c.log.offset(ctx, b)
	if err != nil {
		return 0, fmt.Errorf("list the offsets of the %s: %w", c.side, err)
	}
	return offset, nil
}

// fetch replaces the response. An empty batch at end stands for offsets without a batch, so that the other side's records count as missing.
func (c *cursor) fetch(ctx context.Context, offset, end kafka.Offset) error {
	records, aborted, err := c.log.fetch(ctx, offset, c.committed)
	if errors.Is(err, errNoBatch) && c.compacted {
		records, err = batch.AppendEmpty(nil, end, end+1, kafka.NoEpoch), nil
	}
	c.rest, c.aborted = records, make(map[kafka.ProducerID][]kafka.Offset, len(aborted))
	for _, t := range aborted {
		c.aborted[t.ProducerID] = append(c.aborted[t.ProducerID], t.FirstOffset)
	}
	for _, firsts := range c.aborted {
		slices.Sort(firsts)
	}
	return err
}

// scan calls visit for each batch from an offset up to end, until visit returns false. It skips the batches that retention deletes in the meantime.
func (c *cursor) scan(ctx context.Context, offset, end kafka.Offset, visit func() (bool, error)) error {
	for c.batch, c.rest = nil, nil; offset < end; {
		err := c.seek(ctx, offset, end)
		if errors.Is(err, errDeleted) {
			if start, _ := c.offset(ctx, logStart); start > offset { // Otherwise retention is not known to be the cause.
				offset = start
				continue
			}
		}
		if err != nil || c.batch.BaseOffset() >= end {
			return err
		}
		if more, err := visit(); err != nil || !more {
			return err
		}
		offset = c.batch.EndOffset()
	}
	return nil
}

// seek advances to the first batch that ends after offset. end is where the caller stops reading.
func (c *cursor) seek(ctx context.Context, offset, end kafka.Offset) error {
	for fetched := false; c.batch == nil || c.batch.EndOffset() <= offset; {
		next, rest, err := batch.Next(c.rest)
		switch {
		case err == nil:
			if err = next.CheckCRC(); err == nil {
				c.batch, c.rest, c.opened = next, rest, false
				continue
			}
		case len(c.rest) > 0 && !errors.Is(err, batch.ErrShort):
		case fetched:
			err = errors.New("the leader returned no complete batch")
		default:
			fetched = true
			err = c.fetch(ctx, offset, end)
		}
		if err != nil {
			return fmt.Errorf("read the %s at offset %d: %w", c.side, offset, err)
		}
	}
	return nil
}

// open prepares the iteration over the records of the current batch.
func (c *cursor) open() (err error) {
	if c.opened {
		return nil
	}
	if c.inflated, err = c.batch.AppendInflated(c.inflated[:0], batch.DefaultInflateLimit); err != nil {
		return fmt.Errorf("decompress the %s's batch at offset %d: %w", c.side, c.batch.BaseOffset(), err)
	}
	c.records, c.opened, c.pending = c.batch.RecordsIn(c.inflated), true, false
	return nil
}

// peek returns the offset of the batch's first record at or after from, or the largest offset if there is none.
func (c *cursor) peek(from kafka.Offset) kafka.Offset {
	for !c.pending || c.records.Offset() < from {
		if c.pending = c.records.Next(); !c.pending {
			return math.MaxInt64
		}
	}
	return c.records.Offset()
}

func (c *cursor) timestamp() int64 {
	if c.batch.LogAppendTime() {
		return c.batch.MaxTimestamp()
	}
	return c.batch.BaseTimestamp() + c.records.Record().TimestampDelta
}

// comparison compares the two sides of one partition.
type comparison struct {
	source, destination cursor
	// next is the first offset that has not been compared.
	next   kafka.Offset
	result *Partition
	// keys collects the keys whose latest values may differ.
	keys keySet
	// inTransaction holds the producers that have written a record on both sides since their last marker. markerMissing is set if only one side has the
	// marker of such a producer.
	inTransaction map[kafka.ProducerID]bool
	markerMissing bool
	// doubtsTransactions makes the keys of all transactional records candidates, because the sides may disagree about their outcome.
	doubtsTransactions bool
	// promoted and truncated mean that the destination has its own records beyond the compared offsets, which remain or are about to be removed.
	promoted, truncated bool
	now                 func() time.Time
}

// run compares the offsets from next up to end. advance receives the number of bytes that were read from the destination.
func (c *comparison) run(ctx context.Context, end kafka.Offset, advance func(bytes int)) error {
	for c.next < end {
		if err := errors.Join(c.source.seek(ctx, c.next, end), c.destination.seek(ctx, c.next, end)); err != nil {
			return err
		}
		a, b := c.source.batch, c.destination.batch
		until := min(a.EndOffset(), b.EndOffset(), end)
		// The checksum covers everything but the base offset and the leader epoch, which differs by design.
		same := a.BaseOffset() == b.BaseOffset() && a.CRC() == b.CRC() && a.Size() == b.Size() && a.BaseOffset() >= c.next && a.EndOffset() <= end
		if same && len(c.keys.latest) == 0 && !c.doubtsTransactions {
			c.identical(a, int64(a.Count()))
		} else if err := c.compareRecords(until); err != nil {
			return err
		}
		if c.next = until; until == b.EndOffset() {
			advance(b.Size())
		}
	}
	return nil
}

// compareRecords compares the records of the current batches from next up to until. Compaction rewrites a batch, and with it the checksum.
func (c *comparison) compareRecords(until kafka.Offset) error {
	source, destination := &c.source, &c.destination
	if err := errors.Join(source.open(), destination.open()); err != nil {
		return err
	}
	for from := c.next; ; from++ {
		inSource, inDestination := source.peek(from), destination.peek(from)
		if err := errors.Join(source.records.Err(), destination.records.Err()); err != nil {
			return fmt.Errorf("read the records at offset %d: %w", from, err)
		}
		switch from = min(inSource, inDestination); {
		case from >= until:
			return nil
		case inSource < inDestination:
			c.missing(from, destination, source)
		case inDestination < inSource:
			c.missing(from, source, destination)
		default:
			if what := differingField(source, destination); what != "" {
				c.result.differs(from, 1, "the records have different "+what)
			} else {
				c.identical(source.batch, 1)
				c.sharedKey(source.batch, source.records.Record().Key)
			}
		}
	}
}

// identical counts records of a batch that both sides have.
func (c *comparison) identical(v batch.View, count int64) {
	switch {
	case count == 0:
	case v.Control():
		delete(c.inTransaction, v.ProducerID())
	default:
		if c.result.Identical += count; v.Transactional() {
			c.inTransaction[v.ProducerID()] = true
		}
	}
}

// sharedKey handles the key of a record that both sides have. Outside a transaction, the record replaces whatever preceded it.
func (c *comparison) sharedKey(v batch.View, key []byte) {
	if !v.Transactional() {
		c.keys.remove(key)
	} else if c.doubtsTransactions && !v.Control() {
		c.keys.add(key)
	}
}

// missing counts the current record of other, which one side does not have.
func (c *comparison) missing(offset kafka.Offset, in, other *cursor) {
	if !c.source.compacted || !in.compacted {
		c.result.differs(offset, 1, "the "+in.side+" does not have the record")
		return
	}
	if c.result.Compacted++; other.batch.Control() {
		c.markerMissing = c.markerMissing || c.inTransaction[other.batch.ProducerID()]
	} else {
		c.keys.add(other.records.Record().Key)
	}
}

// differingField names what differs between the current records of two cursors, or returns an empty string.
func differingField(a, b *cursor) string {
	switch x, y := a.records.Record(), b.records.Record(); {
	case a.batch.Control() != b.batch.Control():
		return "types: one is a transaction marker"
	case !sameBytes(x.Key, y.Key):
		return "keys"
	case !sameBytes(x.Value, y.Value):
		return "values"
	case a.timestamp() != b.timestamp():
		return "timestamps"
	case !sameHeaders(x, y):
		return "headers"
	case a.batch.ProducerID() != b.batch.ProducerID() || a.batch.ProducerEpoch() != b.batch.ProducerEpoch() || a.batch.Transactional() != b.batch.Transactional():
		return "producers"
	}
	return ""
}

// sameBytes distinguishes null from empty, because a null value is a tombstone.
func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

func sameHeaders(a, b batch.Record) bool {
	if a.HeaderCount != b.HeaderCount || a.HeaderCount == 0 {
		return a.HeaderCount == b.HeaderCount
	}
	next, stop := iter.Pull2(b.Headers())
	defer stop()
	for key, value := range a.Headers() {
		if otherKey, otherValue, _ := next(); !bytes.Equal(key, otherKey) || !sameBytes(value, otherValue) {
			return false
		}
	}
	return true
}
