package catalog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

const (
	// maxWriteBytes is the size of the values after which Append starts another write, and after which a batch accepts no further write. A batch is thus
	// well below the default max.message.bytes.
	maxWriteBytes = 128 << 10
	// produceTimeout is how long the leader waits for its followers. It is below requestTimeout, so that the leader reports the cause of a delay.
	produceTimeout = 10 * time.Second
)

// Append writes records of one partition in order, with acks=all, and returns once this broker has applied them. It retries until ctx is done, unless the
// failure is permanent. After an error, any of the records may have been written. Concurrent calls share requests.
//
// A retry can write a record twice, which the fold ignores. Success does not mean that the fold accepted a state transition: another leader may have
// changed the segment first.
func (c *Catalogs) Append(ctx context.Context, records ...core.Record) error {
	if len(records) == 0 {
		return nil
	}
	p := records[0].Partition
	writes, err := c.encode(records)
	for ; err == nil && len(writes) > 0; writes = writes[1:] {
		err = c.retry(ctx, p, func(to route) error { return c.write(ctx, to, writes[0]) })
	}
	if err != nil {
		return fmt.Errorf("write remote segment metadata of %s to %s: %w", p.TopicPartition, Topic, err)
	}
	return nil
}

// encode validates the records and divides their values into writes.
func (c *Catalogs) encode(records []core.Record) (writes [][][]byte, err error) {
	size := maxWriteBytes
	for _, r := range records {
		value := r.Append(nil)
		if _, err := core.DecodeRecord(value); err != nil {
			return nil, err // The record would make the catalog incomplete on every broker.
		}
		switch {
		case r.Partition != records[0].Partition:
			return nil, fmt.Errorf("segment %s belongs to another partition, %s", r.Segment.ID, r.Partition.TopicPartition)
		case r.Type == core.SegmentAdded && c.totals.nearlyFull():
			return nil, fmt.Errorf("the catalog is close to its size limit of %d MiB; %s", c.totals.maxBytes>>20, remedyLimit)
		case size >= maxWriteBytes:
			writes, size = append(writes, nil), 0
		}
		writes[len(writes)-1], size = append(writes[len(writes)-1], value), size+len(value)
	}
	return writes, nil
}

// write makes one attempt to write values and to read them back.
func (c *Catalogs) write(ctx context.Context, to route, values [][]byte) error {
	w := &write{partition: to.partition, topicID: to.topicID, values: values}
	if err := c.writes.SendUnlessMoved(ctx, to.leader, w, to.moved); err != nil {
		return err
	}
	switch {
	case denied(w.err):
		return fmt.Errorf("%w; %s", w.err, remedyDenied)
	case permanent(w.err):
		return fmt.Errorf("%w; check the topic's configs, the brokers' clocks and the log of broker %d", w.err, to.leader)
	case w.err != nil:
		return w.err
	}
	return to.awaitApplied(ctx, w.end)
}

// write is a group of values that go into the same batch, and its result.
type write struct {
	topicID   kafka.TopicID
	partition kafka.PartitionID
	values    [][]byte
	// end is the offset after the batch.
	end kafka.Offset
	err error
}

// produce sends writes with one batch for each metadata partition. Writes that do not fit go into further requests.
func produce(ctx context.Context, conn batcher.Link, writes []*write) error {
	for len(writes) > 0 {
		var sent, left []*write
		topicID, nowMs, batches := writes[0].topicID, time.Now().UnixMilli(), map[kafka.PartitionID]*batch.Builder{}
		for _, w := range writes {
			b := batches[w.partition]
			if w.topicID != topicID || b != nil && b.Size() >= maxWriteBytes {
				left = append(left, w)
				continue
			}
			if b == nil {
				b = batch.NewBuilder(batch.Compression{})
				batches[w.partition] = b
			}
			for _, value := range w.values {
				b.Add(nowMs, nil, value)
			}
			sent = append(sent, w)
		}
		body, err := conn.Do(ctx, produceRequest(topicID, batches))
		if err != nil {
			return err
		}
		for _, w := range sent {
			w.end, w.err = producedOffset(body, w.partition)
			w.end += kafka.Offset(batches[w.partition].Count())
		}
		writes = left
	}
	return nil
}

func produceRequest(topicID kafka.TopicID, batches map[kafka.PartitionID]*batch.Builder) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(produceTimeout.Milliseconds())
	topic := kmsg.ProduceRequestTopic{Topic: Topic, TopicID: topicID}
	for partition, b := range batches {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(partition), Records: b.AppendTo(nil, 0, kafka.NoEpoch)})
	}
	req.Topics = []kmsg.ProduceRequestTopic{topic}
	return req
}

// producedOffset returns the base offset of one partition's batch in a Produce response.
func producedOffset(body kmsg.Response, partition kafka.PartitionID) (kafka.Offset, error) {
	for _, t := range body.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			if kafka.PartitionID(p.Partition) == partition {
				return kafka.Offset(p.BaseOffset), errcode.Code(p.ErrorCode).Err()
			}
		}
	}
	return 0, errors.New("the Produce response omits the partition")
}
