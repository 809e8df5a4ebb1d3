package core

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
	"kvorum/protocol/tagged"
)

// RecordType is the type of a record in __remote_log_metadata. kvorum must not add types, because one record of an unknown type stops Apache Kafka's reader.
type RecordType uint32

// The record types that Apache Kafka's brokers write.
const (
	// SegmentAdded describes a new segment in state CopyStarted (RemoteLogSegmentMetadataRecord).
	SegmentAdded RecordType = 0
	// SegmentUpdated changes the state of a segment (RemoteLogSegmentMetadataUpdateRecord). It carries only ID, Broker, EventMs, Custom and State.
	SegmentUpdated RecordType = 1
)

const (
	frameVersion     = 1
	recordVersion    = 0
	tagTxnIndexEmpty = 0
	// epochEntryBytes is the smallest encoding of one leader epoch: the epoch, the offset and an empty tag section.
	epochEntryBytes = 4 + 8 + 1
)

// ErrUnsupportedRecord means that a record has a type or a version that this release cannot apply. The catalog may be incomplete without that record.
var ErrUnsupportedRecord = errors.New("unsupported remote log metadata record")

var errMalformed = errors.New("corrupt remote log metadata record: its length does not match its fields")

// Record is the value of one record in __remote_log_metadata.
type Record struct {
	Type      RecordType
	Partition Partition
	Segment   Segment
}

// Append appends the record in Apache Kafka's encoding.
func (r Record) Append(b []byte) []byte {
	s := &r.Segment
	b = append(kbin.AppendUvarint(append(b, frameVersion), uint32(r.Type)), recordVersion)
	b = kbin.AppendCompactString(b, r.Partition.Topic)
	b = kbin.AppendUuid(b, r.Partition.TopicID)
	b = append(kbin.AppendInt32(b, int32(r.Partition.Partition)), 0)
	b = append(kbin.AppendUuid(b, s.ID), 0)
	if r.Type == SegmentUpdated {
		b = kbin.AppendInt64(kbin.AppendInt32(b, int32(s.Broker)), s.EventMs)
		return append(kbin.AppendCompactNullableBytes(b, s.Custom), byte(s.State), 0)
	}
	return s.appendFields(b)
}

// appendFields appends the fields that follow the segment ID in a SegmentAdded record.
func (s *Segment) appendFields(b []byte) []byte {
	b = kbin.AppendInt64(kbin.AppendInt64(b, int64(s.Start)), int64(s.Last))
	b = kbin.AppendInt32(b, int32(s.Broker))
	b = kbin.AppendInt64(kbin.AppendInt64(b, s.MaxTimestampMs), s.EventMs)
	b = kbin.AppendCompactArrayLen(b, len(s.Epochs))
	for _, e := range s.Epochs {
		b = append(kbin.AppendInt64(kbin.AppendInt32(b, int32(e.Epoch)), int64(e.Start)), 0)
	}
	b = append(kbin.AppendCompactNullableBytes(kbin.AppendInt32(b, s.Size), s.Custom), byte(s.State))
	count := len(b)
	b = append(b, 0)
	if s.TxnIndexEmpty {
		b[count]++
		b = tagged.Append(b, tagTxnIndexEmpty, []byte{1})
	}
	if s.Condemned {
		b[count]++
		b = tagged.Append(b, owntag.Condemned, nil)
	}
	if s.Arrival != 0 {
		b[count]++
		b = tagged.Append(b, owntag.SegmentArrival, kbin.AppendUint32(nil, uint32(s.Arrival)))
	}
	return b
}

// DecodeRecord decodes and validates a record value. The result does not refer to value. Any principal with Write permission on the topic can supply the
// value, so time and memory are proportional to its length.
func DecodeRecord(value []byte) (Record, error) {
	in := &kbin.Reader{Src: value}
	frame, recordType, version := in.Uvarint(), RecordType(in.Uvarint()), in.Uvarint()
	if !in.Ok() {
		return Record{}, errMalformed
	}
	if frame != frameVersion || recordType > SegmentUpdated || version != recordVersion {
		return Record{}, fmt.Errorf("%w: frame version %d, type %d, version %d", ErrUnsupportedRecord, frame, recordType, version)
	}
	r := Record{Type: recordType}
	s := &r.Segment
	r.Partition.Topic, r.Partition.TopicID, r.Partition.Partition = in.CompactString(), in.Uuid(), kafka.PartitionID(in.Int32())
	tagged.Skip(in)
	s.ID = in.Uuid()
	tagged.Skip(in)
	s.readFields(in, r.Type)
	if !in.Ok() || len(in.Src) > 0 {
		return Record{}, errMalformed
	}
	if err := r.validate(); err != nil {
		return Record{}, fmt.Errorf("invalid remote log metadata record for segment %s: %w", s.ID, err)
	}
	return r, nil
}

