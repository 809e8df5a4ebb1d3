//go:build processes

package upgrade

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// segmentRecords is the number of records that fill a segment of segmentBytes.
const segmentRecords = 10

// recordAt returns the record that belongs at an offset. Every topic has one partition, and all records have the same key, which provides the size.
func recordAt(topic string, offset int64) *kgo.Record {
	return &kgo.Record{
		Topic: topic, Key: bytes.Repeat([]byte("k"), 100_000), Value: fmt.Appendf(nil, "%s-%d", topic, offset), Timestamp: time.Unix(1_600_000_000+offset, 0),
	}
}

// offsetRange returns the offsets from start to end - 1.
func offsetRange(start, end int64) (offsets []int64) {
	for o := start; o < end; o++ {
		offsets = append(offsets, o)
	}
	return offsets
}

// create creates a topic on the first two brokers. Each config has the form NAME=VALUE.
func (s *storedCluster) create(topic string, configs ...string) {
	s.t.Helper()
	var replicas []int32
	for _, b := range s.Brokers[:min(2, len(s.Brokers))] {
		replicas = append(replicas, b.ID)
	}
	spec := kmsg.CreateTopicsRequestTopic{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}
	for _, config := range append(configs, "segment.bytes="+segmentBytes) {
		name, value, _ := strings.Cut(config, "=")
		spec.Configs = append(spec.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, spec)
	resp, err := req.RequestWith(s.ctx, s.NewClient())
	s.NoError(err)
	s.NoError(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	cluster.AwaitISR(s.ctx, s.t, s.Admin(), topic, len(replicas))
}

func (s *storedCluster) newProducer(options ...kgo.Opt) *kgo.Client {
	return s.NewClient(append(options, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))...)
}

// produce writes the records of a range of offsets with a new producer.
func (s *storedCluster) produce(topic string, start, end int64) {
	s.t.Helper()
	producer := s.newProducer()
	defer producer.Close()
	for _, offset := range offsetRange(start, end) {
		s.produceAt(producer, topic, offset)
	}
}

// produceAt writes one record in a batch of its own.
func (s *storedCluster) produceAt(producer *kgo.Client, topic string, offset int64) {
	s.t.Helper()
	record := recordAt(topic, offset)
	if cluster.Produce(s.ctx, s.t, producer, record); record.Offset != offset {
		s.t.Fatalf("%s was written at offset %d", record.Value, record.Offset)
	}
}

// produceAs writes a batch with a sequence number and the producer ID of an earlier record, and returns the offset that the leader acknowledges.
func (s *storedCluster) produceAs(earlier *kgo.Record, sequence int32) (offset int64) {
	s.t.Helper()
	r := recordAt(earlier.Topic, int64(sequence))
	body := (&kmsg.Record{Key: r.Key, Value: r.Value}).AppendTo(nil)[1:] // The first byte is the length, which is not set.
	batch := (&kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: r.Timestamp.UnixMilli(), MaxTimestamp: r.Timestamp.UnixMilli(), ProducerID: earlier.ProducerID,
		ProducerEpoch: earlier.ProducerEpoch, FirstSequence: sequence, NumRecords: 1, Records: append(binary.AppendVarint(nil, int64(len(body))), body...),
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	client := s.NewClient()
	s.Eventually("a batch of the earlier producer", func(ctx context.Context) error {
		topics, err := kadm.NewClient(client).ListTopics(ctx, r.Topic)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, int32(callTimeout.Milliseconds())
		topic := topics[r.Topic]
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: r.Topic, TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
		resp, err := req.RequestWith(ctx, client.Broker(int(topic.Partitions[0].Leader)))
		if err != nil {
			return err
		}
		offset = resp.Topics[0].Partitions[0].BaseOffset
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return offset
}

// awaitRange waits until a topic has the given log start offset and high watermark.
func (s *storedCluster) awaitRange(topic string, start, end int64) {
	s.t.Helper()
	s.Eventually("the offsets of "+topic, func(ctx context.Context) error {
		starts, err1 := s.Admin().ListStartOffsets(ctx, topic)
		ends, err2 := s.Admin().ListEndOffsets(ctx, topic)
		if got := [2]int64{starts[topic][0].Offset, ends[topic][0].Offset}; got != [2]int64{start, end} {
			return errors.Join(fmt.Errorf("got the range %d, want [%d %d]", got, start, end), err1, err2, ends.Error())
		}
		return nil
	})
}

// expect checks that a topic has exactly the records of a range of offsets, and returns them.
func (s *storedCluster) expect(topic string, start, end int64) []*kgo.Record {
	s.t.Helper()
	s.awaitRange(topic, start, end)
	return s.expectCommitted(topic, offsetRange(start, end))
}

// expectCommitted checks the records that a read_committed consumer receives from the start of a topic, and returns them.
func (s *storedCluster) expectCommitted(topic string, offsets []int64) []*kgo.Record {
	s.t.Helper()
	return s.expectFrom(s.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond)), offsets)
}

// expectFrom checks the records that a consumer receives, returns them, and closes the consumer.
func (s *storedCluster) expectFrom(consumer *kgo.Client, offsets []int64) []*kgo.Record {
	s.t.Helper()
	defer consumer.Close()
	records := cluster.Consume(s.ctx, s.t, consumer, len(offsets))
	var got []int64
	for _, r := range records {
		got = append(got, r.Offset)
		if want := recordAt(r.Topic, r.Offset); !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) || !r.Timestamp.Equal(want.Timestamp) {
			s.t.Errorf("offset %d of %s has the value %s, the timestamp %v and a key of %d bytes", r.Offset, r.Topic, r.Value, r.Timestamp, len(r.Key))
		}
	}
	if !slices.Equal(got, offsets) {
		s.t.Fatalf("%s has records at the offsets %d, want %d", records[0].Topic, got, offsets)
	}
	return records
}

func (s *storedCluster) commit(group, topic string, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	s.Eventually("an offset commit", func(ctx context.Context) error { return s.Admin().CommitAllOffsets(ctx, group, offsets) })
}

func (s *storedCluster) expectOffset(group, topic string, want int64) {
	s.t.Helper()
	s.Eventually("the offset of group "+group, func(ctx context.Context) error {
		offsets, err := s.Admin().FetchOffsets(ctx, group)
		if got, ok := offsets.Lookup(topic, 0); !ok || got.At != want {
			return errors.Join(fmt.Errorf("got %+v, want offset %d", got, want), err)
		}
		return nil
	})
}

func firstSegment(n *cluster.Node, topic string) string {
	return filepath.Join(n.DataDir(), topic+"-0", "00000000000000000000.log")
}

// awaitFirstSegmentBelow waits until the first segment of both replicas has been deleted, or has shrunk below a size.
func (s *storedCluster) awaitFirstSegmentBelow(topic string, size int64) {
	s.t.Helper()
	for _, b := range s.Brokers[:2] {
		s.WaitUntil("the first segment of "+topic+" shrinks", func() bool {
			info, err := os.Stat(firstSegment(b, topic))
			return err != nil || info.Size() < size
		})
	}
}

// cutPower kills all nodes, and drops the batches of flushedTopic that only the write-ahead log has made durable. Those are all but the first.
func (s *storedCluster) cutPower() {
	s.t.Helper()
	cluster.Kill(s.Nodes...)
	for _, b := range s.Brokers[:min(2, len(s.Brokers))] {
		segment, err := os.ReadFile(firstSegment(b, flushedTopic))
		s.NoError(err)
		s.NoError(os.Truncate(firstSegment(b, flushedTopic), 12+int64(binary.BigEndian.Uint32(segment[8:]))))
	}
}
