// Package compaction decides which records survive log compaction. In a first pass over a log, a KeyReader fills an OffsetMap with the last offset
// of each key. In a second pass, a Filter rewrites each batch without its obsolete records. The package does no I/O: storage.Log.Compact reads the
// batches and replaces the segments.
package compaction

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

const (
	// maxClockLagMs is the largest uncertainty of the time with which a delete horizon is set. A horizon is permanent, so a later cleaning sets it otherwise.
	maxClockLagMs = 600_000
	// maxRetentionMs keeps a delete.retention.ms that means "forever" from overflowing into a horizon in the past.
	maxRetentionMs = 1 << 62
)

// Positions of the header fields that change when a batch is rewritten.
const (
	lengthAt        = 8
	crcAt           = 17
	attributesAt    = 21
	baseTimestampAt = 27
	maxTimestampAt  = 35
	countAt         = 57
)

// Filter decides which records survive compaction (Cleaner.cleanInto and MemoryRecords.filterTo in Apache Kafka 4.3). It must receive the batches of
// one log in order.
type Filter struct {
	Offsets           *OffsetMap
	Transactions      *Transactions
	NowMs             int64
	ClockLagMs        int64 // how far NowMs may be behind
	DeleteRetentionMs int64
	// End is the end offset of the cleaning round. The batch that ends there is retained, even if it is empty, so that the last offset is not lost.
	End kafka.Offset
	// Active contains the producers in the log's producer state. The last batch of each is retained to preserve the producer's sequence number.
	Active map[kafka.ProducerID]producer.Entry
	// PurgeLimit is the offset below which expired tombstones and markers may be removed. Append raises PurgedEnd above each one that it removes.
	PurgeLimit, PurgedEnd kafka.Offset
	// Reference, if set, replaces Offsets. A record with a value then survives only if the reference has it.
	Reference Reference

	inflater
	records, packed []byte         // reused across batches
	referenced      []kafka.Offset // the offsets that Reference has in the current batch
}

// Reference returns another log's version of a batch, which has the same offsets but may have fewer records. It returns nil if that log has none of them.
type Reference func(batch.View) (batch.View, error)

// consult finds the records of v that the reference has.
func (f *Filter) consult(v batch.View) error {
	f.referenced = f.referenced[:0]
	theirs, err := f.Reference(v)
	if theirs == nil || err != nil {
		return err
	}
	it, err := f.walk(theirs)
	if err != nil {
		return err
	}
	for it.Next() {
		f.referenced = append(f.referenced, it.Offset())
	}
	return it.Err()
}

// Append appends the surviving part of a batch to dst.
func (f *Filter) Append(dst []byte, v batch.View) ([]byte, error) {
	if err := v.CheckCRC(); err != nil {
		return dst, err
	}
	if v.Barrier() && !v.Filler() && !planted.Is(planted.CompactProducerBarrier) { // A replica that is built from this log must forget the same producers.
		return append(dst, v...), nil
	}
	discardable, err := f.Transactions.Read(v)
	if err != nil {
		return dst, err
	}
	horizon, has := v.DeleteHorizon()
	discard := discardable && (!v.Control() || has && f.purge(v.LastOffset(), horizon))
	keepEmpty := f.isLastOfProducer(v) || v.EndOffset() == f.End
	if discard && !keepEmpty {
		return dst, nil
	}
	k := survivors{horizon: horizon, hasHorizon: has}
	if !discard {
		if err := f.choose(v, &k); err != nil {
			return dst, err
		}
	}
	switch {
	case k.count == 0 && keepEmpty:
		return appendEmpty(dst, v), nil
	case k.count == 0:
		return dst, nil
	}
	// Set the delete horizon the first time the cleaner sees a tombstone, or the marker of a transaction that has no records left.
	if !has && (k.tombstones || discardable && v.Control()) && f.ClockLagMs <= maxClockLagMs {
		k.horizon, k.hasHorizon, k.moved = f.NowMs+f.ClockLagMs+min(f.DeleteRetentionMs, maxRetentionMs), true, true
	}
	if k.count == v.Count() && !k.moved {
		return append(dst, v...), nil
	}
	return f.rewrite(dst, v, &k)
}

// isLastOfProducer reports whether v is the last batch of an active producer. If the producer state has no data batch for the producer, its marker
// counts as the last batch.
func (f *Filter) isLastOfProducer(v batch.View) bool {
	e, ok := f.Active[v.ProducerID()]
	if !ok {
		return false
	}
	if last, has := e.Last(); has {
		return v.LastOffset() == last.LastOffset
	}
	return v.Control() && v.ProducerEpoch() == e.Epoch
}

// survivors describes the records of a batch that survive compaction.
type survivors struct {
	count      int32
	tombstones bool
	maxMs      int64
	horizon    int64
	hasHorizon bool
	moved      bool // the base timestamp has changed
	indexes    []int32
}

// inflater holds a decompression buffer that is reused across batches.
type inflater struct{ inflated []byte }

// walk returns an iterator over the records of v, decompressing them if necessary.
func (f *inflater) walk(v batch.View) (batch.RecordIter, error) {
	if v.Codec() == batch.None {
		return v.Records(), nil
	}
	var err error
	if f.inflated, err = v.AppendInflated(f.inflated[:0], batch.MaxInflated); err != nil {
		return batch.RecordIter{}, err
	}
	return v.RecordsIn(f.inflated), nil
}

