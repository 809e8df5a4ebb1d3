package admin

import (
	"cmp"
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"kvorum/internal/kafka"
	"kvorum/internal/sorting"
	"kvorum/protocol/batch"
)

// TopicAnalysis is what is in a topic.
type TopicAnalysis struct {
	Topic string `json:"topic"`
	// Offsets are those that were read, of Total that were asked for. There may be fewer records.
	Offsets int64 `json:"offsets_read"`
	Total   int64 `json:"offsets"`

	Records int64 `json:"records"`
	// Tombstones have a key and no value, and Keyless no key. Markers end transactions, and are no records of anybody.
	Tombstones int64 `json:"tombstones"`
	Keyless    int64 `json:"keyless"`
	Markers    int64 `json:"transaction_markers"`
	// Bytes are those of the batches, as they are stored.
	Bytes int64 `json:"bytes"`
	// First and Last are the earliest and the latest timestamp, in milliseconds since 1970; 0 without records.
	First int64 `json:"first_timestamp"`
	Last  int64 `json:"last_timestamp"`

	Sizes       []SizeAnalysis        `json:"sizes"`
	Compression []CompressionAnalysis `json:"compression"`
	Keys        KeyAnalysis           `json:"keys"`
	Producers   ProducerAnalysis      `json:"producers"`
	Partitions  []PartitionAnalysis   `json:"partitions"`
}

// SizeAnalysis is how large things are, in bytes, or for records_in_batch how many they are. Median and P99 are at most 13 % too large.
type SizeAnalysis struct {
	Of      string `json:"of"`
	Average int64  `json:"average"`
	Median  int64  `json:"median"`
	P99     int64  `json:"p99"`
	Largest int64  `json:"largest"`
}

// CompressionAnalysis is what one codec does. Inflated are the bytes of its records without it.
type CompressionAnalysis struct {
	Codec    string `json:"codec"`
	Batches  int64  `json:"batches"`
	Bytes    int64  `json:"bytes"`
	Inflated int64  `json:"inflated_bytes"`
}

// KeyAnalysis is about the keys of records. Distinct is within some 2 % unless it is Exact.
type KeyAnalysis struct {
	Distinct int64      `json:"distinct"`
	Exact    bool       `json:"exact"`
	Heaviest []HeavyKey `json:"heaviest"`
}

// HeavyKey is a key with many records: at least AtLeast, and at most Records. Keys are cut after 128 bytes.
type HeavyKey struct {
	Key       *string `json:"key,omitempty"`
	KeyBase64 []byte  `json:"key_base64,omitempty"`
	Records   int64   `json:"records"`
	AtLeast   int64   `json:"at_least"`
}

// ProducerAnalysis is about who has written. Idempotent and transactional producers have ids, and each new one has another.
type ProducerAnalysis struct {
	Distinct             int64 `json:"distinct"`
	BatchesWithoutID     int64 `json:"batches_without_id"`
	TransactionalBatches int64 `json:"transactional_batches"`
}

// PartitionAnalysis is what was read of one partition.
type PartitionAnalysis struct {
	Partition int32 `json:"partition"`
	Start     int64 `json:"start"`
	End       int64 `json:"end"`
	Records   int64 `json:"records"`
	Bytes     int64 `json:"bytes"`
	First     int64 `json:"first_timestamp"`
	Last      int64 `json:"last_timestamp"`
}

// analysis adds batches up.
type analysis struct {
	TopicAnalysis
	record, key, value, batch, inBatch sizes
	codecs                             [batch.Zstd + 1]CompressionAnalysis
	keys                               distinct
	heavy                              heaviest
	producers                          distinct
	inflated                           []byte
}

// mostInflated bounds what one batch may have without its compression, in bytes.
const mostInflated = 1 << 28

