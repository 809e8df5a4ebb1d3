package protocol

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// GetReplicaLogInfoRequest asks a broker where the logs of its replicas end. The
// fields are KIP-966's. Kafka's own request of that name had key 93 for a while and is
// gone; the key means something else now, so that this one is kvorum's.
type GetReplicaLogInfoRequest struct {
	ownMessage
	Topics []GetReplicaLogInfoRequestTopic
}

// GetReplicaLogInfoRequestTopic names partitions of one topic.
type GetReplicaLogInfoRequestTopic struct {
	TopicID    [16]byte
	Partitions []int32
}

// Key implements kmsg.Request.
func (*GetReplicaLogInfoRequest) Key() int16 { return int16(KeyGetReplicaLogInfo) }

// ResponseKind implements kmsg.Request.
func (r *GetReplicaLogInfoRequest) ResponseKind() kmsg.Response {
	return &GetReplicaLogInfoResponse{ownMessage: r.ownMessage}
}

// AppendTo implements kmsg.Request.
func (r *GetReplicaLogInfoRequest) AppendTo(dst []byte) []byte {
	dst = kbin.AppendCompactArrayLen(dst, len(r.Topics))
	for i := range r.Topics {
		t := &r.Topics[i]
		dst = kbin.AppendCompactArrayLen(kbin.AppendUuid(dst, t.TopicID), len(t.Partitions))
		for _, p := range t.Partitions {
			dst = kbin.AppendInt32(dst, p)
		}
		dst = append(dst, 0)
	}
	return append(dst, 0)
}

// ReadFrom implements kmsg.Request.
func (r *GetReplicaLogInfoRequest) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.Topics = readList(&b, func(t *GetReplicaLogInfoRequestTopic) {
		t.TopicID = b.Uuid()
		t.Partitions = readList(&b, func(p *int32) { *p = b.Int32() })
		skipTags(&b)
	})
	skipTags(&b)
	return b.Complete()
}

// GetReplicaLogInfoResponse answers it.
type GetReplicaLogInfoResponse struct {
	ownMessage
	// BrokerEpoch is that of the process that answers.
	BrokerEpoch int64
	Topics      []GetReplicaLogInfoResponseTopic
}

// GetReplicaLogInfoResponseTopic has the replicas of one topic.
type GetReplicaLogInfoResponseTopic struct {
	TopicID    [16]byte
	Partitions []GetReplicaLogInfoResponseTopicPartition
}

// GetReplicaLogInfoResponseTopicPartition is one replica.
type GetReplicaLogInfoResponseTopicPartition struct {
	Partition int32
	// LastWrittenLeaderEpoch is the leader epoch of the log's last record, -1 if there
	// is none.
	LastWrittenLeaderEpoch int32
	// CurrentLeaderEpoch is the newest one that the broker knows. No record of an older
	// one will come into the log any more.
	CurrentLeaderEpoch int32
	LogEndOffset       int64
	ErrorCode          int16
	// Epochs are where the newest leader epochs of the log begin, ascending. The field is tagged, and not the
	// KIP's: brokers of earlier releases leave it out.
	Epochs []kafka.EpochStart
	// HighWatermark is the replica's own high watermark. It is tagged too, and 0 if the broker leaves it out.
	HighWatermark int64
}

// Default implements what protocol.Failure asks of elements.
func (*GetReplicaLogInfoResponseTopic) Default() {}

// Default implements what protocol.Failure asks of elements.
func (*GetReplicaLogInfoResponseTopicPartition) Default() {}

// Key implements kmsg.Response.
func (*GetReplicaLogInfoResponse) Key() int16 { return int16(KeyGetReplicaLogInfo) }

// RequestKind implements kmsg.Response.
func (r *GetReplicaLogInfoResponse) RequestKind() kmsg.Request {
	return &GetReplicaLogInfoRequest{ownMessage: r.ownMessage}
}

// AppendTo implements kmsg.Response.
func (r *GetReplicaLogInfoResponse) AppendTo(dst []byte) []byte {
	dst = kbin.AppendCompactArrayLen(kbin.AppendInt64(dst, r.BrokerEpoch), len(r.Topics))
	for i := range r.Topics {
		t := &r.Topics[i]
		dst = kbin.AppendCompactArrayLen(kbin.AppendUuid(dst, t.TopicID), len(t.Partitions))
		for _, p := range t.Partitions {
			dst = kbin.AppendInt32(kbin.AppendInt32(dst, p.Partition), p.LastWrittenLeaderEpoch)
			dst = kbin.AppendInt64(kbin.AppendInt32(dst, p.CurrentLeaderEpoch), p.LogEndOffset)
			dst = p.appendTags(kbin.AppendInt16(dst, p.ErrorCode))
		}
		dst = append(dst, 0)
	}
	return append(dst, 0)
}

// ReadFrom implements kmsg.Response.
func (r *GetReplicaLogInfoResponse) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.BrokerEpoch = b.Int64()
	r.Topics = readList(&b, func(t *GetReplicaLogInfoResponseTopic) {
		t.TopicID = b.Uuid()
		t.Partitions = readList(&b, func(p *GetReplicaLogInfoResponseTopicPartition) {
			p.Partition, p.LastWrittenLeaderEpoch = b.Int32(), b.Int32()
			p.CurrentLeaderEpoch, p.LogEndOffset, p.ErrorCode = b.Int32(), b.Int64(), b.Int16()
			p.readTags(&b)
		})
		skipTags(&b)
	})
	skipTags(&b)
	return b.Complete()
}

// The tagged fields of a replica.
const (
	tagEpochs        = 0 // the leader epoch and start offset of each epoch
	tagHighWatermark = 1
	epochStartSize   = 4 + 8
)

func (p *GetReplicaLogInfoResponseTopicPartition) appendTags(dst []byte) []byte {
	dst = kbin.AppendUvarint(append(dst, 2, tagEpochs), uint32(len(p.Epochs)*epochStartSize))
	for _, e := range p.Epochs {
		dst = kbin.AppendInt64(kbin.AppendInt32(dst, int32(e.Epoch)), int64(e.Start))
	}
	return kbin.AppendInt64(append(dst, tagHighWatermark, 8), p.HighWatermark)
}

// readTags skips the tags that it does not know.
func (p *GetReplicaLogInfoResponseTopicPartition) readTags(b *kbin.Reader) {
	for n := b.Uvarint(); n > 0 && b.Ok(); n-- {
		tag := b.Uvarint()
		value := kbin.Reader{Src: b.Span(int(b.Uvarint()))}
		switch tag {
		case tagEpochs:
			for len(value.Src) >= epochStartSize {
				p.Epochs = append(p.Epochs, kafka.EpochStart{Epoch: kafka.LeaderEpoch(value.Int32()), Start: kafka.Offset(value.Int64())})
			}
		case tagHighWatermark:
			p.HighWatermark = value.Int64()
		}
	}
}

// readList reads a compact array. It grows with what is there: the count of a response
// was checked by nobody.
func readList[T any](b *kbin.Reader, read func(*T)) (list []T) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		var element T
		read(&element)
		list = append(list, element)
	}
	return list
}
