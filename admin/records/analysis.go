package records

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TopicAnalysis holds statistics about the contents of a topic.
type TopicAnalysis struct {
	Topic string `json:"topic"`
	// Offsets is the number of offsets read, out of the Total requested. The number of records may be lower.
	Offsets int64 `json:"offsets_read"`
	Total   int64 `json:"offsets"`

	Records int64 `json:"records"`
	// Tombstones counts records with a key and a null value, and Keyless counts records with a null key. Markers counts transaction markers, which are
	// not included in Records.
	Tombstones int64 `json:"tombstones"`
	Keyless    int64 `json:"keyless"`
	Markers    int64 `json:"transaction_markers"`
	// Bytes is the stored size of the batches.
	Bytes int64 `json:"bytes"`
	// First and Last are the earliest and latest timestamps, in Unix milliseconds. They are 0 if there are no records.
	First int64 `json:"first_timestamp"`
	Last  int64 `json:"last_timestamp"`

	Sizes       []SizeAnalysis        `json:"sizes"`
	Compression []CompressionAnalysis `json:"compression"`
	Keys        KeyAnalysis           `json:"keys"`
	Producers   ProducerAnalysis      `json:"producers"`
	Partitions  []PartitionAnalysis   `json:"partitions"`
}

// SizeAnalysis is a distribution of sizes in bytes, or of record counts if Of is "records_in_batch". Median and P99 overestimate by at most 13%.
type SizeAnalysis struct {
	Of      string `json:"of"`
	Average int64  `json:"average"`
	Median  int64  `json:"median"`
	P99     int64  `json:"p99"`
	Largest int64  `json:"largest"`
}

// CompressionAnalysis holds the statistics for one codec. Inflated is the uncompressed size of its batches.
type CompressionAnalysis struct {
	Codec    string `json:"codec"`
	Batches  int64  `json:"batches"`
	Bytes    int64  `json:"bytes"`
	Inflated int64  `json:"inflated_bytes"`
}

// KeyAnalysis holds statistics about record keys. Unless Exact is set, Distinct is an estimate with an error of about 2%.
type KeyAnalysis struct {
	Distinct int64      `json:"distinct"`
	Exact    bool       `json:"exact"`
	Heaviest []HeavyKey `json:"heaviest"`
}

// HeavyKey is a frequent key. Its record count is between AtLeast and Records. Keys are truncated to 128 bytes.
type HeavyKey struct {
	Key       *string `json:"key,omitempty"`
	KeyBase64 []byte  `json:"key_base64,omitempty"`
	Records   int64   `json:"records"`
	AtLeast   int64   `json:"at_least"`
}

// ProducerAnalysis holds statistics about producers. Distinct counts producer IDs: only idempotent and transactional producers have one, and each new
// producer gets a new ID.
type ProducerAnalysis struct {
	Distinct             int64 `json:"distinct"`
	BatchesWithoutID     int64 `json:"batches_without_id"`
	TransactionalBatches int64 `json:"transactional_batches"`
}

// PartitionAnalysis holds the statistics for the range that was read from one partition.
type PartitionAnalysis struct {
	Partition int32 `json:"partition"`
	Start     int64 `json:"start"`
	End       int64 `json:"end"`
	Records   int64 `json:"records"`
	Bytes     int64 `json:"bytes"`
	First     int64 `json:"first_timestamp"`
	Last      int64 `json:"last_timestamp"`
}

// analysis accumulates statistics from batches.
type analysis struct {
	TopicAnalysis
	record, key, value, batch, inBatch sizes
	codecs                             [batch.Zstd + 1]CompressionAnalysis
	keys                               distinct
	heavy                              topKeys
	producers                          distinct
	inflated                           []byte
}

// maxInflatedBytes is the maximum uncompressed size of a batch, in bytes.
const maxInflatedBytes = 1 << 28

// add counts a batch of partition p and its records with offsets in [from, to).
func (a *analysis) add(p *PartitionAnalysis, v batch.View, from, to int64) (err error) {
	if v.Control() {
		a.Markers++
		a.addBatch(p, v, 0)
		return nil
	}
	if a.inflated, err = v.AppendInflated(a.inflated[:0], maxInflatedBytes); err != nil {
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

// reportedKeys is the number of frequent keys to report.
const reportedKeys = 10

// result returns the statistics collected so far.
func (a *analysis) result(partitions []PartitionAnalysis) *TopicAnalysis {
	t := a.TopicAnalysis
	t.Partitions = partitions
	t.Sizes = []SizeAnalysis{sizeAnalysisOf("record", &a.record), sizeAnalysisOf("key", &a.key), sizeAnalysisOf("value", &a.value),
		sizeAnalysisOf("batch", &a.batch), sizeAnalysisOf("records_in_batch", &a.inBatch)}
	t.Compression = []CompressionAnalysis{}
	for codec, c := range a.codecs {
		if c.Codec = batch.Codec(codec).String(); c.Batches > 0 {
			t.Compression = append(t.Compression, c)
		}
	}
	slices.SortStableFunc(t.Compression, func(a, b CompressionAnalysis) int { return cmp.Compare(b.Bytes, a.Bytes) })
	t.Keys.Distinct, t.Keys.Exact = a.keys.count()
	t.Keys.Heaviest = []HeavyKey{}
	for _, k := range a.heavy.top(reportedKeys) {
		h := HeavyKey{Records: k.records, AtLeast: k.records - k.over}
		h.Key, h.KeyBase64 = textOrBytes(k.key)
		t.Keys.Heaviest = append(t.Keys.Heaviest, h)
	}
	t.Producers.Distinct, _ = a.producers.count()
	return &t
}

func sizeAnalysisOf(of string, s *sizes) SizeAnalysis {
	return SizeAnalysis{Of: of, Average: s.sum / max(s.n, 1), Median: s.below(0.5), P99: s.below(0.99), Largest: s.largest}
}
