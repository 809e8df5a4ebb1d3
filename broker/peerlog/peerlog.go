// Package peerlog defines how brokers that cannot reach a controller replicate the metadata log from each other: what a broker serves, and what the
// fetching broker accepts (docs/internals/design/0008-serving-without-quorum.md). broker/metadata sends the requests and broker/handler responds. The
// simulator uses both sides.
//
//kvorum:pure
package peerlog

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Log is a broker's copy of the metadata log (metadatalog.Store). It holds committed
// records only.
type Log interface {
	LogStart() kafka.Offset
	EndOffset() kafka.Offset
	// EpochEnd returns the largest epoch in the log that is not greater than e, and its end offset.
	EpochEnd(e kafka.LeaderEpoch) kafka.EpochOffset
	// Read returns complete batches, starting with the one at offset from. It returns nothing at the end of the log.
	Read(from kafka.Offset, maxBytes int) ([]byte, error)
}

// maxBytes limits the size of one response. A controller has the same limit.
const maxBytes = 8 << 20

// Serve responds to a metadata log Fetch from a broker's copy of the log. The high watermark is the end of the copy, which contains only committed
// records. The response names no leader, because a broker has no authority to do so. If the log cannot be read, the response carries an error code
// and the returned error gives the cause. The response shares no memory with the request.
func Serve(log Log, clusterID string, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	res := req.ResponseKind().(*kmsg.FetchResponse)
	switch {
	case (req.ClusterID == nil || *req.ClusterID != clusterID) && !planted.Is(planted.ServeOtherCluster):
		Reject(res, errcode.InconsistentClusterID)
		return res, nil
	case len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].Partition != 0:
		Reject(res, errcode.InvalidRequest)
		return res, nil
	}
	part, err := read(log, &req.Topics[0].Partitions[0], int(min(max(req.MaxBytes, 1), maxBytes)))
	topic := kmsg.NewFetchResponseTopic()
	topic.TopicID = kafka.MetadataTopicID
	topic.Partitions = append(topic.Partitions, part)
	res.Topics = append(res.Topics, topic)
	return res, err
}

// Reject turns res into an empty response with the given error code.
func Reject(res *kmsg.FetchResponse, code errcode.Code) {
	res.ErrorCode, res.Topics = int16(code), []kmsg.FetchResponseTopic{}
}

func read(log Log, part *kmsg.FetchRequestTopicPartition, limit int) (kmsg.FetchResponseTopicPartition, error) {
	response := kmsg.NewFetchResponseTopicPartition()
	response.RecordBatches, response.CurrentLeader.LeaderID = []byte{}, int32(kafka.NoLeader)
	from, epoch := kafka.Offset(part.FetchOffset), kafka.LeaderEpoch(part.LastFetchedEpoch)
	response.LogStartOffset, response.HighWatermark = int64(log.LogStart()), int64(log.EndOffset())
	switch {
	case from < log.LogStart() || from < 0 || epoch < 0:
		response.ErrorCode = int16(errcode.OffsetOutOfRange) // the missing records exist here only in a snapshot
		return response, nil
	case int64(from) >= response.HighWatermark:
		return response, nil // the requester is not behind
	}
	if end := log.EpochEnd(epoch); from > 0 && (end.Epoch != epoch || end.Offset < from) && !planted.Is(planted.ServeDivergedPeer) {
		response.DivergingEpoch.Epoch, response.DivergingEpoch.EndOffset = int32(end.Epoch), int64(end.Offset)
		return response, nil
	}
	data, err := log.Read(from, limit)
	if err != nil {
		response.ErrorCode = int16(errcode.UnknownServerError)
		return response, fmt.Errorf("read the metadata log at offset %d for another broker: %w", from, err)
	}
	response.RecordBatches, response.HighWatermark = data, int64(log.EndOffset())
	return response, nil
}

// Accept returns the complete, committed batches in resp that continue a log whose end offset and last epoch are given by end. It returns nil if there
// are none, or if the response diverges from that log. The batches alias the response's memory. Neither the epoch nor the high watermark of a
// response shows how far the controllers are.
func Accept(resp *kmsg.FetchResponse, end kafka.EpochOffset) (batches []byte, after kafka.EpochOffset) {
	if resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, end
	}
	part := &resp.Topics[0].Partitions[0]
	if errcode.Code(part.ErrorCode) != errcode.None || part.DivergingEpoch.EndOffset >= 0 {
		return nil, end
	}
	size := 0
	after = end
	for v, err := range batch.All(part.RecordBatches) {
		if err != nil || v.BaseOffset() != after.Offset || v.Epoch() < after.Epoch || !committed(v, part) || corrupt(v) {
			break
		}
		after, size = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}, size+v.Size()
	}
	if size == 0 {
		return nil, end
	}
	return part.RecordBatches[:size:size], after
}

// committed reports whether v is below the high watermark. An Apache Kafka leader also serves unreplicated records above it.
func committed(v batch.View, part *kmsg.FetchResponseTopicPartition) bool {
	return v.EndOffset() <= kafka.Offset(part.HighWatermark) || planted.Is(planted.AcceptUncommittedMetadata)
}

func corrupt(v batch.View) bool {
	return v.CheckCRC() != nil && !planted.Is(planted.AcceptCorruptMetadata)
}
