package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// errDeleted means that retention has deleted the requested offset since the comparison began.
var errDeleted = errors.New("the offset is out of range")

// fetchFunc returns the batches of one partition from an offset on. The last batch may be incomplete.
type fetchFunc func(ctx context.Context, offset kafka.Offset) ([]byte, error)

// cursor reads one side of a partition in offset order. It holds one fetch response and one decompressed batch.
type cursor struct {
	// side is "source" or "destination".
	side  string
	fetch fetchFunc
	// compacted is true if this side may have removed records that the other side has.
	compacted bool

	batch batch.View
	rest  []byte
	// records is valid if opened is set. It is at a record that has not been compared yet if pending is set.
	records         batch.RecordIter
	inflated        []byte
	opened, pending bool
}

// seek advances to the first batch that ends after offset.
func (c *cursor) seek(ctx context.Context, offset kafka.Offset) error {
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
			c.rest, err = c.fetch(ctx, offset)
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
}

// run compares the offsets from next up to end. advance receives the number of bytes that were read from the destination.
func (c *comparison) run(ctx context.Context, end kafka.Offset, advance func(bytes int)) error {
	for c.next < end {
		if err := errors.Join(c.source.seek(ctx, c.next), c.destination.seek(ctx, c.next)); err != nil {
			return err
		}
		a, b := c.source.batch, c.destination.batch
		until := min(a.EndOffset(), b.EndOffset(), end)
		// The checksum covers everything but the base offset and the leader epoch, which differs by design.
		if a.BaseOffset() == b.BaseOffset() && a.CRC() == b.CRC() && a.Size() == b.Size() && a.BaseOffset() >= c.next && a.EndOffset() <= end {
			if !a.Control() {
				c.result.Identical += int64(a.Count())
			}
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
			c.missing(from, destination)
		case inDestination < inSource:
			c.missing(from, source)
		default:
			if what := differingField(source, destination); what != "" {
				c.result.differs(from, 1, "the records have different "+what)
			} else if !source.batch.Control() {
				c.result.Identical++
			}
		}
	}
}

// missing counts a record that one side does not have.
func (c *comparison) missing(offset kafka.Offset, in *cursor) {
	if in.compacted {
		c.result.Compacted++
	} else {
		c.result.differs(offset, 1, "the "+in.side+" does not have the record")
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
