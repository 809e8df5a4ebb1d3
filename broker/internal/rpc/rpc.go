// Package rpc builds the requests that several components of a broker send to other nodes, and reads their responses. As in package listoffsets, the
// caller owns the connection and decides what to retry.
package rpc

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// Do sends one request and returns its response.
type Do = func(context.Context, kmsg.Request) (kmsg.Response, error)

// Serves reports whether a node serves a kvorum-specific API. A node that receives an unknown request logs an error and closes the connection.
func Serves(ctx context.Context, do Do, key protocol.Key) (bool, error) {
	req := link.NewAPIVersionsRequest()
	protocol.QueryOwnRequests(&req.UnknownTags)
	body, err := do(ctx, req)
	if err != nil {
		return false, err
	}
	resp := body.(*kmsg.ApiVersionsResponse)
	if resp.ErrorCode != 0 {
		return false, fmt.Errorf("request the node's API versions: %w", errcode.Code(resp.ErrorCode).Err())
	}
	return protocol.ServesOwnRequest(&resp.UnknownTags, key), nil
}

// Document sends a query as a protocol.DocumentRequest, and returns the raw data of the response. It decodes the response's document into result, unless
// result is nil.
func Document(ctx context.Context, do Do, key protocol.Key, subject string, query, result any) (data []byte, _ error) {
	document, err := json.Marshal(query)
	if err != nil {
		return nil, err
	}
	body, err := do(ctx, protocol.NewDocumentRequest(key, subject, document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := Error(resp.ErrorCode, resp.ErrorMessage); err != nil || result == nil {
		return resp.Data, err
	}
	if err := jsondoc.Decode(resp.Document, result); err != nil {
		return nil, fmt.Errorf("invalid %s response: %w", key, err)
	}
	return resp.Data, nil
}

// Error returns the error in a response, with the message if it has one.
func Error(code int16, message *string) error {
	if code != 0 && message != nil && *message != "" {
		return errcode.New(errcode.Code(code), "%.500s", *message)
	}
	return errcode.Code(code).Err()
}

// EpochQuery requests the end of the leader epoch Wanted from a leader that is in the epoch Current.
type EpochQuery struct{ Current, Wanted kafka.LeaderEpoch }

// EpochEnd is the result of an EpochQuery. The epoch and the offset are meaningful only if Err is nil.
type EpochEnd struct {
	kafka.EpochOffset
	Err error
}

// EpochEnds sends an OffsetForLeaderEpoch request with a replica ID, which is -1 for a consumer. The result has only the partitions that are in both the
// request and the response.
func EpochEnds(ctx context.Context, do Do, replica kafka.BrokerID, queries map[kafka.TopicPartition]EpochQuery) (map[kafka.TopicPartition]EpochEnd, error) {
	byTopic := map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}
	for tp, q := range queries {
		byTopic[tp.Topic] = append(byTopic[tp.Topic], kmsg.OffsetForLeaderEpochRequestTopicPartition{
			Partition: int32(tp.Partition), CurrentLeaderEpoch: int32(q.Current), LeaderEpoch: int32(q.Wanted),
		})
	}
	req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: int32(replica)}
	for topic, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic, Partitions: partitions})
	}
	body, err := do(ctx, req)
	if err != nil {
		return nil, err
	}
	ends := make(map[kafka.TopicPartition]EpochEnd, len(queries))
	for _, t := range body.(*kmsg.OffsetForLeaderEpochResponse).Topics {
		for _, p := range t.Partitions {
			tp := kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(p.Partition)}
			if _, requested := queries[tp]; requested {
				ends[tp] = EpochEnd{kafka.EpochOffset{Epoch: kafka.LeaderEpoch(p.LeaderEpoch), Offset: kafka.Offset(p.EndOffset)}, errcode.Code(p.ErrorCode).Err()}
			}
		}
	}
	return ends, nil
}
