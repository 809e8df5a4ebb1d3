// Package batch reads and builds Kafka record batches of format v2 (magic 2, DefaultRecordBatch in Apache Kafka).
//
// All records that are stored or sent are a sequence of such batches: the metadata log, its snapshots, partition logs, and the record fields of
// Produce and Fetch. This is a leaf package. It reads bytes that the caller owns, without copying them, and treats them as untrusted. Its only state
// is the pools of codec tables.
//
// The header is 61 bytes, big endian:
//
//	 0 baseOffset            int64
//	 8 batchLength           int32   bytes after this field
//	12 partitionLeaderEpoch  int32
//	16 magic                 int8    2
//	17 crc                   uint32  CRC-32C from byte 21 to the end
//	21 attributes            int16
//	23 lastOffsetDelta       int32
//	27 baseTimestamp         int64   ms since the Unix epoch
//	35 maxTimestamp          int64
//	43 producerId            int64   -1 if unused, as are the next two fields
//	51 producerEpoch         int16
//	53 baseSequence          int32
//	57 recordsCount          int32
//	61 records
//
// The CRC does not cover baseOffset and partitionLeaderEpoch, so a leader can set them without recomputing the checksum (Restamp).
package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"math"

	"kvorum/internal/kafka"
)

// Size constants, in bytes.
const (
	// HeaderSize is the size of the batch header, which is also the size of an empty batch.
	HeaderSize = 61
	// LogOverhead is the size of the baseOffset and batchLength fields, which batchLength does not count.
	LogOverhead = 12
	// MaxMetadataSize is the maximum size of a metadata log batch (KafkaRaftClient.MAX_BATCH_SIZE_BYTES). Brokers reject larger batches.
	MaxMetadataSize = 8 << 20
)

// Byte offsets of the header fields.
const (
	offBaseOffset    = 0
	offLength        = 8
	offEpoch         = 12
	offMagic         = 16
	offCRC           = 17
	offAttributes    = 21
	offLastDelta     = 23
	offBaseTimestamp = 27
	offMaxTimestamp  = 35
	offProducerID    = 43
	offProducerEpoch = 51
	offBaseSequence  = 53
	offCount         = 57
)

const magicV2 = 2

// Bits of the attributes field.
const (
	attrCompression   = 0x07
	attrLogAppendTime = 0x08
	attrTransactional = 0x10
	attrControl       = 0x20
)

var (
	// ErrShort means that the data ends in the middle of a batch, as after a torn write or at the end of a fetch response.
	ErrShort = errors.New("batch is truncated")
	// ErrCorrupt means that a batch is malformed or its checksum does not match.
	ErrCorrupt = errors.New("batch is corrupt")
	// ErrMagic means that a batch has a format other than v2, which this package does not read.
	ErrMagic = errors.New("batch format is not v2")
	// ErrCompressed is returned by Records for a compressed batch. Decompress the batch with AppendInflated and iterate with RecordsIn instead.
	ErrCompressed = errors.New("batch is compressed")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// View is the bytes of exactly one batch. It does not own them and is valid only while they are unchanged. Only Next and All create a View. They
// validate its header, so the accessors cannot fail, but they do not verify its CRC.
type View []byte

// Next returns the first batch in data and the remaining bytes. It reads only the header, and fails with ErrShort, ErrMagic or ErrCorrupt. It never
// reads past the end of data, regardless of the declared length.
func Next(data []byte) (v View, rest []byte, err error) {
	if len(data) < LogOverhead {
		return nil, data, fmt.Errorf("%w: got %d bytes, but the header needs %d", ErrShort, len(data), HeaderSize)
	}
	base := int64(binary.BigEndian.Uint64(data[offBaseOffset:]))
	length := int64(int32(binary.BigEndian.Uint32(data[offLength:])))
	if len(data) > offMagic && data[offMagic] < magicV2 {
		return nil, data, fmt.Errorf("%w: magic %d at offset %d", ErrMagic, data[offMagic], base)
	}
	if length < HeaderSize-LogOverhead {
		return nil, data, fmt.Errorf("%w: declared length %d at offset %d is less than the minimum batch length", ErrCorrupt, length, base)
	}
	if int64(len(data)) < LogOverhead+length {
		return nil, data, fmt.Errorf("%w: %d of %d bytes at offset %d", ErrShort, len(data), LogOverhead+length, base)
	}
	end := int(LogOverhead + length)
	v = View(data[:end:end])
	if err := v.validateHeader(); err != nil {
		return nil, data, err
	}
	return v, data[end:], nil
}

// All iterates over a sequence of batches. If it reaches bytes that are not a valid batch, it yields the error and stops. It takes at most
// len(data)/HeaderSize steps.
func All(data []byte) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		for len(data) > 0 {
			v, rest, err := Next(data)
			if !yield(v, err) || err != nil {
				return
			}
			data = rest
		}
	}
}

