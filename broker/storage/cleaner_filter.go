package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// horizonBit is bit 6 of the batch attributes. If it is set, the base timestamp is the delete horizon, which is the time from which the batch's
// tombstones or transaction marker may be removed (KIP-534). Record timestamps remain relative to the base timestamp.
const horizonBit = 0x40

// Positions of the header fields that change when a batch is rewritten.
const (
	lengthAt        = 8
	attributesAt    = 21
	baseTimestampAt = 27
	maxTimestampAt  = 35
	countAt         = 57
)

// deleteHorizon returns the delete horizon of a batch, and whether the batch has one.
func deleteHorizon(v batch.View) (int64, bool) {
	return v.BaseTimestamp(), v.Attributes()&horizonBit != 0
}

// filter decides which records survive compaction (Cleaner.cleanInto and MemoryRecords.filterTo in Apache Kafka 4.3). It must receive the batches of
// one log in order.
type filter struct {
	offsets           *offsetMap
	transactions      *cleanedTransactions
	nowMs             int64
	deleteRetentionMs int64
	// end is the end offset of the cleaning round. The batch that ends there is retained, even if it is empty, so that the last offset is not lost.
	end kafka.Offset
	// active contains the producers in the log's producer state. The last batch of each is retained to preserve the producer's sequence number.
	active map[kafka.ProducerID]producer.Entry

	inflated, records, packed []byte // reused across batches
}

// add appends the surviving part of a batch to dst.
func (f *filter) add(dst []byte, v batch.View) ([]byte, error) {
	if err := v.CheckCRC(); err != nil {
		return dst, err
	}
	discardable, err := f.transactions.read(v)
	if err != nil {
		return dst, err
	}
	horizon, has := deleteHorizon(v)
	discard := discardable && (!v.Control() || has && horizon <= f.nowMs)
	keepEmpty := f.isLastOfProducer(v) || v.EndOffset() == f.end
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
	if !has && (k.tombstones || discardable && v.Control()) {
		k.horizon, k.hasHorizon, k.moved = f.nowMs+f.deleteRetentionMs, true, true
	}
	if k.count == v.Count() && !k.moved {
		return append(dst, v...), nil
	}
	return f.rewrite(dst, v, &k)
}

// isLastOfProducer reports whether v is the last batch of an active producer. If the producer state has no data batch for the producer, its marker
// counts as the last batch.
func (f *filter) isLastOfProducer(v batch.View) bool {
	e, ok := f.active[v.ProducerID()]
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

// walk returns an iterator over the records of v, decompressing them if necessary.
func (f *filter) walk(v batch.View) (batch.RecordIter, error) {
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
func (f *filter) choose(v batch.View, k *survivors) error {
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
func (f *filter) keep(v batch.View, r batch.Record, at kafka.Offset, k *survivors) bool {
	if v.Control() || at > f.offsets.latest {
		return true
	}
	if r.Key == nil || at < f.offsets.get(r.Key) {
		return false
	}
	return r.Value != nil || !k.hasHorizon || f.nowMs < k.horizon
}

// rewrite appends a batch that contains the surviving records. It preserves the offsets, sequence numbers, epochs and codec of v.
func (f *filter) rewrite(dst []byte, v batch.View, k *survivors) ([]byte, error) {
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
		b[attributesAt+1] |= horizonBit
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
func (f *filter) appendRecord(dst []byte, r batch.Record, shift int64) []byte {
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
	b[attributesAt+1] &^= codecBits | horizonBit
	binary.BigEndian.PutUint64(b[baseTimestampAt:], ^uint64(0))
	binary.BigEndian.PutUint32(b[countAt:], 0)
	seal(b)
	return dst
}

// seal sets the length and the checksum of a batch.
func seal(b []byte) {
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-batch.LogOverhead))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[crcFrom:], castagnoli))
}

// cleanedTransactions tracks transactions as the cleaner reads a log (Cleaner.CleanedTransactionMetadata). It determines whether a batch belongs to
// an aborted transaction, and whether a marker's transaction still has records.
type cleanedTransactions struct {
	pending   []AbortedTransaction // not reached yet, sorted by first offset
	aborted   map[kafka.ProducerID]*abortedTransaction
	committed map[kafka.ProducerID]bool
	// ended is called at the marker of each aborted transaction that still has batches in the log. It may be nil.
	ended func(AbortedTransaction) error
}

type abortedTransaction struct {
	AbortedTransaction
	seen bool // at least one of its batches was read
}

func newCleanedTransactions(ended func(AbortedTransaction) error) *cleanedTransactions {
	return &cleanedTransactions{aborted: map[kafka.ProducerID]*abortedTransaction{}, committed: map[kafka.ProducerID]bool{}, ended: ended}
}

// expect registers the aborted transactions of the upcoming batches.
func (c *cleanedTransactions) expect(list []AbortedTransaction) {
	for _, a := range list {
		i := len(c.pending)
		for i > 0 && c.pending[i-1].First > a.First {
			i--
		}
		c.pending = append(c.pending, AbortedTransaction{})
		copy(c.pending[i+1:], c.pending[i:])
		c.pending[i] = a
	}
}

// read processes the next batch and reports whether the entire batch may be discarded. That applies to the records of an aborted transaction, and to
// a marker whose transaction has no records left.
func (c *cleanedTransactions) read(v batch.View) (discardable bool, err error) {
	for len(c.pending) > 0 && c.pending[0].First <= v.LastOffset() {
		a := c.pending[0]
		c.pending = c.pending[1:]
		if c.aborted[a.Producer] == nil {
			c.aborted[a.Producer] = &abortedTransaction{AbortedTransaction: a}
		}
	}
	if v.Control() {
		return c.readMarker(v)
	}
	if !v.Transactional() {
		return false, nil
	}
	if a := c.aborted[v.ProducerID()]; a != nil {
		a.seen = true
		return true, nil
	}
	c.committed[v.ProducerID()] = true
	return false, nil
}

func (c *cleanedTransactions) readMarker(v batch.View) (bool, error) {
	if v.Count() == 0 {
		return true, nil // emptied by an earlier round
	}
	m, ok, err := v.EndTxn()
	if err != nil || !ok {
		return false, err
	}
	id := v.ProducerID()
	if m.Commit {
		had := c.committed[id]
		delete(c.committed, id)
		return !had, nil
	}
	a := c.aborted[id]
	delete(c.aborted, id)
	if a == nil || !a.seen {
		return true, nil
	}
	if c.ended != nil {
		if err := c.ended(a.AbortedTransaction); err != nil {
			return false, fmt.Errorf("index the aborted transaction of producer %d at offset %d: %w", id, a.First, err)
		}
	}
	return false, nil
}
