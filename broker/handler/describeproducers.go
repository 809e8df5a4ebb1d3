package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/protocol/errcode"
)

// describeProducers handles DescribeProducers (key 61, version 0; KIP-664, KafkaApis.handleDescribeProducersRequest). It returns the producer state,
// including open transactions, of this broker's replica of each partition. The replica may be the leader or a follower.
func (h *Handlers) describeProducers(_ context.Context, c *call, req *kmsg.DescribeProducersRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	res.Topics = make([]kmsg.DescribeProducersResponseTopic, len(req.Topics))
	for i := range req.Topics {
		requested, out := &req.Topics[i], &res.Topics[i]
		out.Topic, out.Partitions = requested.Topic, make([]kmsg.DescribeProducersResponseTopicPartition, len(requested.Partitions))
		rejection := describe.TopicName(requested.Topic)
		if rejection == nil && !c.mayTopic(kmsg.ACLOperationRead, requested.Topic) {
			rejection = &errcode.Error{Code: errcode.TopicAuthorizationFailed, Message: errcode.TopicAuthorizationFailed.Message()}
		}
		for j, id := range requested.Partitions {
			to := &out.Partitions[j]
			to.Partition, to.ActiveProducers = id, []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
			tp := kafka.TopicPartition{Topic: requested.Topic, Partition: kafka.PartitionID(id)}
			if rejection != nil {
				to.ErrorCode, to.ErrorMessage = describe.Outcome(rejection)
				continue
			}
			var err error
			to.ActiveProducers, err = h.producersOf(tp)
			to.ErrorCode = int16(errcode.CodeOf(err))
			if err != nil && c.image.TopicByName(requested.Topic) == nil {
				to.ErrorMessage = new(errcode.CodeOf(err).Message()) // as in Apache Kafka, only an unknown topic gets a message
			}
		}
	}
	return res
}

func (h *Handlers) producersOf(tp kafka.TopicPartition) ([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, error) {
	out := []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
	p, err := h.cfg.Replicas.Lookup(tp)
	if err != nil {
		return out, err
	}
	log := p.Log()
	if log == nil {
		return out, errcode.New(errcode.NotLeaderOrFollower, "broker %d has no log for partition %s yet", h.cfg.Self, tp)
	}
	if err := log.Producers().Check(); err != nil {
		return out, err
	}
	for _, e := range log.Producers().All() {
		a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		a.ProducerID, a.ProducerEpoch, a.LastSequence = int64(e.ID), int32(e.Epoch), e.LastSequence()
		a.LastTimestamp, a.CoordinatorEpoch, a.CurrentTxnStartOffset = e.TimestampMs, e.CoordinatorEpoch, int64(e.TransactionFirst)
		out = append(out, a)
	}
	return out, nil
}