// choose selects the surviving records of v and stores the result in k.
func (f *Filter) choose(v batch.View, k *survivors) error {
	if f.Reference != nil && !v.Control() && v.Count() > 0 {
		if err := f.consult(v); err != nil {
			return err
		}
	}
	it, err := f.walk(v)
	if err != nil {
		return err
	}
	k.maxMs = -1
	for i := int32(0); it.Next(); i++ {
		r := it.Record()
		if !f.keep(v, r, it.Offset(), k) {
			continue
		}
		k.indexes = append(k.indexes, i)
		k.count++
		k.maxMs = max(k.maxMs, v.BaseTimestamp()+r.TimestampDelta)
		k.tombstones = k.tombstones || r.Value == nil && !v.Control()
	}
	return it.Err()
}

// keep reports whether a record survives. It does if it lies beyond the offset map, or if it is the last record of its key and not an expired
// tombstone. A record without a key cannot be compacted and is dropped.
func (f *Filter) keep(v batch.View, r batch.Record, at kafka.Offset, k *survivors) bool {
	if f.Reference != nil {
		_, referenced := slices.BinarySearch(f.referenced, at)
		return referenced || v.Control() || r.Value == nil
	}
	if v.Control() || at > f.Offsets.Latest {
		return true
	}
	if r.Key == nil || at < f.Offsets.get(r.Key) {
		return false
	}
	return r.Value != nil || !k.hasHorizon || !f.purge(at, k.horizon)
}

// purge reports whether a tombstone or a marker with the given delete horizon is removed, and records that.
func (f *Filter) purge(at kafka.Offset, horizon int64) bool {
	if f.NowMs < horizon || at >= f.PurgeLimit {
		return false
	}
	f.PurgedEnd = max(f.PurgedEnd, at+1)
	return true
}

// rewrite appends a batch that contains the surviving records. It preserves the offsets, sequence numbers, epochs and codec of v.
func (f *Filter) rewrite(dst []byte, v batch.View, k *survivors) ([]byte, error) {
	it, err := f.walk(v)
	if err != nil {
		return dst, err
	}
	base := v.BaseTimestamp()
	if k.moved {
		base = k.horizon
	}
	f.records = f.records[:0]
	for i, next := int32(0), 0; next < len(k.indexes) && it.Next(); i++ {
		if i == k.indexes[next] {
			f.records = f.appendRecord(f.records, it.Record(), v.BaseTimestamp()-base)
			next++
		}
	}
	if err := it.Err(); err != nil {
		return dst, err
	}
	from := len(dst)
	dst = append(dst, v[:batch.HeaderSize]...)
	if v.Codec() == batch.None {
		dst = append(dst, f.records...)
	} else {
		dst = v.Codec().Default().AppendCompressed(dst, f.records)
	}
	b := dst[from:]
	if k.hasHorizon {
		b[attributesAt+1] |= batch.AttrDeleteHorizon
	}
	binary.BigEndian.PutUint64(b[baseTimestampAt:], uint64(base))
	if !v.LogAppendTime() {
		binary.BigEndian.PutUint64(b[maxTimestampAt:], uint64(k.maxMs))
	}
	binary.BigEndian.PutUint32(b[countAt:], uint32(k.count))
	seal(b)
	return dst, nil
}

// appendRecord encodes a record, adding shift to its timestamp delta.
func (f *Filter) appendRecord(dst []byte, r batch.Record, shift int64) []byte {
	b := f.packed[:0]
	b = append(b, 0) // attributes, unused
	b = binary.AppendVarint(b, r.TimestampDelta+shift)
	b = binary.AppendVarint(b, int64(r.OffsetDelta))
	b = appendNullable(b, r.Key)
	b = appendNullable(b, r.Value)
	b = binary.AppendVarint(b, int64(r.HeaderCount))
	for key, value := range r.Headers() {
		b = appendNullable(b, key)
		b = appendNullable(b, value)
	}
	f.packed = b
	dst = binary.AppendVarint(dst, int64(len(b)))
	return append(dst, b...)
}

func appendNullable(dst, x []byte) []byte {
	if x == nil {
		return binary.AppendVarint(dst, -1)
	}
	dst = binary.AppendVarint(dst, int64(len(x)))
	return append(dst, x...)
}

// appendEmpty appends v without its records. Like Apache Kafka (DefaultRecordBatch.writeEmptyHeader), it clears the codec and the base timestamp.
func appendEmpty(dst []byte, v batch.View) []byte {
	from := len(dst)
	dst = append(dst, v[:batch.HeaderSize]...)
	b := dst[from:]
	const codecBits = 0x07
	b[attributesAt+1] &^= codecBits | batch.AttrDeleteHorizon
	binary.BigEndian.PutUint64(b[baseTimestampAt:], ^uint64(0))
	binary.BigEndian.PutUint32(b[countAt:], 0)
	seal(b)
	return dst
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// seal sets the length and the checksum of a batch.
func seal(b []byte) {
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-batch.LogOverhead))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attributesAt:], castagnoli))
}
