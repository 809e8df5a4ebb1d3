package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/offsets"
	"kvorum/admin/internal/records"
	"kvorum/admin/schemas"
)

// TopicAnalysis holds statistics about the contents of a topic. See [records.TopicAnalysis].
type TopicAnalysis = records.TopicAnalysis

// SizeAnalysis is a distribution of sizes in bytes, or of record counts if Of is "records_in_batch". Median and P99 overestimate by at most 13%.
// See [records.SizeAnalysis].
type SizeAnalysis = records.SizeAnalysis

// CompressionAnalysis holds the statistics for one codec. Inflated is the uncompressed size of its batches. See [records.CompressionAnalysis].
type CompressionAnalysis = records.CompressionAnalysis

// KeyAnalysis holds statistics about record keys. Unless Exact is set, Distinct is an estimate with an error of about 2%. See [records.KeyAnalysis].
type KeyAnalysis = records.KeyAnalysis

// HeavyKey is a frequent key. Its record count is between AtLeast and Records. Keys are truncated to 128 bytes. See [records.HeavyKey].
type HeavyKey = records.HeavyKey

// ProducerAnalysis holds statistics about producers. Distinct counts producer IDs: only idempotent and transactional producers have one, and each new
// producer gets a new ID. See [records.ProducerAnalysis].
type ProducerAnalysis = records.ProducerAnalysis

// PartitionAnalysis holds the statistics for the range that was read from one partition. See [records.PartitionAnalysis].
type PartitionAnalysis = records.PartitionAnalysis

// Analyze holds the options for Cluster.Analyze. See [records.Analyze].
type Analyze = records.Analyze

// Analyze reads a topic and returns statistics about its records. If ctx ends, Analyze returns a partial result and no error. It reads the partitions
// round-robin, so that a partial result samples all of them.
func (c *Cluster) Analyze(ctx context.Context, o *Analyze) (*TopicAnalysis, error) {
	return records.AnalyzeTopic(ctx, c.conn, o)
}

// Consume holds the options for Cluster.Consume.
//
// Consuming uses franz-go, because one franz-go client follows many partitions, patterns and leaders, and exposes the fields that a record format can
// print (leader epoch, producer, attributes). kafka-go's Reader reads one partition and exposes none of them. See [records.Consume].
type Consume = records.Consume

// Consume calls each for every record, in order within a partition. It returns when all requested records have been read, when each returns an error,
// or when ctx ends, which is not an error. It calls polled after the records of each poll, and commits those records only if polled succeeds.
func (c *Cluster) Consume(ctx context.Context, o *Consume, each func(*kgo.FetchPartition, *kgo.Record) error, polled func() error) error {
	return records.Read(ctx, c.conn, o, each, polled)
}

// Damaged is the error for a range of corrupt records. See [records.Damaged].
type Damaged = records.Damaged

// Positions tracks a consumer's position in each partition in order to detect corrupt records, which franz-go would retry forever. The consumer's
// client must use kgo.KeepRetryableFetchErrors. See [records.Positions].
type Positions = records.Positions

// Pause backs off briefly if fetches contains errors and no records.
func Pause(ctx context.Context, fetches kgo.Fetches) { records.Pause(ctx, fetches) }

// ConsumeProgress is the progress of a Consume call. See [records.ConsumeProgress].
type ConsumeProgress = records.ConsumeProgress

// Stall describes a partition that a Consume call keeps retrying. See [records.Stall].
type Stall = records.Stall

// Produce holds the options for Cluster.Produce.
//
// Producing uses franz-go because it is idempotent. A retry by kafka-go's Writer can write a batch twice. See [records.Produce].
type Produce = records.Produce

// Produce writes the records that next returns, until next returns io.EOF or ctx ends. It calls written for each acknowledged record, with its
// partition, offset and timestamp set, in order within a partition. Produce stops at the first error. Records that were not passed to written may or
// may not be in the log.
func (c *Cluster) Produce(ctx context.Context, p *Produce, next func() (*kgo.Record, error), written func(*kgo.Record) error) error {
	return records.Write(ctx, c.conn, p, next, written)
}

// WouldProduce is a dry run of Produce. It validates the options, the topics and the record sizes, calls each for every record, and writes nothing.
func (c *Cluster) WouldProduce(ctx context.Context, p *Produce, next func() (*kgo.Record, error), each func(*kgo.Record) error) error {
	return records.CheckWrite(ctx, c.conn, p, next, each)
}

