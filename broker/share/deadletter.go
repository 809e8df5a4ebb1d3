package share

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/share/core"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// DeadLetterTarget configures a group's dead-letter topic (KIP-1191).
type DeadLetterTarget struct {
	Topic string // the group's errors.deadletterqueue.topic.name; empty if it has none
	// CopyRecords is true if dead letters include the key and value of the original record (errors.deadletterqueue.copy.record.enable).
	CopyRecords bool
	// Prefix is the required prefix of the topic name (errors.deadletterqueue.topic.name.prefix).
	Prefix string
	// AutoCreate is true if a missing topic is created automatically (errors.deadletterqueue.auto.create.topics.enable).
	AutoCreate bool
}

// DeadLettersConfig configures DeadLetters.
type DeadLettersConfig struct {
	Image    func() *image.Image
	Replicas Replicas
	Target   func(group string) DeadLetterTarget
	// Accepts reports whether a topic accepts dead letters (errors.deadletterqueue.group.enable) and returns its maximum batch size.
	Accepts func(topic string) (ok bool, maxBytes int)
	// Create creates the topic and returns once it is in the metadata image.
	Create func(ctx context.Context, topic string) error
	Dial   batcher.Dial
	Clock  clock.Clock
	Logger *slog.Logger
}

// DeadLetters produces to the dead-letter topics of share groups, on whichever broker leads them. It implements DeadLetterWriter.
type DeadLetters struct {
	DeadLettersConfig
	batches *batcher.Batcher[*dlqBatch]
	// Records, Requests and Failures are totals since the broker started.
	Records, Requests, Failures groupCounter
}

var _ DeadLetterWriter = (*DeadLetters)(nil)

// NewDeadLetters returns a DeadLetters. The caller must close it.
func NewDeadLetters(c DeadLettersConfig) *DeadLetters {
	return &DeadLetters{DeadLettersConfig: c, batches: batcher.New(batcher.Options[*dlqBatch]{
		Dial: c.Dial, SendBatch: produce, Key: func(b *dlqBatch) any { return partitionKey{b.topic.ID, b.partition} },
		MaxInFlight: 2, Timeout: connectTimeout + produceTimeout,
	})}
}

// Close cancels all requests.
func (d *DeadLetters) Close() { d.batches.Close() }

const (
	// connectTimeout is the time allowed for reaching a broker, and produceTimeout is the time that the broker then has to replicate the write.
	connectTimeout = 5 * time.Second
	produceTimeout = 30 * time.Second
	// A dead-letter write is attempted dlqAttempts times with exponential backoff and then abandoned. The record is not redelivered in either case
	// (ShareGroupDLQStateManager).
	dlqAttempts = 5
)

var dlqBackoff = backoff.Schedule{Initial: time.Second, Max: 30 * time.Second}

// WriteDeadLetter implements DeadLetterWriter.
func (d *DeadLetters) WriteDeadLetter(ctx context.Context, k Key, from kafka.TopicPartition, letter core.DeadLetter) {
	for next := letter.First; next <= letter.Last; {
		records, after := d.compose(ctx, k, from, letter, next)
		if err := d.deliver(ctx, k, from.Partition, records); ctx.Err() != nil {
			return // the partition's next leader writes them
		} else if err != nil {
			d.Logger.Error("failed to write records to the share group's dead-letter topic; they will not be redelivered",
				"group", k.Group, "partition", from, "first_offset", next, "last_offset", letter.Last, "error", err)
			return
		}
		d.Records.add(k.Group, int64(after-next))
		next = after
	}
}

