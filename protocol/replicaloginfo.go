package protocol

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/loss"
	"kvorum/protocol/tagged"
)

// GetReplicaLogInfoRequest requests the log end offsets of a broker's replicas. Its fields follow KIP-966. Apache Kafka briefly had this request
// under key 93 but removed it and reused the key, so kvorum serves it under a key of its own.
type GetReplicaLogInfoRequest struct {
	ownMessage
	Topics []GetReplicaLogInfoRequestTopic
	// RecordsLosses is true if the controller records what its election loses, so that the broker need not. It is an empty tagged field.
	RecordsLosses bool
}

// GetReplicaLogInfoRequestTopic lists the requested partitions of one topic.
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
	if r.RecordsLosses {
		return append(dst, 1, tagRecordsLosses, 0)
	}
	return append(dst, 0)
}

// ReadFrom implements kmsg.Request.
func (r *GetReplicaLogInfoRequest) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.Topics = readList(&b, func(t *GetReplicaLogInfoRequestTopic) {
		t.TopicID = b.Uuid()
		t.Partitions = readList(&b, func(p *int32) { *p = b.Int32() })
		tagged.Skip(&b)
	})
	tagged.Read(&b, func(tag uint32, _ *kbin.Reader) { r.RecordsLosses = r.RecordsLosses || tag == tagRecordsLosses })
	return b.Complete()
}

// GetReplicaLogInfoResponse is the response to a GetReplicaLogInfoRequest.
type GetReplicaLogInfoResponse struct {
	ownMessage
	// BrokerEpoch is the epoch of the responding broker.
	BrokerEpoch int64
	Topics      []GetReplicaLogInfoResponseTopic
}

// GetReplicaLogInfoResponseTopic holds the replicas of one topic.
type GetReplicaLogInfoResponseTopic struct {
	TopicID    [16]byte
	Partitions []GetReplicaLogInfoResponseTopicPartition
}

// GetReplicaLogInfoResponseTopicPartition describes one replica.
type GetReplicaLogInfoResponseTopicPartition struct {
	Partition int32
	// LastWrittenLeaderEpoch is the leader epoch of the last record in the log, or -1 if the log is empty.
	LastWrittenLeaderEpoch int32
	// CurrentLeaderEpoch is the latest leader epoch that the broker knows. The broker will not append any more records from an older epoch.
	CurrentLeaderEpoch int32
	LogEndOffset       int64
	ErrorCode          int16
	// Epochs holds the start offsets of the log's latest leader epochs, in ascending order. It is a tagged field that is not part of the KIP. Brokers of
	// earlier releases omit it.
	Epochs []kafka.EpochStart
	// HighWatermark is the replica's local high watermark. It is also a tagged field, and is 0 if the broker omits it.
	HighWatermark int64
	// Lost is the replica's evidence that its log has lost records at its end, or nil. Unflushed is true if the topic has opted out of flushing. Both are
	// tagged fields, which release 0.10.0 omits.
	Lost      *loss.Tail
	Unflushed bool
	// Gap is set if the log is incomplete. The fields above then describe only its intact prefix. It is also a tagged field, which release 0.10.0 omits.
	Gap *loss.Gap
}

// Default does nothing. Failure calls it by reflection on every response element.
func (*GetReplicaLogInfoResponseTopic) Default() {}

// Default does nothing. Failure calls it by reflection on every response element.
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
		tagged.Skip(&b)
	})
	tagged.Skip(&b)
	return b.Complete()
}

// tagRecordsLosses is the tagged field of a request.
const tagRecordsLosses = 0

// The tagged fields of a replica.
const (
	tagEpochs        = 0 // the leader epoch and start offset of each epoch
	tagHighWatermark = 1
	tagLost          = 2 // the committed and the flushed offset, or empty
	tagUnflushed     = 3
	tagGap           = 4 // the first offset that may be missing, the log end offset and the high watermark, or empty
	epochStartSize   = 4 + 8
)

func (p *GetReplicaLogInfoResponseTopicPartition) appendTags(dst []byte) []byte {
	dst = kbin.AppendUvarint(append(dst, 5, tagEpochs), uint32(len(p.Epochs)*epochStartSize))
	for _, e := range p.Epochs {
		dst = kbin.AppendInt64(kbin.AppendInt32(dst, int32(e.Epoch)), int64(e.Start))
	}
	dst = kbin.AppendInt64(append(dst, tagHighWatermark, 8), p.HighWatermark)
	if p.Lost == nil {
		dst = append(dst, tagLost, 0)
	} else {
		dst = kbin.AppendInt64(kbin.AppendInt64(append(dst, tagLost, 16), int64(p.Lost.Committed)), int64(p.Lost.Flushed))
	}
	dst = kbin.AppendBool(append(dst, tagUnflushed, 1), p.Unflushed)
	if p.Gap == nil {
		return append(dst, tagGap, 0)
	}
	dst = kbin.AppendInt64(append(dst, tagGap, 24), int64(p.Gap.From))
	return kbin.AppendInt64(kbin.AppendInt64(dst, int64(p.Gap.End)), int64(p.Gap.Committed))
}

// readTags reads the replica's tagged fields and skips unknown tags.
func (p *GetReplicaLogInfoResponseTopicPartition) readTags(b *kbin.Reader) {
	tagged.Read(b, func(tag uint32, value *kbin.Reader) {
		switch tag {
		case tagEpochs:
			for len(value.Src) >= epochStartSize {
				p.Epochs = append(p.Epochs, kafka.EpochStart{Epoch: kafka.LeaderEpoch(value.Int32()), Start: kafka.Offset(value.Int64())})
			}
		case tagHighWatermark:
			p.HighWatermark = value.Int64()
		case tagLost:
			if len(value.Src) > 0 {
				p.Lost = &loss.Tail{Committed: kafka.Offset(value.Int64()), Flushed: kafka.Offset(value.Int64())}
			}
		case tagUnflushed:
			p.Unflushed = value.Bool()
		case tagGap:
			if len(value.Src) > 0 {
				p.Gap = &loss.Gap{From: kafka.Offset(value.Int64()), End: kafka.Offset(value.Int64()), Committed: kafka.Offset(value.Int64())}
			}
		}
	})
}

// readList reads a compact array. It grows the slice as elements are read, because the count in a response has not been validated.
func readList[T any](b *kbin.Reader, read func(*T)) (list []T) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		var element T
		read(&element)
		list = append(list, element)
	}
	return list
}
