package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/admin/schemas"
)

// TopicAnalysis holds statistics about the contents of a topic. See [records.TopicAnalysis].
type TopicAnalysis = records.TopicAnalysis

// SizeAnalysis is a distribution of sizes in bytes, or of record counts if Of is "records_in_batch". See [records.SizeAnalysis].
type SizeAnalysis = records.SizeAnalysis

// CompressionAnalysis holds the statistics for one codec. See [records.CompressionAnalysis].
type CompressionAnalysis = records.CompressionAnalysis

// KeyAnalysis holds statistics about record keys. See [records.KeyAnalysis].
type KeyAnalysis = records.KeyAnalysis

// HeavyKey is a frequent key. See [records.HeavyKey].
type HeavyKey = records.HeavyKey

// ProducerAnalysis holds statistics about producers. See [records.ProducerAnalysis].
type ProducerAnalysis = records.ProducerAnalysis

// PartitionAnalysis holds the statistics for the range that was read from one partition. See [records.PartitionAnalysis].
type PartitionAnalysis = records.PartitionAnalysis

// Analyze holds the options for Cluster.Analyze. See [records.Analyze].
type Analyze = records.Analyze

// Analyze reads a topic and returns statistics about its records. See [records.AnalyzeTopic].
func (c *Cluster) Analyze(ctx context.Context, o *Analyze) (*TopicAnalysis, error) {
	return records.AnalyzeTopic(ctx, c, o)
}

// Consume holds the options for Cluster.Consume. See [records.Consume].
type Consume = records.Consume

// Consume calls each for every record, in order within a partition. See [records.Read].
func (c *Cluster) Consume(ctx context.Context, o *Consume, each func(*kgo.FetchPartition, *kgo.Record) error, polled func() error) error {
	return records.Read(ctx, c, o, each, polled)
}

// Damaged is the error for a range of corrupt records. See [records.Damaged].
type Damaged = records.Damaged

// Positions tracks a consumer's position in each partition in order to detect corrupt records, which franz-go would retry forever. See
// [records.Positions].
type Positions = records.Positions

// Pause backs off briefly if fetches contains errors and no records. See [records.Pause].
func Pause(ctx context.Context, fetches kgo.Fetches) { records.Pause(ctx, fetches) }

// ConsumeProgress is the progress of a Consume call. See [records.ConsumeProgress].
type ConsumeProgress = records.ConsumeProgress

// Stall describes a partition that a Consume call keeps retrying. See [records.Stall].
type Stall = records.Stall

// Produce holds the options for Cluster.Produce. See [records.Produce].
type Produce = records.Produce

// Produce writes the records that next returns, until next returns io.EOF or ctx ends. See [records.Write].
func (c *Cluster) Produce(ctx context.Context, p *Produce, next func() (*kgo.Record, error), written func(*kgo.Record) error) error {
	return records.Write(ctx, c, p, next, written)
}

// WouldProduce is a dry run of Produce. See [records.CheckWrite].
func (c *Cluster) WouldProduce(ctx context.Context, p *Produce, next func() (*kgo.Record, error), each func(*kgo.Record) error) error {
	return records.CheckWrite(ctx, c, p, next, each)
}

// Write produces one record with the key, value and headers of r, and returns the record as it was written. See [records.WriteOne].
func (c *Cluster) Write(ctx context.Context, p *Produce, r *Record) (written Record, err error) {
	return records.WriteOne(ctx, c, p, r)
}

// Record is the JSON representation of a record. See [records.Record].
type Record = records.Record

// RecordHeader is a header of a Record. See [records.Header].
type RecordHeader = records.Header

// RecordOf converts r to a Record. See [records.FromClient].
func RecordOf(r *kgo.Record) Record { return records.FromClient(r) }

// Records calls each for the records that o selects, until each returns false. See [records.Browse].
func (c *Cluster) Records(ctx context.Context, o *Consume, each func(Record) (more bool)) error {
	return records.Browse(ctx, c, o, each)
}

// RecordFilter selects the records that match all of its terms. See [records.Filter].
type RecordFilter = records.Filter

// ParseRecordFilter parses terms of the form PART=TEXT (equals), PART*=TEXT (contains) and PART~REGEXP (matches). See [records.ParseFilter].
func ParseRecordFilter(terms []string) (RecordFilter, error) { return records.ParseFilter(terms) }

// SchemaNotes returns the outcome of Consume.Decode for a record's key and value. See [records.SchemaNotes].
func SchemaNotes(r *kgo.Record) (key, value schemas.Note) { return records.SchemaNotes(r) }

// Encoding serializes JSON keys and values with schemas, for records that are passed to Produce. See [records.Encoding].
type Encoding = records.Encoding

// ErrNoRegistry is returned if encoding needs a schema registry and none is configured. See [records.ErrNoRegistry].
var ErrNoRegistry = records.ErrNoRegistry

// Encoding returns an Encoding that uses the registry in Access.Schemas. See [records.ResolveEncoding].
func (c *Cluster) Encoding(key, value *schemas.Choice, dryRun bool) (*Encoding, error) {
	return records.ResolveEncoding(c, key, value, dryRun)
}

// UnfitError is the error for a key or value that does not match its schema. See [records.UnfitError].
type UnfitError = records.UnfitError

// Encoded is a serialized key or value. See [records.Encoded].
type Encoded = records.Encoded

// Encode serializes one key or value for a topic. See [records.Encode].
func (c *Cluster) Encode(ctx context.Context, topic string, key bool, text, schema, message string) (e Encoded, err error) {
	return records.Encode(ctx, c, topic, key, text, schema, message)
}

// Trimmed describes the deletion of records from the start of one partition. See [records.Trimmed].
type Trimmed = records.Trimmed

// PlanTrim returns the effect of deleting a topic's records before a position. See [records.PlanTrim].
func (c *Cluster) PlanTrim(ctx context.Context, topic string, partitions []int32, before OffsetAt) ([]Trimmed, error) {
	return records.PlanTrim(ctx, c, topic, partitions, before)
}

// Trim deletes the records in a plan and updates NewStart from the brokers' responses. See [records.Trim].
func (c *Cluster) Trim(ctx context.Context, plan []Trimmed) error {
	return records.Trim(ctx, c, plan)
}

// OffsetAt is a position in a partition: absolute, relative to either end, or by timestamp. See [offsets.Position].
type OffsetAt = offsets.Position

// StartOfPartition and EndOfPartition are the two ends of a partition.
var (
	StartOfPartition = offsets.StartOfPartition
	EndOfPartition   = offsets.EndOfPartition
)

// ParseOffsetAt parses start, end, N, +N (after the start), -N (before the end) or @TIMESTAMP. See [offsets.ParsePosition].
func ParseOffsetAt(text string, now time.Time) (OffsetAt, error) {
	return offsets.ParsePosition(text, now)
}

// Span is a range of offsets. See [offsets.Span].
type Span = offsets.Span

// ParseSpan parses one position, as ParseOffsetAt does, or a range A:B of two positions. See [offsets.ParseSpan].
func ParseSpan(text string, now time.Time) (Span, error) { return offsets.ParseSpan(text, now) }
