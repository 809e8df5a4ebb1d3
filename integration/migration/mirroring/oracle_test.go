//go:build processes

package mirroring

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The layout of a record batch.
const (
	lengthAt         = 8
	leaderEpochAt    = 12
	magicAt          = 16
	attributesAt     = 21
	transactionalBit = 0x10
	controlBit       = 0x20
)

// batch is a record batch as a consumer receives it. The leader epoch in raw is zeroed, because it is the only field that a mirror changes.
type batch struct {
	kmsg.RecordBatch
	raw []byte
}

func (b batch) endOffset() int64 { return b.FirstOffset + int64(b.LastOffsetDelta) + 1 }
func (b batch) isControl() bool  { return b.Attributes&controlBit != 0 }

// isAbort reports whether the batch is a transaction marker of type 0.
func (b batch) isAbort() bool {
	var marker kmsg.Record
	return b.isControl() && marker.ReadFrom(b.Records) == nil && bytes.Equal(marker.Key, []byte{0, 0, 0, 0})
}

func (b batch) String() string {
	return fmt.Sprintf("[offsets %d-%d, %d records, producer %d, attributes %#x, CRC %#x]", b.FirstOffset, b.endOffset()-1, b.NumRecords, b.ProducerID,
		b.Attributes, uint32(b.CRC))
}

// partitionLog holds the batches of a partition in offset order.
type partitionLog []batch

func (l partitionLog) endOffset() int64 {
	if len(l) == 0 {
		return 0
	}
	return l[len(l)-1].endOffset()
}

// shared returns the number of leading batches that are identical in both logs.
func (l partitionLog) shared(other partitionLog) (n int) {
	for n < min(len(l), len(other)) && bytes.Equal(l[n].raw, other[n].raw) {
		n++
	}
	return n
}

// from formats the first few batches from an index on.
func (l partitionLog) from(i int) string { return fmt.Sprint([]batch(l[i:min(len(l), i+4)])) }

// openTransactions returns the producers that have a transaction without a marker.
func (l partitionLog) openTransactions() map[int64]bool {
	open := map[int64]bool{}
	for _, b := range l {
		if b.isControl() {
			delete(open, b.ProducerID)
		} else if b.Attributes&transactionalBit != 0 {
			open[b.ProducerID] = true
		}
	}
	return open
}

// checkIdentical checks a mirror that has caught up.
func checkIdentical(source, mirrored partitionLog) error {
	if n := source.shared(mirrored); n < max(len(source), len(mirrored)) {
		return fmt.Errorf("after %d identical batches, the source has %s and the destination has %s", n, source.from(n), mirrored.from(n))
	}
	return nil
}

// checkSealed checks a partition after a failover, and returns its mirrored batches. They must be a prefix of the source's log. They must be followed by
// an abort marker for each open transaction, and by nothing else.
func checkSealed(source, sealed partitionLog) (mirrored partitionLog, err error) {
	if len(sealed) == 0 {
		return nil, nil
	}
	n := source.shared(sealed)
	mirrored, added := sealed[:n], sealed[n:]
	open, next := mirrored.openTransactions(), mirrored.endOffset()
	problem := fmt.Errorf("after %d identical batches with the open transactions %v, the source has %s and the destination has %s", n, open, source.from(n),
		sealed.from(n))
	if n == 0 || len(added) != len(open) {
		return nil, problem
	}
	for _, b := range added {
		if !b.isAbort() || !open[b.ProducerID] || b.FirstOffset != next || b.LastOffsetDelta != 0 {
			return nil, problem
		}
		delete(open, b.ProducerID)
		next++
	}
	return mirrored, nil
}

// checkPromoted checks a partition after a planned promotion, which must lose no batch and abort no transaction.
func checkPromoted(source, sealed partitionLog) error {
	mirrored, err := checkSealed(source, sealed)
	if open := mirrored.openTransactions(); len(open) > 0 {
		return fmt.Errorf("the promotion has aborted the transactions of the producers %v", open)
	}
	return errors.Join(err, checkIdentical(source, mirrored))
}