// readFields reads the fields that follow the segment ID in a record of the given type.
func (s *Segment) readFields(in *kbin.Reader, t RecordType) {
	if t == SegmentAdded {
		s.Start, s.Last = kafka.Offset(in.Int64()), kafka.Offset(in.Int64())
		s.Broker, s.MaxTimestampMs, s.EventMs = kafka.BrokerID(in.Int32()), in.Int64(), in.Int64()
		s.Epochs, s.Size = readEpochs(in), in.Int32()
	} else {
		s.Broker, s.EventMs = kafka.BrokerID(in.Int32()), in.Int64()
	}
	s.Custom, s.State = slices.Clone(in.CompactNullableBytes()), State(in.Int8())
	tagged.Read(in, func(tag uint32, value *kbin.Reader) {
		if tag == tagTxnIndexEmpty && t == SegmentAdded && len(value.Src) == 1 {
			s.TxnIndexEmpty = value.Bool()
		}
		if tag == owntag.SegmentArrival && t == SegmentAdded && len(value.Src) == 4 {
			s.Arrival = Arrival(value.Uint32())
		}
		s.Condemned = s.Condemned || tag == owntag.Condemned
	})
}

// readEpochs returns the epochs in ascending order. Apache Kafka's reader also sorts them.
func readEpochs(in *kbin.Reader) []kafka.EpochStart {
	n := int(in.CompactArrayLen())
	epochs := make([]kafka.EpochStart, 0, max(0, min(n, len(in.Src)/epochEntryBytes)))
	for ; n > 0 && in.Ok(); n-- {
		epochs = append(epochs, kafka.EpochStart{Epoch: kafka.LeaderEpoch(in.Int32()), Start: kafka.Offset(in.Int64())})
		tagged.Skip(in)
	}
	slices.SortFunc(epochs, func(a, b kafka.EpochStart) int { return int(a.Epoch) - int(b.Epoch) })
	return epochs
}

// validate checks what the catalog's fold and lookups rely on.
func (r Record) validate() error {
	s := &r.Segment
	switch {
	case s.State < CopyStarted || s.State > DeleteFinished || (s.State == CopyStarted) != (r.Type == SegmentAdded):
		return fmt.Errorf("a record of type %d cannot have state %d", r.Type, s.State)
	case r.Type == SegmentUpdated:
		return nil
	}
	return s.validate()
}

// validate checks the offsets and leader epochs of a segment.
func (s *Segment) validate() error {
	switch {
	case s.Start < 0 || s.Last < s.Start || s.Last == math.MaxInt64 || s.Size < 0:
		return fmt.Errorf("offsets %d to %d with %d bytes are not a valid segment", s.Start, s.Last, s.Size)
	case len(s.Epochs) == 0 || s.Epochs[0].Epoch < 0 || s.Epochs[0].Start < 0:
		return errors.New("the segment has no valid leader epoch")
	}
	for i, e := range s.Epochs[1:] {
		if before := s.Epochs[i]; e.Epoch == before.Epoch || e.Start < before.Start {
			return fmt.Errorf("leader epoch %d at offset %d cannot follow epoch %d at offset %d", e.Epoch, e.Start, before.Epoch, before.Start)
		}
	}
	return nil
}

// MetadataPartition returns the partition of __remote_log_metadata that holds the records of p, given that topic's partition count
// (RemoteLogMetadataTopicPartitioner in Apache Kafka).
func (p Partition) MetadataPartition(count int32) kafka.PartitionID {
	longHash := func(b []byte) uint32 { return binary.BigEndian.Uint32(b) ^ binary.BigEndian.Uint32(b[4:]) }
	h := ((31+longHash(p.TopicID[8:]))*31+longHash(p.TopicID[:8]))*31 + uint32(p.Partition)
	return kafka.PartitionID(int32(murmur2([4]byte(binary.BigEndian.AppendUint32(nil, h)))&math.MaxInt32) % count)
}

// murmur2 is Apache Kafka's partitioning hash for an input of four bytes.
func murmur2(b [4]byte) uint32 {
	const seed, m = 0x9747b28c, 0x5bd1e995
	k := binary.LittleEndian.Uint32(b[:]) * m
	k = (k ^ k>>24) * m
	h := uint32(seed ^ len(b))
	h = h*m ^ k
	h = (h ^ h>>13) * m
	return h ^ h>>15
}