// Write produces one record with the key, value and headers of r, and returns the record as it was written.
func (c *Cluster) Write(ctx context.Context, p *Produce, r *Record) (written Record, err error) {
	return records.WriteOne(ctx, c.conn, p, r)
}

// Record is the JSON representation of a record. A key or value that is not valid UTF-8 is stored in the corresponding Base64 field instead. A null
// key or value leaves both fields nil. See [records.Record].
type Record = records.Record

// RecordHeader is a header of a Record. See [records.Header].
type RecordHeader = records.Header

// RecordOf converts r to a Record.
func RecordOf(r *kgo.Record) Record { return records.FromClient(r) }

// Records calls each for the records that o selects, until each returns false.
func (c *Cluster) Records(ctx context.Context, o *Consume, each func(Record) (more bool)) error {
	return records.Browse(ctx, c.conn, o, each)
}

// RecordFilter selects the records that match all of its terms. The zero value matches every record. See [records.Filter].
type RecordFilter = records.Filter

// ParseRecordFilter parses terms of the form PART=TEXT (equals), PART*=TEXT (contains) and PART~REGEXP (matches). The operators != and !~ negate the
// comparison. PART is key, value, header.NAME, or a JSON path such as value.customer.id or value.items.0.
func ParseRecordFilter(terms []string) (RecordFilter, error) { return records.ParseFilter(terms) }

// SchemaNotes returns the outcome of Consume.Decode for a record's key and value.
func SchemaNotes(r *kgo.Record) (key, value schemas.Note) { return records.SchemaNotes(r) }

// Encoding serializes JSON keys and values with schemas, for records that are passed to Produce. See [records.Encoding].
type Encoding = records.Encoding

// ErrNoRegistry is returned if encoding needs a schema registry and none is configured.
var ErrNoRegistry = records.ErrNoRegistry

// Encoding returns an Encoding that uses the registry in Access.Schemas. The result is not safe for concurrent use.
func (c *Cluster) Encoding(key, value *schemas.Choice, dryRun bool) (*Encoding, error) {
	return records.ResolveEncoding(c.conn, key, value, dryRun)
}

// UnfitError is the error for a key or value that does not match its schema. See [records.UnfitError].
type UnfitError = records.UnfitError

// Encoded is a serialized key or value. See [records.Encoded].
type Encoded = records.Encoded

// Encode serializes one key or value for a topic. schema has the format of schemas.ParseChoice but must not name a file. message selects the message
// of a Protobuf schema. If schema is empty, the text is returned unchanged.
func (c *Cluster) Encode(ctx context.Context, topic string, key bool, text, schema, message string) (e Encoded, err error) {
	return records.Encode(ctx, c.conn, topic, key, text, schema, message)
}

// Trimmed describes the deletion of records from the start of one partition. See [records.Trimmed].
type Trimmed = records.Trimmed

// PlanTrim returns the effect of deleting a topic's records before a position. A nil partitions means all partitions.
func (c *Cluster) PlanTrim(ctx context.Context, topic string, partitions []int32, before OffsetAt) ([]Trimmed, error) {
	return records.PlanTrim(ctx, c.conn, topic, partitions, before)
}

// Trim deletes the records in a plan and updates NewStart from the brokers' responses. If only some partitions fail, the error is Failures, keyed by
// TOPIC-PARTITION.
func (c *Cluster) Trim(ctx context.Context, plan []Trimmed) error {
	return records.Trim(ctx, c.conn, plan)
}

// OffsetAt is a position in a partition: absolute, relative to either end, or by timestamp. See [offsets.Position].
type OffsetAt = offsets.Position

// StartOfPartition and EndOfPartition are the two ends of a partition.
var (
	StartOfPartition = offsets.StartOfPartition
	EndOfPartition   = offsets.EndOfPartition
)

// ParseOffsetAt parses start, end, N, +N (after the start), -N (before the end) or @TIMESTAMP. A timestamp is Unix milliseconds, a date, an RFC 3339
// time, or -DURATION before now.
func ParseOffsetAt(text string, now time.Time) (OffsetAt, error) {
	return offsets.ParsePosition(text, now)
}

// Span is a range of offsets. The end is exclusive. See [offsets.Span].
type Span = offsets.Span

// ParseSpan parses one position, as ParseOffsetAt does, or a range A:B of two positions. The form :B starts at the beginning of the partition. Colons
// within a timestamp need no escaping.
func ParseSpan(text string, now time.Time) (Span, error) { return offsets.ParseSpan(text, now) }