// AllValidated is like All for batches that the caller has built or validated. It panics at an invalid one.
func AllValidated(data []byte) iter.Seq[View] {
	return func(yield func(View) bool) {
		for v, err := range All(data) {
			if err != nil {
				panic("batch: " + err.Error())
			}
			if !yield(v) {
				return
			}
		}
	}
}

func (v View) validateHeader() error {
	if v[offMagic] != magicV2 {
		return fmt.Errorf("%w: magic %d at offset %d", ErrMagic, int8(v[offMagic]), v.BaseOffset())
	}
	base, delta := v.BaseOffset(), v.lastOffsetDelta()
	if base < 0 || delta < 0 || int64(base) > math.MaxInt64-1-int64(delta) {
		return fmt.Errorf("%w: base offset %d with last offset delta %d", ErrCorrupt, base, delta)
	}
	// A compacted batch may have fewer records than offsets, but never more. The count is not checked against the batch size here, because the records
	// may be compressed.
	if count := v.Count(); count < 0 || int64(count) > int64(delta)+1 {
		return fmt.Errorf("%w: %d records for a range of %d offsets at offset %d", ErrCorrupt, count, int64(delta)+1, base)
	}
	return nil
}

func (v View) i32(at int) int32 { return int32(binary.BigEndian.Uint32(v[at:])) }
func (v View) i64(at int) int64 { return int64(binary.BigEndian.Uint64(v[at:])) }
func (v View) i16(at int) int16 { return int16(binary.BigEndian.Uint16(v[at:])) }

// Size returns the total size of the batch in bytes.
func (v View) Size() int { return len(v) }

// BaseOffset returns the offset of the first record.
func (v View) BaseOffset() kafka.Offset { return kafka.Offset(v.i64(offBaseOffset)) }

func (v View) lastOffsetDelta() int32 { return v.i32(offLastDelta) }

// LastOffset returns the offset of the last record (inclusive).
func (v View) LastOffset() kafka.Offset {
	return v.BaseOffset() + kafka.Offset(v.lastOffsetDelta())
}

// EndOffset returns the offset after the last record (exclusive).
func (v View) EndOffset() kafka.Offset { return v.LastOffset() + 1 }

// Epoch returns the epoch of the leader that appended the batch.
func (v View) Epoch() kafka.LeaderEpoch { return kafka.LeaderEpoch(v.i32(offEpoch)) }

// Attributes returns the raw attributes field.
func (v View) Attributes() int16 { return v.i16(offAttributes) }

// Compression returns the ID of the batch's compression codec.
func (v View) Compression() int8 { return int8(v.Attributes() & attrCompression) }

// AttrDeleteHorizon is the bit of the attributes that makes the base timestamp a delete horizon.
const AttrDeleteHorizon = 0x40

// DeleteHorizon returns the time from which compaction may remove the batch's tombstones or marker (KIP-534), and whether the batch has such a time.
func (v View) DeleteHorizon() (int64, bool) {
	return v.BaseTimestamp(), v.Attributes()&AttrDeleteHorizon != 0
}

// Control reports whether the batch holds control records.
func (v View) Control() bool { return v.Attributes()&attrControl != 0 }

// Transactional reports whether the batch is part of a producer's transaction.
func (v View) Transactional() bool { return v.Attributes()&attrTransactional != 0 }

// LogAppendTime reports whether MaxTimestamp is the broker's append time.
func (v View) LogAppendTime() bool { return v.Attributes()&attrLogAppendTime != 0 }

// BaseTimestamp returns the timestamp, in milliseconds, to which the records' timestamp deltas are added.
func (v View) BaseTimestamp() int64 { return v.i64(offBaseTimestamp) }

// MaxTimestamp returns the largest record timestamp, in milliseconds.
func (v View) MaxTimestamp() int64 { return v.i64(offMaxTimestamp) }

// ProducerID returns the idempotent producer's ID, or -1.
func (v View) ProducerID() kafka.ProducerID { return kafka.ProducerID(v.i64(offProducerID)) }

// ProducerEpoch returns the idempotent producer's epoch, or -1.
func (v View) ProducerEpoch() int16 { return v.i16(offProducerEpoch) }

// BaseSequence returns the producer's sequence number for the first record, or -1.
func (v View) BaseSequence() int32 { return v.i32(offBaseSequence) }

// Count returns the declared number of records.
func (v View) Count() int32 { return v.i32(offCount) }

// CRC returns the stored checksum.
func (v View) CRC() uint32 { return binary.BigEndian.Uint32(v[offCRC:]) }

// CheckCRC verifies the stored checksum and returns ErrCorrupt on a mismatch. The checksum covers everything except baseOffset, batchLength,
// partitionLeaderEpoch and magic.
func (v View) CheckCRC() error { return v.compareCRC(crc32.Checksum(v[offAttributes:], castagnoli)) }

func (v View) compareCRC(sum uint32) error {
	if sum != v.CRC() {
		return fmt.Errorf("%w: checksum of the batch at offset %d is %08x, but the stored checksum is %08x",
			ErrCorrupt, v.BaseOffset(), sum, v.CRC())
	}
	return nil
}
