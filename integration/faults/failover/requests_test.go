//go:build processes && linux

package failover

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// transactionTimeout exceeds the duration of every fault, so that no transaction expires.
const transactionTimeout = 5 * time.Minute

// producer identifies the sender of a batch.
type producer struct {
	transactionalID *string
	id              int64
	epoch           int16
}

// initProducer gets a producer ID from the leader of a partition. It aborts any open transaction of the transactional ID.
func (r *router) initProducer(ctx context.Context, at partition, transactionalID *string) (*producer, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = transactionalID, int32(transactionTimeout.Milliseconds())
	resp, err := r.send(ctx, at, req)
	if err != nil {
		return nil, err
	}
	granted := resp.(*kmsg.InitProducerIDResponse)
	return &producer{transactionalID, granted.ProducerID, granted.ProducerEpoch}, nil
}

// produceRequest returns a request for one record with acks=all.
func (p *producer) produceRequest(to partition, sequence int32, value string) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{
		TransactionID: p.transactionalID, Acks: -1, TimeoutMillis: int32(produceTimeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: to.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: to.index, Records: p.batch(sequence, value)}},
		}},
	}
}

// batch encodes one record. Its key is padding, so that a log on a full disk soon needs another block.
func (p *producer) batch(sequence int32, value string) []byte {
	const keyBytes, transactionalFlag, lengthOffset, crcOffset = 512, 0x10, 8, 17
	record := kmsg.Record{Key: make([]byte, keyBytes), Value: []byte(value)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: p.id, ProducerEpoch: p.epoch, FirstSequence: sequence, NumRecords: 1, Records: record.AppendTo(nil),
	}
	if p.transactionalID != nil {
		batch.Attributes = transactionalFlag
	}
	data := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(data[lengthOffset:], uint32(len(data[lengthOffset+4:])))
	binary.BigEndian.PutUint32(data[crcOffset:], crc32.Checksum(data[crcOffset+4:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

// commitRequest returns a request that commits an offset for partition 0 of cluster.Topic, for a group without members.
func commitRequest(group string, offset int64) kmsg.Request {
	return &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: cluster.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}}
}

// commitRequest returns a request that commits the offset in the producer's transaction.
func (p *producer) commitRequest(group string, offset int64) kmsg.Request {
	return &kmsg.TxnOffsetCommitRequest{
		TransactionalID: *p.transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch, Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: cluster.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
		}},
	}
}

// fetchOffset returns a group's stable offset for partition 0 of cluster.Topic, or 0 if it has none.
func (r *router) fetchOffset(ctx context.Context, group coordinatorKey) (int64, error) {
	resp, err := r.send(ctx, group.partition, &kmsg.OffsetFetchRequest{RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: group.name, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: cluster.Topic, Partitions: []int32{0}}},
	}}})
	if err != nil {
		return 0, err
	}
	return max(0, resp.(*kmsg.OffsetFetchResponse).Groups[0].Topics[0].Partitions[0].Offset), nil
}

// errorCode returns the error code of a response to a request for one partition, group or transactional ID.
func errorCode(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.OffsetCommitResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.TxnOffsetCommitResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.OffsetFetchResponse:
		if code := r.Groups[0].ErrorCode; code != 0 {
			return code
		}
		return r.Groups[0].Topics[0].Partitions[0].ErrorCode
	case *kmsg.InitProducerIDResponse:
		return r.ErrorCode
	case *kmsg.EndTxnResponse:
		return r.ErrorCode
	}
	panic(fmt.Sprintf("unexpected response type %T", resp))
}