// add counts a batch of a partition, of which records from an offset on and before another one are wanted.
func (a *analysis) add(p *PartitionAnalysis, v batch.View, from, to int64) (err error) {
	if v.Control() {
		a.Markers++
		a.addBatch(p, v, 0)
		return nil
	}
	if a.inflated, err = v.AppendInflated(a.inflated[:0], mostInflated); err != nil {
		return err
	}
	a.addBatch(p, v, int64(len(a.inflated)))
	records := v.RecordsIn(a.inflated)
	for records.Next() {
		if offset := int64(records.Offset()); offset >= from && offset < to {
			r := records.Record()
			timestamp := v.BaseTimestamp() + r.TimestampDelta
			if v.LogAppendTime() {
				timestamp = v.MaxTimestamp()
			}
			a.addRecord(p, &r, timestamp)
		}
	}
	return records.Err()
}

func (a *analysis) addBatch(p *PartitionAnalysis, v batch.View, inflated int64) {
	size := int64(v.Size())
	a.Bytes += size
	p.Bytes += size
	if v.Control() {
		return
	}
	a.batch.add(size)
	a.inBatch.add(int64(v.Count()))
	c := &a.codecs[v.Codec()]
	c.Batches++
	c.Bytes += size
	c.Inflated += inflated + batch.HeaderSize
	if v.Transactional() {
		a.Producers.TransactionalBatches++
	}
	if id := v.ProducerID(); id < 0 {
		a.Producers.BatchesWithoutID++
	} else {
		a.producers.add(producerHash(id))
	}
}

func producerHash(id kafka.ProducerID) uint64 {
	return xxh3.Hash(binary.BigEndian.AppendUint64(nil, uint64(id)))
}

func (a *analysis) addRecord(p *PartitionAnalysis, r *batch.Record, timestamp int64) {
	if a.Records == 0 || timestamp < a.First {
		a.First = timestamp
	}
	if p.Records == 0 || timestamp < p.First {
		p.First = timestamp
	}
	a.Last, p.Last = max(a.Last, timestamp), max(p.Last, timestamp)
	a.Records++
	p.Records++
	a.key.add(int64(len(r.Key)))
	a.value.add(int64(len(r.Value)))
	a.record.add(int64(len(r.Key) + len(r.Value)))
	if r.Key == nil {
		a.Keyless++
		return
	}
	if r.Value == nil {
		a.Tombstones++
	}
	a.keys.add(a.heavy.add(r.Key))
}

// shownKeys is how many of the heaviest keys are told.
const shownKeys = 10

// result is what was counted so far.
func (a *analysis) result(partitions []PartitionAnalysis) *TopicAnalysis {
	t := a.TopicAnalysis
	t.Partitions = partitions
	t.Sizes = []SizeAnalysis{sizesAre("record", &a.record), sizesAre("key", &a.key), sizesAre("value", &a.value),
		sizesAre("batch", &a.batch), sizesAre("records_in_batch", &a.inBatch)}
	t.Compression = []CompressionAnalysis{}
	for codec, c := range a.codecs {
		if c.Codec = batch.Codec(codec).String(); c.Batches > 0 {
			t.Compression = append(t.Compression, c)
		}
	}
	sorting.Stably(t.Compression, func(a, b CompressionAnalysis) int { return cmp.Compare(b.Bytes, a.Bytes) })
	t.Keys.Distinct, t.Keys.Exact = a.keys.count()
	t.Keys.Heaviest = []HeavyKey{}
	for _, k := range a.heavy.top(shownKeys) {
		h := HeavyKey{Records: k.records, AtLeast: k.records - k.over}
		h.Key, h.KeyBase64 = textOrBytes(k.key)
		t.Keys.Heaviest = append(t.Keys.Heaviest, h)
	}
	t.Producers.Distinct, _ = a.producers.count()
	return &t
}

func sizesAre(of string, s *sizes) SizeAnalysis {
	return SizeAnalysis{Of: of, Average: s.sum / max(s.n, 1), Median: s.below(0.5), P99: s.below(0.99), Largest: s.largest}
}