// eachPartition applies a check to the logs of a topic in two clusters.
func eachPartition(source, destination []partitionLog, check func(source, destination partitionLog) error) error {
	if len(source) != len(destination) {
		return fmt.Errorf("the source has %d partitions and the destination has %d", len(source), len(destination))
	}
	for p := range source {
		if err := check(source[p], destination[p]); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	return nil
}

// logs returns the batches of each partition of a topic, from the log start offset to the high watermark.
func (s *site) logs(topic string) (logs []partitionLog) {
	s.t.Helper()
	s.Eventually("the batches of "+topic, func(ctx context.Context) (err error) {
		logs, err = s.tryLogs(ctx, topic)
		return err
	})
	return logs
}

func (s *site) tryLogs(ctx context.Context, topic string) ([]partitionLog, error) {
	d, err := s.describe(ctx, topic)
	if err != nil {
		return nil, err
	}
	starts, startErr := s.Admin().ListStartOffsets(ctx, topic)
	ends, endErr := s.Admin().ListEndOffsets(ctx, topic)
	if err := errors.Join(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return nil, err
	}
	if len(starts[topic]) != len(d.Partitions) || len(ends[topic]) != len(d.Partitions) {
		return nil, fmt.Errorf("the offsets of some partitions of %s are missing", topic)
	}
	logs := make([]partitionLog, len(d.Partitions))
	for p, partition := range d.Partitions {
		for offset := starts[topic][p].Offset; offset < ends[topic][p].Offset; offset = logs[p].endOffset() {
			batches, err := s.fetch(ctx, partition.Leader, kmsg.FetchRequestTopic{Topic: topic, TopicID: d.ID}, p, offset)
			if err != nil {
				return nil, fmt.Errorf("fetch offset %d of %s-%d: %w", offset, topic, p, err)
			}
			logs[p] = append(logs[p], batches...)
		}
	}
	return logs, nil
}

// fetch returns at least one batch.
func (s *site) fetch(ctx context.Context, broker int32, topic kmsg.FetchRequestTopic, partition int32, offset int64) (partitionLog, error) {
	position := kmsg.NewFetchRequestTopicPartition()
	position.Partition, position.FetchOffset, position.PartitionMaxBytes = partition, offset, 8<<20
	topic.Partitions = append(topic.Partitions, position)
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes, request.Topics = 5000, 1, []kmsg.FetchRequestTopic{topic}
	response, err := request.RequestWith(ctx, s.client.Broker(int(broker)))
	if err != nil {
		return nil, err
	}
	if len(response.Topics) == 0 {
		return nil, errors.Join(errors.New("the response has no topic"), kerr.ErrorForCode(response.ErrorCode))
	}
	result := response.Topics[0].Partitions[0]
	var batches partitionLog
	for rest := result.RecordBatches; len(rest) >= leaderEpochAt; {
		size := leaderEpochAt + int(binary.BigEndian.Uint32(rest[lengthAt:]))
		if size > len(rest) { // A response may end within a batch.
			break
		}
		b := batch{raw: slices.Clone(rest[:size])}
		clear(b.raw[leaderEpochAt:magicAt])
		if err := b.ReadFrom(b.raw); err != nil {
			return nil, err
		}
		batches, rest = append(batches, b), rest[size:]
	}
	if len(batches) == 0 {
		return nil, errors.Join(errors.New("the response has no batch"), kerr.ErrorForCode(result.ErrorCode))
	}
	return batches, nil
}

// awaitLogs waits until a check accepts each partition of a topic.
func (s *site) awaitLogs(topic string, source []partitionLog, check func(source, destination partitionLog) error) {
	s.t.Helper()
	s.Eventually("the batches of "+topic+" to match the source", func(ctx context.Context) error {
		logs, err := s.tryLogs(ctx, topic)
		if err != nil {
			return err
		}
		return eachPartition(source, logs, check)
	})
}

// appendSentinels appends a record to each partition of a topic, and returns those records. Their producer has no ID that could collide with another.
func (s *site) appendSentinels(topic string, partitions int) (sentinels []*kgo.Record) {
	s.t.Helper()
	producer := s.NewClient(kgo.DisableIdempotentWrite())
	defer producer.Close()
	for p := range int32(partitions) {
		unique := fmt.Append(nil, "sentinel ", serials.Add(1))
		sentinels = append(sentinels, &kgo.Record{Topic: topic, Partition: p, Key: unique, Value: unique})
	}
	s.produce(producer, sentinels...)
	return sentinels
}

// readUntil returns the records that a consumer receives from each partition before its sentinel. With read_committed, an open transaction makes it fail.
func (s *site) readUntil(sentinels []*kgo.Record, options ...kgo.Opt) [][]*kgo.Record {
	s.t.Helper()
	topic := sentinels[0].Topic
	consumer, ctx := s.NewClient(append(options, kgo.ConsumeTopics(topic))...), s.context()
	defer consumer.Close()
	records, finished := make([][]*kgo.Record, len(sentinels)), map[int32]bool{}
	for len(finished) < len(sentinels) {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			s.t.Fatalf("%s: a consumer of %s reaches the end only of the partitions %v: %v", s.name, topic, finished, fetches.Errors())
		}
		for r := range fetches.RecordsAll() {
			if r.Offset < sentinels[r.Partition].Offset {
				records[r.Partition] = append(records[r.Partition], r)
			} else {
				finished[r.Partition] = true
			}
		}
	}
	return records
}

// readCommitted appends sentinels to a topic, and returns what a read_committed consumer receives before them. It checks those records against the
// transaction markers in the log, because the consumer relies on the broker's index of aborted transactions instead.
func (s *site) readCommitted(topic string) [][]*kgo.Record {
	s.t.Helper()
	logs := s.logs(topic)
	sentinels := s.appendSentinels(topic, len(logs))
	all, committed := s.readUntil(sentinels), s.readUntil(sentinels, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for p, log := range logs {
		markers := slices.DeleteFunc(slices.Clone(log), func(b batch) bool { return !b.isControl() })
		want := slices.DeleteFunc(all[p], func(r *kgo.Record) bool {
			i := slices.IndexFunc(markers, func(b batch) bool { return b.ProducerID == r.ProducerID && b.FirstOffset > r.Offset })
			return r.Attrs.IsTransactional() && (i < 0 || markers[i].isAbort())
		})
		if !slices.EqualFunc(committed[p], want, sameRecord) {
			s.t.Fatalf("%s: a read_committed consumer of %s-%d gets %d records that differ from the %d committed records", s.name, topic, p,
				len(committed[p]), len(want))
		}
	}
	return committed
}

func sameRecord(a, b *kgo.Record) bool {
	return a.Offset == b.Offset && a.Timestamp.Equal(b.Timestamp) && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}
