//go:build processes

package mirroring

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// collisionPartition is a partition to which no load writes, so that the producer IDs in it are only the ones that the test selects.
const collisionPartition = loadedPartitions

func encodeRecord(key, value []byte) []byte {
	record := kmsg.Record{Key: key, Value: value}
	record.Length = int32(len(record.AppendTo(nil)) - 1) // A length of 0 takes one byte.
	return record.AppendTo(nil)
}

// produceAs writes the first record of an idempotent producer with the given ID and epoch.
func (s *site) produceAs(id int64, epoch int16, topic string, partition int32, value string) {
	s.t.Helper()
	now := time.Now().UnixMilli()
	raw := (&kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: id, ProducerEpoch: epoch, NumRecords: 1,
		Records: encodeRecord(nil, []byte(value)),
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(raw[lengthAt:], uint32(len(raw)-leaderEpochAt))
	binary.BigEndian.PutUint32(raw[magicAt+1:], crc32.Checksum(raw[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	s.Eventually(fmt.Sprintf("a write of producer %d to %s-%d", id, topic, partition), func(ctx context.Context) error {
		d, err := s.describe(ctx, topic)
		if err != nil {
			return err
		}
		request := kmsg.NewPtrProduceRequest()
		request.Topics = []kmsg.ProduceRequestTopic{
			{Topic: topic, TopicID: d.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: raw}}},
		}
		response, err := request.RequestWith(ctx, s.client.Broker(int(d.Partitions[partition].Leader)))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	})
}

// collisions is a pair of destination producers whose IDs are also in the mirrored log.
type collisions struct {
	destination               *site
	topic                     string
	idempotent, transactional *kgo.Client
}

// prepareCollisions starts two producers at the destination, and writes to the source with their IDs. If the destination remembered the mirrored
// producers, it would drop the idempotent producer's first batch as a duplicate, and would fence the transactional producer.
func prepareCollisions(source, destination *site, topic string) *collisions {
	source.t.Helper()
	c := &collisions{destination: destination, topic: topic, idempotent: destination.NewClient(), transactional: destination.NewClient(transactional()...)}
	for producer, epochsAhead := range map[*kgo.Client]int16{c.idempotent: 0, c.transactional: 5} {
		var id int64
		var epoch int16
		destination.Eventually("a producer ID", func(ctx context.Context) (err error) {
			id, epoch, err = producer.ProducerID(ctx)
			return err
		})
		source.produceAs(id, epoch+epochsAhead, topic, collisionPartition, "mirrored")
	}
	return c
}

// check writes to the promoted topic with both producers, and with the ID of every mirrored producer of partition 0. A read_committed consumer must
// receive each of those records exactly once.
func (c *collisions) check() {
	s := c.destination
	s.t.Helper()
	var want []string
	for _, b := range s.logs(c.topic)[0] {
		if value := fmt.Sprint("new producer ", b.ProducerID); b.ProducerID >= 0 && !slices.Contains(want, value) {
			s.produceAs(b.ProducerID, 0, c.topic, 0, value)
			want = append(want, value)
		}
	}
	record := func(value string) *kgo.Record {
		want = append(want, value)
		return &kgo.Record{Topic: c.topic, Partition: collisionPartition, Value: []byte(value)}
	}
	s.produce(c.idempotent, record("new idempotent producer"))
	s.Eventually("a transaction to begin", func(context.Context) error { return c.transactional.BeginTransaction() })
	s.produce(c.transactional, record("new transactional producer"))
	s.end(c.transactional, kgo.TryCommit)
	s.settledLogs(c.topic)
	counts := map[string]int{}
	for _, r := range slices.Concat(s.readCommitted(c.topic)...) {
		counts[string(r.Value)]++
	}
	for _, value := range want {
		if counts[value] != 1 {
			s.t.Errorf("the acknowledged record %q is in %s %d times", value, c.topic, counts[value])
		}
	}
}
