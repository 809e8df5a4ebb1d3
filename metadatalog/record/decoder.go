package record

import (
	"hash/crc32"

	"kvorum/internal/kafka"
)

// Decoder decodes a long sequence of records, such as a snapshot, with few allocations. Many partitions have the same broker and directory lists, and
// the Decoder shares one copy of each. The zero value is ready to use. It is not safe for concurrent use.
type Decoder struct {
	reader    reader
	partition PartitionRecord
	lists     lists
}

// Decode is like the package-level Decode, but the record is valid only until the next call. The slices and strings that it references may be
// retained, but must not be modified, because other records share them.
func (d *Decoder) Decode(value []byte) (Message, error) {
	d.reader = reader{b: value, lists: &d.lists}
	return decode(&d.reader, func(k APIKey) Record {
		if k == KeyPartition {
			d.partition = PartitionRecord{}
			return &d.partition
		}
		return newRecord(k)
	})
}

// listSlots bounds the number of cached lists, one per hash slot. Twelve brokers have 1,320 possible lists of three replicas.
const listSlots = 1024

// lists caches decoded broker and directory arrays, keyed by their encoding.
type lists [listSlots]struct {
	bytes string
	list  any // []kafka.BrokerID or []kafka.UUID
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// internArray reads an array of n elements of size bytes each, or returns an equal cached array. r must have enough bytes. The result is a []T.
func internArray[T kafka.BrokerID | kafka.UUID](r *reader, n, size int, element func(*reader) T) any {
	bytes := r.b[:n*size]
	slot := &r.lists[crc32.Checksum(bytes, castagnoli)%listSlots]
	if _, ok := slot.list.([]T); ok && slot.bytes == string(bytes) {
		r.take(len(bytes))
		return slot.list
	}
	slot.bytes, slot.list = string(bytes), elements(r, n, element)
	return slot.list
}
