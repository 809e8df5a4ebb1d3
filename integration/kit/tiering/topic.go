package tiering

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// SegmentBytes is the segment.bytes of a Topic, and the smallest valid value.
	SegmentBytes = 1 << 20
	// RecordBytes is the size of each record value.
	RecordBytes = 16 << 10
	// SegmentRecords is the smallest number of records that do not fit into one segment.
	SegmentRecords = SegmentBytes / RecordBytes
)

// Record is an acknowledged record.
type Record struct {
	Offset, TimestampMs int64
	Aborted             bool

	serial uint64
}

// value returns the record's value, which is unique and half random. Computing it again saves the memory of large tests.
func (r Record) value() []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], r.serial)
	value := make([]byte, RecordBytes)
	_, _ = rand.NewChaCha8(seed).Read(value[:RecordBytes/2]) // Read never fails.
	return value
}

// Topic is a tiered topic with one partition, and the records that it must contain. Only the methods of Partition are safe for concurrent use.
type Topic struct {
	Partition
	// Records holds the acknowledged records in offset order.
	Records []Record
	// NextTimestampMs is the timestamp of the next record. It starts a few minutes in the past and increases by one with each record.
	NextTimestampMs int64
	// Key returns the key of a record, given a number that is unique to it. If Key is nil, records have no key.
	Key func(serial uint64) string

	serial   uint64
	producer *kgo.Client
}

// CreateTopic creates a topic that retains all records and keeps only its active segment locally, unless configs overrides that.
func (c *Client) CreateTopic(name string, configs map[string]string, replicas ...int32) *Topic {
	c.t.Helper()
	all := map[string]string{"remote.storage.enable": "true", "segment.bytes": fmt.Sprint(SegmentBytes), "local.retention.bytes": "1"}
	maps.Copy(all, configs)
	topic := &Topic{Partition: c.Create(name, all, replicas...), NextTimestampMs: time.Now().Add(-10 * time.Minute).UnixMilli()}
	topic.producer = topic.openProducer(kgo.AllowIdempotentProduceCancellation())
	return topic
}

// openProducer limits batches to three records, so that segments are almost full and have many index entries.
func (p *Topic) openProducer(options ...kgo.Opt) *kgo.Client {
	return p.NewClient(append(options, kgo.DefaultProduceTopic(p.Topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(4*RecordBytes), kgo.ProducerLinger(0))...)
}

// Produce appends n records.
func (p *Topic) Produce(n int) {
	p.t.Helper()
	if err := p.TryProduce(n); err != nil {
		p.t.Fatal(err)
	}
}

// TryProduce is like Produce, but returns an error.
func (p *Topic) TryProduce(n int) error { return p.produce(p.producer, n) }

func (p *Topic) produce(producer *kgo.Client, n int) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), Timeout)
	defer cancel()
	records, sent := make([]Record, n), make([]*kgo.Record, n)
	for i := range records {
		records[i] = Record{TimestampMs: p.NextTimestampMs, serial: p.serial}
		sent[i] = &kgo.Record{Value: records[i].value(), Timestamp: time.UnixMilli(p.NextTimestampMs)}
		if p.Key != nil {
			sent[i].Key = []byte(p.Key(p.serial))
		}
		p.NextTimestampMs++
		p.serial++
	}
	if err := producer.ProduceSync(ctx, sent...).FirstErr(); err != nil {
		return fmt.Errorf("produce to %s: %w", p.Partition, err)
	}
	for i := range records {
		records[i].Offset = sent[i].Offset
	}
	p.Records = append(p.Records, records...)
	return nil
}

// ProduceAndCompact appends records that compaction retains, then records that it removes, and then three segments of retained records. It waits until the
// leader has compacted its log, and restores the policy delete. The topic must not be tiered, and must have min.cleanable.dirty.ratio=0.
func (p *Topic) ProduceAndCompact(retained, removed int) {
	p.t.Helper()
	unique := func(serial uint64) string { return fmt.Sprint(serial) }
	p.Key = unique
	p.Produce(retained)
	p.Key = func(uint64) string { return "overwritten" }
	p.Produce(removed + 1)
	survivor := len(p.Records) - 1
	lastRemoved := p.Records[survivor-1]
	p.Records, p.Key = slices.Delete(p.Records, survivor-removed, survivor), unique
	p.Produce(3 * SegmentRecords)
	p.SetConfigs(p.Topic, map[string]string{"cleanup.policy": "compact"})
	p.AwaitOffset(lastRemoved.TimestampMs, "be compacted", func(offset int64) bool { return offset > lastRemoved.Offset })
	p.SetConfigs(p.Topic, map[string]string{"cleanup.policy": "delete"})
}