// topic returns the group's dead-letter topic, creating it if automatic creation is enabled.
func (d *DeadLetters) topic(ctx context.Context, group string) (*image.Topic, error) {
	to := d.Target(group)
	switch {
	case to.Topic == "":
		return nil, errcode.New(errcode.InvalidConfig, "errors.deadletterqueue.topic.name is no longer set for the group")
	case strings.HasPrefix(to.Topic, "__"), !strings.HasPrefix(to.Topic, to.Prefix):
		return nil, errcode.New(errcode.InvalidConfig,
			"dead-letter topic name %s must start with %q (errors.deadletterqueue.topic.name.prefix) and must not start with two underscores",
			to.Topic, to.Prefix)
	}
	t := d.Image().TopicByName(to.Topic)
	if t == nil && to.AutoCreate {
		if err := d.Create(ctx, to.Topic); err != nil {
			return nil, err
		}
		t = d.Image().TopicByName(to.Topic)
	}
	if t == nil {
		return nil, errcode.New(errcode.UnknownTopicOrPartition,
			"dead-letter topic %s not found (errors.deadletterqueue.auto.create.topics.enable is %t)", to.Topic, to.AutoCreate)
	}
	if ok, _ := d.Accepts(t.Name); !ok {
		return nil, errcode.New(errcode.InvalidConfig, "topic %s does not accept dead letters; set errors.deadletterqueue.group.enable=true on the topic", t.Name)
	}
	return t, nil
}

// deliver produces a batch to the dead-letter partition that corresponds to the source partition.
func (d *DeadLetters) deliver(ctx context.Context, k Key, source kafka.PartitionID, records []byte) (err error) {
	for attempt := 1; ; {
		moved := func() bool { return false }
		var t *image.Topic
		if t, err = d.topic(ctx, k.Group); err == nil {
			b := &dlqBatch{topic: t, partition: source % kafka.PartitionID(t.PartitionCount()), records: records}
			leader := t.Partition(b.partition).Leader
			moved = func() bool {
				now := d.Image().TopicByName(t.Name)
				return now == nil || now.ID != t.ID || now.Partition(b.partition).Leader != leader
			}
			d.Requests.add(k.Group, 1)
			if leader == kafka.NoLeader {
				err = errcode.NotLeaderOrFollower.Err()
			} else if err = d.batches.SendUnlessMoved(ctx, leader, b, moved); err == nil {
				err = b.code.Err()
			}
		}
		if err == nil {
			return nil
		}
		if errors.Is(err, batcher.ErrMoved) {
			continue // a redirect does not use up an attempt
		}
		code := errcode.CodeOf(err)
		if attempt == dlqAttempts || code != errcode.UnknownServerError && !code.Retriable() {
			d.Failures.add(k.Group, 1)
			return err
		}
		if batcher.Backoff(ctx, dlqBackoff.Delay(attempt), moved) == nil {
			attempt++
		} else if ctx.Err() != nil {
			d.Failures.add(k.Group, 1)
			return err
		}
	}
}

// dlqBatch is a record batch for one partition of a dead-letter topic.
type dlqBatch struct {
	topic     *image.Topic
	partition kafka.PartitionID
	records   []byte
	code      errcode.Code
}

func produce(ctx context.Context, conn batcher.Link, all []*dlqBatch) error {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(produceTimeout.Milliseconds())
	at := map[partitionKey]*dlqBatch{}
	byName := map[string]kafka.TopicID{}
	for _, b := range all {
		b.code = errcode.UnknownServerError
		at[partitionKey{b.topic.ID, b.partition}], byName[b.topic.Name] = b, b.topic.ID
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{
			Topic: b.topic.Name, TopicID: b.topic.ID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(b.partition), Records: b.records}},
		})
	}
	body, err := conn.Do(ctx, req)
	if err != nil {
		return err
	}
	for _, t := range body.(*kmsg.ProduceResponse).Topics {
		id := kafka.TopicID(t.TopicID)
		if id.IsZero() {
			id = byName[t.Topic]
		}
		for _, p := range t.Partitions {
			if b := at[partitionKey{id, kafka.PartitionID(p.Partition)}]; b != nil {
				b.code = errcode.Code(p.ErrorCode)
			}
		}
	}
	return nil
}

// reasons holds the header values that Apache Kafka uses.
var reasons = map[core.Cause]string{
	core.Exhausted: "Offset delivery count exceeded the threshold.",
	core.Rejected:  "Offset rejected by client.",
}

