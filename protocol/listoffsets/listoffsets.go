// Package listoffsets builds ListOffsets requests and reads their responses, for brokers and for package admin. The caller chooses the broker, owns the
// connection, and decides what to retry.
//
//kvorum:pure
package listoffsets

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// The special timestamps, which select an offset by its role in the log (ListOffsetsRequest in Apache Kafka).
const (
	// Latest selects the high watermark for a consumer, the last stable offset for a consumer that reads committed records, and the log end offset for a
	// replica.
	Latest int64 = -1
	// Earliest selects the log start offset.
	Earliest int64 = -2
	// MaxTimestamp selects the record with the highest timestamp (KIP-734).
	MaxTimestamp int64 = -3
	// EarliestLocal selects the first offset on the broker's own disk (KIP-405).
	EarliestLocal int64 = -4
	// LatestTiered selects the last offset in remote storage (KIP-1005).
	LatestTiered int64 = -5
	// EarliestPendingUpload selects the first offset that has not been copied to remote storage (KIP-1023).
	EarliestPendingUpload int64 = -6
)

// Request is a ListOffsets request under construction. The zero value is a consumer's request without partitions.
type Request struct {
	// ReadCommitted hides the offsets from the last stable offset on.
	ReadCommitted bool
	// Replica is the replica ID of the request. It is nil for a consumer.
	Replica *kafka.BrokerID

	topics []kmsg.ListOffsetsRequestTopic
	// topicIndex maps each name to its index in topics.
	topicIndex map[string]int
}

// Add requests the first offset of a partition whose timestamp is at least timestampMs, or the offset that a special timestamp selects. Unless epoch
// is kafka.NoEpoch, a broker that is in another leader epoch rejects the partition. A broker also rejects a partition that was added twice.
func (r *Request) Add(tp kafka.TopicPartition, epoch kafka.LeaderEpoch, timestampMs int64) {
	at, listed := r.topicIndex[tp.Topic]
	if !listed {
		if r.topicIndex == nil {
			r.topicIndex = map[string]int{}
		}
		at = len(r.topics)
		r.topicIndex[tp.Topic], r.topics = at, append(r.topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
	}
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.Timestamp = int32(tp.Partition), int32(epoch), timestampMs
	r.topics[at].Partitions = append(r.topics[at].Partitions, p)
}

// Empty reports whether the request has no partitions.
func (r *Request) Empty() bool { return len(r.topics) == 0 }

// Result is the part of a response that concerns one partition.
type Result struct {
	// Code is the partition's error. The other fields are meaningful only if it is errcode.None.
	Code errcode.Code
	// Omitted is true if the response lacks the partition. Code is then errcode.UnknownServerError, so only a caller that reports the two cases
	// differently has to check Omitted.
	Omitted bool
	// Offset is kafka.NoOffset if no record matches the timestamp, which is not an error.
	Offset      kafka.Offset
	LeaderEpoch kafka.LeaderEpoch
	TimestampMs int64
	Tags        kmsg.Tags
}

// Found reports whether the broker has returned an offset.
func (r Result) Found() bool { return r.Code == errcode.None && r.Offset >= 0 }

// Results has exactly one entry for each partition of a request, whatever the response contains. A broker that omits a partition therefore cannot make
// it appear to be at offset 0, and a broker that adds a partition cannot make the caller act on it.
type Results map[kafka.TopicPartition]Result

// Send sends the request with do and reads the response. An error means that no partition has a result.
func (r *Request) Send(ctx context.Context, do func(context.Context, kmsg.Request) (kmsg.Response, error)) (Results, error) {
	body, err := do(ctx, r.Message())
	if err != nil {
		return nil, err
	}
	resp, ok := body.(*kmsg.ListOffsetsResponse)
	if !ok {
		return nil, fmt.Errorf("unexpected %T in response to a ListOffsets request", body)
	}
	return r.Read(resp), nil
}

// Message returns the request for a caller that cannot use Send.
func (r *Request) Message() *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = r.topics
	if r.Replica != nil {
		req.ReplicaID = int32(*r.Replica)
	}
	if r.ReadCommitted {
		req.IsolationLevel = 1
	}
	return req
}

// Read returns the results in the response to Message. It accepts several responses, because a client library may split the request by leader.
func (r *Request) Read(responses ...*kmsg.ListOffsetsResponse) Results {
	results := Results{}
	omitted := Result{Code: errcode.UnknownServerError, Omitted: true, Offset: kafka.NoOffset, LeaderEpoch: kafka.NoEpoch, TimestampMs: -1}
	for _, t := range r.topics {
		for _, p := range t.Partitions {
			results[kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(p.Partition)}] = omitted
		}
	}
	for _, resp := range responses {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				tp := kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(p.Partition)}
				if _, requested := results[tp]; requested {
					results[tp] = Result{
						Code: errcode.Code(p.ErrorCode), Offset: kafka.Offset(p.Offset), LeaderEpoch: kafka.LeaderEpoch(p.LeaderEpoch),
						TimestampMs: p.Timestamp, Tags: p.UnknownTags,
					}
				}
			}
		}
	}
	return results
}