// Transaction is an open transaction on a Topic.
type Transaction struct {
	topic    *Topic
	producer *kgo.Client
	indexes  []int // of the transaction's records in Topic.Records
}

// Begin starts a transaction with its own producer, and appends n records in it.
func (p *Topic) Begin(n int) *Transaction {
	p.t.Helper()
	id := fmt.Sprintf("%s-%d", p.Topic, p.serial)
	x := &Transaction{topic: p, producer: p.openProducer(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))}
	p.Eventually("a transaction to begin", func(context.Context) error { return x.producer.BeginTransaction() })
	x.Produce(n)
	return x
}

// Produce appends n records in the transaction.
func (x *Transaction) Produce(n int) {
	p := x.topic
	p.t.Helper()
	for i := range n {
		x.indexes = append(x.indexes, len(p.Records)+i)
	}
	if err := p.produce(x.producer, n); err != nil {
		p.t.Fatal(err)
	}
}

// End commits or aborts the transaction, and waits until its marker is in the log.
func (x *Transaction) End(how kgo.TransactionEndTry) {
	p := x.topic
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), Timeout)
	defer cancel()
	before := p.Offset(Latest)
	if err := x.producer.EndTransaction(ctx, how); err != nil {
		p.t.Fatalf("end a transaction on %s: %v", p.Partition, err)
	}
	x.producer.Close()
	p.AwaitOffset(Latest, "pass the transaction marker", func(end int64) bool { return end > before })
	for _, i := range x.indexes {
		p.Records[i].Aborted = how == kgo.TryAbort
	}
}

// From returns the records at or after an offset.
func (p *Topic) From(offset int64) []Record {
	i, _ := slices.BinarySearchFunc(p.Records, offset, func(r Record, offset int64) int { return int(r.Offset - offset) })
	return p.Records[i:]
}

// AwaitTiered waits until the leader has only one local segment, and returns the local start offset.
func (p *Topic) AwaitTiered() int64 {
	p.t.Helper()
	return p.AwaitOffset(EarliestLocal, "reach the active segment", func(start int64) bool { return len(p.From(start)) < SegmentRecords })
}

// Verify reads the topic from an offset with read_committed, and checks that it gets exactly the committed records. The options are for the consumer.
func (p *Topic) Verify(from int64, options ...kgo.Opt) {
	p.t.Helper()
	want := slices.DeleteFunc(slices.Clone(p.From(from)), func(r Record) bool { return r.Aborted })
	p.Expect(p.Consumer(from, append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...), want)
}

// Consumer returns a consumer that starts at an offset, and that reports OFFSET_OUT_OF_RANGE instead of resetting its position.
func (p Partition) Consumer(from int64, options ...kgo.Opt) *kgo.Client {
	p.t.Helper()
	return p.NewClient(append(options, kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{p.Topic: {p.Index: kgo.NewOffset().At(from)}}))...)
}

// Expect checks that a consumer gets the given records next, without an error, and then closes the consumer.
func (p Partition) Expect(consumer *kgo.Client, want []Record) {
	p.t.Helper()
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(p.t.Context(), Timeout)
	defer cancel()
	for len(want) > 0 {
		fetches := consumer.PollRecords(ctx, len(want))
		if err := fetches.Err(); err != nil {
			p.t.Fatalf("read offset %d of %s: %v", want[0].Offset, p, err)
		}
		for got := range fetches.RecordsAll() {
			if got.Offset != want[0].Offset {
				p.t.Fatalf("%s: got offset %d, want %d", p, got.Offset, want[0].Offset)
			}
			if !bytes.Equal(got.Value, want[0].value()) || got.Timestamp.UnixMilli() != want[0].TimestampMs {
				p.t.Fatalf("%s: offset %d does not hold the record that was acknowledged there", p, got.Offset)
			}
			want = want[1:]
		}
	}
}
