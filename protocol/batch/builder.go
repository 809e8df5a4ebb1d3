package batch

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"kvorum/internal/kafka"
)

// Header is a record header. A nil Value is encoded as null.
type Header struct {
	Key   string
	Value []byte
}

// Builder builds record batches, one at a time. It is used by coordinators, which write to their own partitions, and by tools and tests. After Reset,
// the zero value builds uncompressed batches. A Builder reuses its buffers, so it stops allocating once they have grown. It is not safe for
// concurrent use.
//
//	b := batch.NewBuilder(batch.LZ4.Default())
//	b.Add(nowMs, key, value)
//	records = b.AppendTo(records, base, epoch)
//	b.Reset()
type Builder struct {
	compression Compression
	attributes  uint16
	producerID  kafka.ProducerID
	producerEp  int16
	sequence    int32

	count              int
	base, maxTimestamp int64 // timestamps in milliseconds
	records            []byte
	body               []byte // scratch buffer for one record
}

// NewBuilder returns a Builder that uses the given compression.
func NewBuilder(c Compression) *Builder {
	if !c.Codec.Valid() {
		panic(fmt.Sprintf("batch: cannot build with invalid %s", c.Codec))
	}
	b := &Builder{compression: c}
	b.Reset()
	return b
}

// Reset clears the records and the producer. It keeps the compression.
func (b *Builder) Reset() {
	b.attributes, b.count, b.records = uint16(b.compression.Codec), 0, b.records[:0]
	b.producerID, b.producerEp, b.sequence = -1, -1, -1
}

// SetProducer assigns the batch to an idempotent producer, and to the producer's transaction if transactional is true. sequence is the sequence
// number of the first record.
func (b *Builder) SetProducer(id kafka.ProducerID, epoch int16, sequence int32, transactional bool) {
	b.producerID, b.producerEp, b.sequence = id, epoch, sequence
	b.attributes &^= attrTransactional
	if transactional {
		b.attributes |= attrTransactional
	}
}

// SetControl marks the batch as a control batch.
func (b *Builder) SetControl() { b.attributes |= attrControl }

// Count returns the number of records added since Reset.
func (b *Builder) Count() int { return b.count }

// Size returns the current uncompressed size of the batch in bytes.
func (b *Builder) Size() int { return HeaderSize + len(b.records) }

// Add adds a record. A nil key or value is encoded as null, which differs from an empty one. Add copies its arguments. The difference between
// timestamps must fit in 64 bits. Add panics if the batch exceeds 2 GiB.
func (b *Builder) Add(timestampMs int64, key, value []byte, headers ...Header) {
	if b.count == 0 {
		b.base, b.maxTimestamp = timestampMs, timestampMs
	}
	b.maxTimestamp = max(b.maxTimestamp, timestampMs)
	body := append(b.body[:0], 0) // attributes
	body = binary.AppendVarint(body, timestampMs-b.base)
	body = binary.AppendVarint(body, int64(b.count))
	body = appendBytes(body, key)
	body = appendBytes(body, value)
	body = binary.AppendVarint(body, int64(len(headers)))
	for _, h := range headers {
		body = binary.AppendVarint(body, int64(len(h.Key)))
		body = append(body, h.Key...)
		body = appendBytes(body, h.Value)
	}
	b.records = binary.AppendVarint(b.records, int64(len(body)))
	b.records = append(b.records, body...)
	b.body = body
	b.count++
	if len(b.records) > math.MaxInt32-HeaderSize {
		panic(fmt.Sprintf("batch: %d bytes exceed the maximum batch size", len(b.records)))
	}
}

// AppendTo appends a batch with the records added since Reset to dst. It panics if there are no records. It does not reset the builder.
func (b *Builder) AppendTo(dst []byte, base kafka.Offset, epoch kafka.LeaderEpoch) []byte {
	if b.count == 0 {
		panic(fmt.Sprintf("batch: no records for the batch at offset %d", base))
	}
	start := len(dst)
	dst = appendHeader(dst, base, epoch, b.attributes, b.count, b.base)
	h := dst[start:]
	binary.BigEndian.PutUint64(h[offMaxTimestamp:], uint64(b.maxTimestamp))
	binary.BigEndian.PutUint64(h[offProducerID:], uint64(b.producerID))
	binary.BigEndian.PutUint16(h[offProducerEpoch:], uint16(b.producerEp))
	binary.BigEndian.PutUint32(h[offBaseSequence:], uint32(b.sequence))
	return seal(b.compression.AppendCompressed(dst, b.records), start)
}

// appendBytes appends a nullable byte field of a record.
func appendBytes(dst, x []byte) []byte {
	if x == nil {
		return append(dst, 1) // zig-zag encoding of -1
	}
	dst = binary.AppendVarint(slices.Grow(dst, len(x)+binary.MaxVarintLen32), int64(len(x)))
	return append(dst, x...)
}