// compose builds a batch of as many dead letters as fit, starting at offset next. It also returns the first offset that is not in the batch.
func (d *DeadLetters) compose(ctx context.Context, k Key, from kafka.TopicPartition, letter core.DeadLetter, next kafka.Offset) ([]byte, kafka.Offset) {
	to := d.Target(k.Group)
	_, maxBytes := d.Accepts(to.Topic)
	copies := map[kafka.Offset]batch.Record{}
	if to.CopyRecords {
		letter.Last = d.copy(ctx, from, next, letter.Last, maxBytes, copies)
	}
	return write(k.Group, from, letter, next, copies, maxBytes, d.Clock.Now().UnixMilli())
}

// write builds a batch of at most maxBytes. As in Apache Kafka, a record that is too large for the topic is written with only the headers that
// identify it (ShareGroupDLQRecordFetcher).
func write(
	group string, from kafka.TopicPartition, letter core.DeadLetter, next kafka.Offset, copies map[kafka.Offset]batch.Record,
	maxBytes int, nowMs int64,
) ([]byte, kafka.Offset) {
	var b batch.Builder
	b.Reset()
	for ; next <= letter.Last; next++ {
		r := copies[next]
		headers := []batch.Header{
			{Key: "__dlq.errors.topic", Value: []byte(from.Topic)},
			{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(from.Partition), 10)},
			{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, int64(next), 10)},
			{Key: "__dlq.errors.group", Value: []byte(group)},
			{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(letter.Deliveries), 10)},
			{Key: "__dlq.errors.message", Value: []byte(reasons[letter.Cause])},
		}
		size := len(r.Key) + len(r.Value) + len(from.Topic) + len(group) + 320 // 320 is an upper bound for the remaining overhead
		if b.Size()+size > maxBytes {
			if b.Count() > 0 {
				break
			}
			r = batch.Record{}
		}
		b.Add(nowMs, r.Key, r.Value, headers...)
	}
	return b.AppendTo(nil, 0, kafka.NoEpoch), next
}

const (
	// copyBytes is the number of log bytes read to build one batch of copies.
	copyBytes = 1 << 20
	// copyWait limits the wait for records in remote storage.
	copyWait = 10 * time.Second
	// copyInflated limits the decompressed size of a source batch. Records in a larger batch are not copied.
	copyInflated = 32 << 20
)

// copy reads records starting at offset next and returns the last offset that it examined. As in Apache Kafka, a record that cannot be read is not
// copied, and only the headers identify it.
func (d *DeadLetters) copy(
	ctx context.Context, from kafka.TopicPartition, next, last kafka.Offset, maxBytes int, out map[kafka.Offset]batch.Record,
) kafka.Offset {
	data, err := d.readLog(ctx, from, next)
	if err != nil {
		d.Logger.Warn("failed to read source records; writing dead letters without keys and values", "partition", from, "offset", next, "error", err)
		return last
	}
	return extract(data, next, last, maxBytes, out)
}

// extract collects records until it has enough bytes for one dead-letter batch. The limit matters because one megabyte of log can decompress to
// hundreds of megabytes.
func extract(data []byte, next, last kafka.Offset, maxBytes int, out map[kafka.Offset]batch.Record) kafka.Offset {
	looked, size := next-1, 0
	for v, err := range batch.All(data) {
		if err != nil {
			return last
		}
		if v.LastOffset() < next {
			continue
		}
		if v.BaseOffset() > last || size >= maxBytes {
			break
		}
		looked = max(looked, v.LastOffset())
		inflated, err := v.AppendInflated(nil, copyInflated)
		if err != nil {
			continue
		}
		size += len(inflated)
		for it := v.RecordsIn(inflated); it.Next(); {
			if at := it.Offset(); at >= next && at <= last {
				out[at] = it.Record()
			}
		}
	}
	if looked < next {
		return last // the log has no more records
	}
	return min(last, looked)
}

func (d *DeadLetters) readLog(ctx context.Context, from kafka.TopicPartition, next kafka.Offset) ([]byte, error) {
	p, err := d.Replicas.Lookup(from)
	if err != nil {
		return nil, err
	}
	s, err := p.ReadEitherTier(ctx, next, copyBytes, copyWait)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return s.AppendTo(nil)
}
