package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// The requests in this file address partition 0 of the topics "a" and "none".

func produceBoth(transaction *string, data []byte) *kmsg.ProduceRequest {
	req := produceTo("a", 0, data)
	req.Topics, req.TransactionID = append(req.Topics, produceTo("none", 0, data).Topics...), transaction
	return req
}

// transactional returns a transactional batch.
func transactional() []byte {
	var b batch.Builder
	b.Reset()
	b.Add(0, nil, []byte("x"))
	b.SetProducer(1, 0, 0, true)
	return b.AppendTo(nil, 0, kafka.NoEpoch)
}

func fetchBoth(replica int32) *kmsg.FetchRequest {
	req := fetchOf("a", 0)
	req.Topics, req.ReplicaID = append(req.Topics, fetchOf("none", 0).Topics...), replica
	return req
}

func listBoth(replica int32) *kmsg.ListOffsetsRequest {
	req := listOf("a", -1)
	req.ReplicaID = replica
	req.Topics = append(req.Topics, listOf("none", -1).Topics...)
	return req
}

func epochsOfBoth() *kmsg.OffsetForLeaderEpochRequest {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	for _, name := range []string{"a", "none"} {
		req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{
			Topic: name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{kmsg.NewOffsetForLeaderEpochRequestTopicPartition()},
		})
	}
	return req
}

func commitBoth() *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = "g"
	for _, name := range []string{"a", "none"} {
		req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: name, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)})
	}
	return req
}

func offsetsOfBoth() *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group = "x", "g"
	for _, name := range []string{"a", "none"} {
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{
			Topic: name, TopicID: topicID(name), Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1),
		})
	}
	return req
}

func endTransaction() *kmsg.WriteTxnMarkersRequest {
	req, m := kmsg.NewPtrWriteTxnMarkersRequest(), kmsg.NewWriteTxnMarkersRequestMarker()
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "a", Partitions: []int32{9}}, {Topic: "none", Partitions: []int32{0}}}
	req.Markers = append(req.Markers, m)
	return req
}

func initProducer(transaction *string) *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch, req.TransactionalID = -1, -1, transaction
	return req
}

func coordinatorOf(kind int8, key string) *kmsg.FindCoordinatorRequest {
	return &kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKeys: []string{key}}
}

func configsOf(kind kmsg.ConfigResourceType, names ...string) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
	}
	return req
}
